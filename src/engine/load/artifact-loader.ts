import { statSync } from "node:fs";

import type {
  Demand,
  Digest,
  ModuleHandle,
  ModuleFile,
  RequestScope,
} from "../../common/ports.js";
import { createLogOnce } from "../../util/log-once.js";
import { permanentFailure, type ModuleFailure } from "./load-failure.js";
import type { CompiledModulesParts, LoadJob } from "./load-job.js";
import {
  type ArtifactRef,
  nativeError,
  type NativeError,
  type NativeModule,
} from "../native.js";
import type { FetchedModule } from "../artifacts/precompiled-modules.js";
import type { Snapshots } from "../artifacts/snapshots.js";

/** Adds compiled artifacts to the module store and attaches their snapshots. */
export interface ArtifactLoader {
  /** Memory-maps an artifact and stores it under `key`. Resolves to `null` on success. */
  load(
    artifact: ArtifactRef,
    key: Digest,
    job: LoadJob,
    source: SnapshotSource,
  ): Promise<ModuleFailure | UnusableArtifact | null>;
  /** Stores mapped precompiled code. Returns false if its signing key is no longer trusted. */
  addPrecompiled(code: FetchedModule, job: LoadJob): boolean;
  /**
   * Attaches the snapshot of a module that was first loaded by a pipeline step with `snapshot:
   * off`.
   */
  attachDeferredSnapshot(
    module: NativeModule,
    found: ModuleHandle,
    scope: RequestScope,
  ): void;
}

/** The artifact is missing or cannot be loaded. Compiling the module may help. */
export interface UnusableArtifact {
  readonly kind: "unusable";
  readonly code: Exclude<NativeError["code"], "invalid">;
  readonly reason: string;
}

/** Where to look for a module's snapshot, and how to get the module file if one must be taken. */
export interface SnapshotSource {
  readonly snapshots: Snapshots | null;
  /** `null` = a compile is already taking the snapshot. */
  readonly locate: (() => Promise<ModuleFile | null>) | null;
}

/** For code that will be replaced or serves only a few runs, where a snapshot does not pay off. */
export const NO_SNAPSHOT: SnapshotSource = { snapshots: null, locate: null };

export function createArtifactLoader(
  parts: CompiledModulesParts,
): ArtifactLoader {
  const { native, store, precompiled = null, clock, logger, metrics } = parts;
  const deferredSnapshots = new WeakMap<
    NativeModule,
    (found: ModuleHandle, scope: RequestScope) => void
  >();
  const copyWarning = createLogOnce();

  return {
    async load(artifact, key, job, source) {
      const { demand, digest, logFields } = job;
      const startedMs = clock.monotonicMs();
      let mapped: NativeModule;
      try {
        mapped = await native.load(artifact);
      } catch (thrown) {
        const { code, text } = nativeError(thrown);
        return code === "invalid"
          ? permanentFailure("module-invalid", text)
          : { kind: "unusable", code, reason: text };
      }
      const elapsedMs = Math.round(clock.monotonicMs() - startedMs);
      logger.info(
        { ...logFields, digest, elapsedMs, pooled: mapped.pooled },
        "module loaded",
      );
      if (mapped.copied !== null && copyWarning.shouldLog()) {
        const { reason, sizeBytes } = mapped.copied;
        logger.warn(
          { digest, path: artifact.filePath, reason, sizeBytes },
          "compiled modules are copied to memory instead of mapped: put --cache-dir on a volume that is not mounted noexec",
        );
      }
      metrics.moduleLoaded(mapped.abi === 1 ? 1 : 2);

      if (job.snapshots === null && source !== NO_SNAPSHOT && mapped.isGo)
        deferredSnapshots.set(mapped, (found, scope) => {
          void parts.snapshots?.attach(
            digest,
            mapped,
            () => found.locate(),
            scope.logFields,
            scope.demand,
          );
        });
      const attached = source.snapshots?.attach(
        digest,
        mapped,
        source.locate,
        logFields,
        demand,
      );
      // A snapshot that is still being taken is attached only to a module that is in the store.
      if (parts.awaitsSnapshots && source.locate !== null) await attached;
      if (job.signal?.aborted) {
        mapped.dispose();
        return null;
      }

      const usage = usageOf(artifact, mapped, demand);
      const lease = store.add(key, mapped, null, usage);
      // Waiting callers take their leases in this event-loop turn. Without this temporary lease, a
      // store full of leased modules would evict the module first, and the callers would reload it
      // forever.
      setImmediate(() => {
        lease.release();
      });
      return null;
    },

    addPrecompiled({ module, ref, snapshot }, job) {
      const { demand, digest, logFields, progress, snapshots } = job;
      if (precompiled?.isTrusted(ref) !== true) {
        module.dispose();
        return false;
      }
      logger.info(
        { ...logFields, digest, pooled: module.pooled },
        "module loaded",
      );
      metrics.moduleLoaded(module.abi === 1 ? 1 : 2);
      progress.key = digest;
      const usage = usageOf(ref, module, demand);
      const lease = store.add(digest, module, ref.signedBy, usage);
      const attach = () => precompiled.attachSnapshot(ref, module, snapshot);
      const ready = snapshots === null ? Promise.resolve() : attach();
      if (snapshots === null && parts.snapshots !== null)
        deferredSnapshots.set(module, () => void attach());
      void ready.then(() => {
        lease.release();
      });
      return true;
    },

    attachDeferredSnapshot(module, found, scope) {
      const attach = deferredSnapshots.get(module);
      if (attach === undefined) return;
      deferredSnapshots.delete(module);
      attach(found, scope);
    },
  };
}

/**
 * Returns the tenant that is charged for a loaded module, and the size charged. A Go module's size
 * includes an estimate for its snapshot.
 */
function usageOf(
  { filePath }: ArtifactRef,
  { isGo }: NativeModule,
  { tenant }: Demand,
) {
  const sizeBytes = statSync(filePath, { throwIfNoEntry: false })?.size ?? 0;
  return { user: tenant, sizeBytes: Math.ceil(sizeBytes * (isGo ? 1.3 : 1)) };
}
