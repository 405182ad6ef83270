import pLimit from "p-limit";

import { lastingDemand, PLATFORM_DEMAND } from "../../common/demand.js";
import { errorText } from "../../common/errors.js";
import type {
  Clock,
  Demand,
  Digest,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
} from "../../common/ports.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { createArtifactBuilder } from "../compile/artifact-builder.js";
import type { ArtifactStore } from "./artifact-store.js";
import type { Compiler, SnapshotResult } from "../compile/compiler.js";
import { SNAPSHOT_SUFFIX } from "../compile/compiler-process.js";
import type { ModuleStore } from "../load/module-store.js";
import {
  nativeError,
  type ArtifactRef,
  type NativeEngine,
  type NativeModule,
} from "../native.js";

/**
 * Manages snapshots: additional artifacts that capture a slow-starting module's state after
 * initialization. Runs use a snapshot once it exists, and never wait for one to be taken.
 *
 * A snapshot is stored next to its module's artifact. An empty file records that the module has
 * none, which prevents further attempts until the next compile.
 */
export interface Snapshots {
  /**
   * Returns the callback that stores a compile's snapshot, or `undefined` if the compile should not
   * take one.
   */
  snapshotHandlerFor(
    module: ModuleFile,
    kind: ModuleKind,
    fromGo: boolean,
    logFields: LogFields,
    demand?: Demand,
  ): ((taken: SnapshotResult) => void) | undefined;
  /**
   * Attaches a loaded module's stored snapshot, and resolves once it is attached or known to be
   * missing. Never rejects.
   * @param locate fetches the module file for a background snapshot if none was ever attempted, as
   * with artifacts from earlier versions; `null` = a compile is already taking one
   */
  attach(
    digest: Digest,
    module: NativeModule,
    locate: (() => Promise<ModuleFile | null>) | null,
    logFields: LogFields,
    demand?: Demand,
  ): Promise<void>;
  /** Resolves when no snapshot is being loaded or taken. */
  settled(): Promise<void>;
}

export interface SnapshotsParts {
  readonly native: NativeEngine;
  readonly store: ModuleStore;
  readonly artifacts: ArtifactStore;
  readonly compiler: Compiler;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "snapshotEnded">;
}

export function createSnapshots(parts: SnapshotsParts): Snapshots {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const builder = createArtifactBuilder(native, artifacts, compiler, logger);
  /** Modules compiled by an earlier process that are queued for a snapshot. */
  const waiting = new Set<Digest>();
  /** Not recorded on disk, because a pod with a higher memory limit may reuse or copy the cache. */
  const overBudget = new Set<Digest>();
  /**
   * Background snapshots run one at a time, so a new module's compile waits for at most one
   * snapshot.
   */
  const serially = pLimit(1);
  const pending = new Set<Promise<void>>();

  function track(work: Promise<void>): Promise<void> {
    pending.add(work);
    return work.finally(() => pending.delete(work));
  }

  function snapshotHandlerFor(
    module: ModuleFile,
    kind: ModuleKind,
    fromGo: boolean,
    logFields: LogFields,
    demand = PLATFORM_DEMAND,
  ): ((taken: SnapshotResult) => void) | undefined {
    const { digest } = module;
    if (!fromGo || kind === "component") {
      void track(markAsNone(digest));
      return undefined;
    }
    const startedMs = clock.monotonicMs();
    return (taken) => {
      if (taken.kind === "preempted") {
        logger.info(
          { ...logFields, digest },
          "snapshot postponed for another compile",
        );
        void track(retake(module, taken.path, logFields, demand));
        return;
      }
      const stored = storeSnapshot(digest, kind, taken).then((reason) => {
        const elapsedMs = Math.round(clock.monotonicMs() - startedMs);
        const fields = { ...logFields, digest, elapsedMs };
        const warmUpSkipped =
          taken.kind === "taken" ? taken.warmUpSkipped : undefined;
        if (reason === null)
          logger.info({ ...fields, warmUpSkipped }, "snapshot taken");
        else
          logger.info(
            { ...fields, reason },
            "no snapshot: every run initializes the module",
          );
        metrics.snapshotEnded(reason === null ? "taken" : "none");
      });
      void track(stored);
    };
  }

  /**
   * Seals and attaches a snapshot. Resolves to `null` on success, otherwise to the reason why there
   * is none.
   */
  async function storeSnapshot(
    digest: Digest,
    kind: ModuleKind,
    taken: Exclude<SnapshotResult, { kind: "preempted" }>,
  ): Promise<string | null> {
    if (taken.kind !== "taken") {
      if (taken.kind === "over-budget") overBudget.add(digest);
      else await markAsNone(digest);
      return taken.reason;
    }
    try {
      const filePath = artifacts.pathBeside(taken.path, digest);
      await native.seal(taken.path, kind, snapshotRef({ filePath, digest }));
      // If the module was evicted, its next load finds the snapshot on disk.
      const lease = store.lease(digest);
      try {
        if (lease !== null) await attachStored(digest, lease.module);
      } finally {
        lease?.release();
      }
      return null;
    } catch (thrown) {
      const { code, text } = nativeError(thrown);
      await builder.discard(taken.path);
      // An internal error means that the sandbox was closed, so the next process should retry.
      if (code !== "internal") await markAsNone(digest);
      return text;
    }
  }

  async function markAsNone(digest: Digest): Promise<void> {
    const { filePath } = snapshotRef({
      filePath: artifacts.pathBeside(artifacts.temporaryPath(), digest),
      digest,
    });
    try {
      // Replace the file atomically, because running modules may have an existing snapshot mapped.
      await writeFileAtomic(filePath, "", { fsync: "none" });
    } catch (thrown) {
      logger.debug(
        { digest, reason: errorText(thrown) },
        "cannot record that a module has no snapshot",
      );
    }
  }

  /**
   * Attaches the snapshot on disk. Resolves to false if no snapshot was ever attempted.
   * @throws the addon's error if the module was disposed of or the artifact is not a snapshot
   */
  async function attachStored(
    digest: Digest,
    module: NativeModule,
  ): Promise<boolean> {
    for (const filePath of artifacts.pathsOf(digest)) {
      let snapshot: NativeModule;
      try {
        snapshot = await native.load(snapshotRef({ filePath, digest }));
      } catch (thrown) {
        if (nativeError(thrown).code === "absent") continue;
        logNoSnapshot(digest, thrown);
        return true;
      }
      try {
        module.useSnapshot(snapshot);
        logger.debug({ digest }, "snapshot attached");
      } finally {
        // The module keeps its own reference.
        snapshot.dispose();
      }
      return true;
    }
    return false;
  }

  /** Recompiles a module to take its snapshot. The existing artifact stays in use meanwhile. */
  async function takeInBackground(
    locate: () => Promise<ModuleFile | null>,
    logFields: LogFields,
    demand: Demand,
  ): Promise<void> {
    const module = await locate();
    if (module === null) return;
    const checked = await compiler.check(module, lastingDemand(demand));
    if (checked.kind !== "done") return;
    const { moduleKind, fromGo = false, largeFunctions } = checked;
    const onSnapshot = snapshotHandlerFor(
      module,
      moduleKind,
      fromGo,
      logFields,
      demand,
    );
    if (onSnapshot === undefined) return;
    await builder.build({ ...module, largeFunctions }, moduleKind, {
      onSnapshot,
      logFields,
      demand,
      isForSnapshot: true,
    });
  }

  /**
   * Retries a preempted snapshot. Bypasses `waiting`, which still holds the digest if the preempted
   * job was a background compile.
   */
  async function retake(
    module: ModuleFile,
    partialPath: string,
    logFields: LogFields,
    demand: Demand,
  ): Promise<void> {
    try {
      await builder.discard(partialPath);
      await serially(() =>
        takeInBackground(() => Promise.resolve(module), logFields, demand),
      );
    } catch (thrown) {
      logNoSnapshot(module.digest, thrown);
    }
  }

  async function enqueueSnapshot(
    digest: Digest,
    locate: () => Promise<ModuleFile | null>,
    logFields: LogFields,
    demand: Demand,
  ): Promise<void> {
    if (waiting.has(digest) || overBudget.has(digest)) return;
    waiting.add(digest);
    try {
      await serially(() => takeInBackground(locate, logFields, demand));
    } catch (thrown) {
      logNoSnapshot(digest, thrown);
    } finally {
      waiting.delete(digest);
    }
  }

  function logNoSnapshot(digest: Digest, thrown: unknown): void {
    logger.debug(
      { digest, reason: nativeError(thrown).text },
      "running without a snapshot",
    );
  }

  async function attach(
    ...[
      digest,
      module,
      locate,
      logFields,
      demand = PLATFORM_DEMAND,
    ]: Parameters<Snapshots["attach"]>
  ): Promise<void> {
    try {
      if ((await attachStored(digest, module)) || locate === null) return;
      void track(enqueueSnapshot(digest, locate, logFields, demand));
    } catch (thrown) {
      logNoSnapshot(digest, thrown);
    }
  }

  return {
    snapshotHandlerFor,
    attach: (...args) => track(attach(...args)),
    async settled() {
      do {
        await Promise.all(pending);
        await compiler.idle();
      } while (pending.size > 0);
    },
  };
}

/** The HMAC covers the suffix, so a snapshot and a plain artifact cannot be swapped. */
function snapshotRef({ filePath, digest }: ArtifactRef): ArtifactRef {
  return {
    filePath: filePath + SNAPSHOT_SUFFIX,
    digest: `${digest}${SNAPSHOT_SUFFIX}`,
  };
}
