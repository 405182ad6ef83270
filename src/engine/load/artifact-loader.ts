import { statSync } from "node:fs";

import { includesPlatform } from "../../common/demand.js";
import type { Demand, Digest } from "../../common/ports.js";
import { formatQuantity } from "../../util/formats/quantity.js";
import { createLogOnce } from "../../util/log-once.js";
import { moduleFailure, type ModuleFailure } from "./load-failure.js";
import type { CompiledModulesParts, LoadJob } from "./load-job.js";
import {
  type ArtifactRef,
  nativeError,
  type NativeError,
  type NativeModule,
} from "../native.js";
import type { FetchedModule } from "../artifacts/precompiled-modules.js";
import type { CompileSnapshot } from "../artifacts/snapshots.js";

/** The estimated size of a Go module with its snapshot, relative to its compiled artifact. */
const GO_SNAPSHOT_SIZE_FACTOR = 1.3;

/**
 * A module is charged at least this many times its metadata. Unlike its code, that is anonymous memory,
 * so it may fill only this fraction of the module store.
 */
const METADATA_FACTOR = 32;
/**
 * A tenant's module may have this much metadata, plus a part of its compiled size. The store cannot
 * evict a module while calls wait for it, so its limit alone would not bound them.
 */
const TENANT_METADATA = { baseBytes: 8 * 1024 * 1024, partOfFile: 1 / 8 };

/** Adds compiled artifacts to the module store and attaches their snapshots. */
export interface ArtifactLoader {
  /** Memory-maps an artifact and stores it under `key`. Resolves to `null` on success. */
  load(
    artifact: ArtifactRef,
    key: Digest,
    job: LoadJob,
    compile?: CompileSnapshot,
  ): Promise<ModuleFailure | UnusableArtifact | null>;
  /** Stores mapped precompiled code. Returns false if its signing key is no longer trusted. */
  addPrecompiled(code: FetchedModule, job: LoadJob): boolean;
}

/** The artifact is missing or cannot be loaded. Compiling the module may help. */
export interface UnusableArtifact {
  readonly kind: "unusable";
  readonly code: Exclude<NativeError["code"], "invalid">;
  readonly reason: string;
}

export function createArtifactLoader(
  parts: CompiledModulesParts,
): ArtifactLoader {
  const { native, store, precompiled = null, clock, logger, metrics } = parts;
  const copyWarning = createLogOnce();

  return {
    async load(artifact, key, job, compile) {
      const { demand, digest, logFields } = job;
      const startedMs = clock.monotonicMs();
      let mapped: NativeModule;
      try {
        mapped = await native.load(artifact);
      } catch (thrown) {
        const { code, text } = nativeError(thrown);
        return code === "invalid"
          ? moduleFailure("module", "module-invalid", text)
          : { kind: "unusable", code, reason: text };
      }
      const fileBytes = sizeOf(artifact);
      if (!includesPlatform(demand) && hasTooMuchMetadata(mapped, fileBytes)) {
        const detail = `${mapped.metadataBytes} bytes of metadata for ${fileBytes} bytes of compiled code`;
        mapped.dispose();
        return {
          ...moduleFailure(
            "module",
            "module-invalid",
            TOO_MUCH_METADATA,
            detail,
          ),
          isOnlyForTenants: true,
        };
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

      if (job.signal?.aborted) {
        mapped.dispose();
        return null;
      }

      const usage = usageOf(fileBytes, mapped, demand);
      const lease = store.add(key, mapped, null, usage);
      parts.snapshots?.register(mapped, {
        digest,
        name: artifact.digest,
        compile,
      });
      const attached = job.snapshots?.attach(mapped, job);
      if (parts.awaitsSnapshots) await attached;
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
      const usage = usageOf(sizeOf(ref), module, demand);
      const lease = store.add(digest, module, ref.signedBy, usage);
      const download =
        snapshot === null
          ? undefined
          : () => precompiled.downloadSnapshot(snapshot, digest);
      parts.snapshots?.register(module, {
        digest,
        name: ref.digest,
        download,
        isWithdrawn: () => !precompiled.isTrusted(ref),
      });
      const ready = snapshots?.attach(module, job) ?? Promise.resolve();
      void ready.then(() => {
        lease.release();
      });
      return true;
    },
  };
}

/**
 * Returns the tenant that is charged for a loaded module, and the size charged. A Go module's size
 * includes an estimate for its snapshot.
 */
function usageOf(
  fileBytes: number,
  { isGo, metadataBytes }: NativeModule,
  { tenant }: Demand,
) {
  const codeBytes = Math.ceil(fileBytes * (isGo ? GO_SNAPSHOT_SIZE_FACTOR : 1));
  const sizeBytes = Math.max(codeBytes, METADATA_FACTOR * metadataBytes);
  return { user: tenant, sizeBytes };
}

const TOO_MUCH_METADATA = `its metadata (types, table entries and names) exceeds the limit for module.from: expected at most ${formatQuantity(TENANT_METADATA.baseBytes)} plus ${100 * TENANT_METADATA.partOfFile}% of its compiled size`;

function hasTooMuchMetadata(
  { metadataBytes }: NativeModule,
  fileBytes: number,
): boolean {
  const { baseBytes, partOfFile } = TENANT_METADATA;
  return metadataBytes > baseBytes + partOfFile * fileBytes;
}

function sizeOf({ filePath }: ArtifactRef): number {
  return statSync(filePath, { throwIfNoEntry: false })?.size ?? 0;
}
