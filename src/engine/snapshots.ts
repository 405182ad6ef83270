import pLimit from "p-limit";

import { lastingDemand, PLATFORM_DEMAND } from "../common/demand.js";
import { errorText } from "../common/errors.js";
import type {
  Clock,
  Demand,
  Digest,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
} from "../common/ports.js";
import { writeFileAtomic } from "../util/atomic-file.js";
import { createArtifactMaker } from "./artifact-maker.js";
import type { ArtifactStore } from "./artifact-store.js";
import type { Compiler, TakenSnapshot } from "./compiler.js";
import { SNAPSHOT_SUFFIX } from "./compiler-process.js";
import type { ModuleStore } from "./module-store.js";
import {
  nativeError,
  type ArtifactRef,
  type NativeEngine,
  type NativeModule,
} from "./native.js";

/**
 * The second artifacts of modules that take long to start: the state in which they have started. Runs
 * begin with it as soon as it is there, and never wait for one to be taken. Beside the artifact of a
 * module lies its snapshot, or an empty file when there is none, so that nobody tries again before the
 * next compile.
 */
export interface Snapshots {
  /** What a compile is to do with the snapshot that it takes; `undefined` = it is to take none. */
  keeperFor(
    module: ModuleFile,
    kind: ModuleKind,
    fromGo: boolean,
    logFields: LogFields,
    demand?: Demand,
  ): ((taken: TakenSnapshot) => void) | undefined;
  /**
   * Looks for the snapshot of a module in memory, and resolves when runs begin with it, or there is none.
   * When nobody has tried to take one, as earlier versions did not, that is begun, with the module that
   * `locate` finds; `null` = somebody is at it. Never rejects.
   */
  attach(
    digest: Digest,
    module: NativeModule,
    locate: (() => Promise<ModuleFile | null>) | null,
    logFields: LogFields,
    demand?: Demand,
  ): Promise<void>;
  /** Resolves when none is being looked for or taken. */
  settled(): Promise<void>;
}

/** What {@link createSnapshots} works with. */
export interface SnapshotsParts {
  readonly native: NativeEngine;
  readonly store: ModuleStore;
  readonly artifacts: ArtifactStore;
  readonly compiler: Compiler;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "snapshotEnded">;
}

/** Makes the keeper of snapshots. */
export function createSnapshots(parts: SnapshotsParts): Snapshots {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const maker = createArtifactMaker(native, artifacts, compiler, logger);
  /** Modules of an earlier process that have no snapshot yet. */
  const waiting = new Set<Digest>();
  /** One after the other: a new module waits for no more than one of them. */
  const turns = pLimit(1);
  const underWay = new Set<Promise<void>>();

  function track(work: Promise<void>): Promise<void> {
    underWay.add(work);
    return work.finally(() => underWay.delete(work));
  }

  function keeperFor(
    module: ModuleFile,
    kind: ModuleKind,
    fromGo: boolean,
    logFields: LogFields,
    demand = PLATFORM_DEMAND,
  ): ((taken: TakenSnapshot) => void) | undefined {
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
      const kept = keep(digest, kind, taken).then((reason) => {
        const elapsedMs = Math.round(clock.monotonicMs() - startedMs);
        const fields = { ...logFields, digest, elapsedMs };
        const warmUpSkipped =
          taken.kind === "taken" ? taken.warmUpSkipped : undefined;
        if (reason === null)
          logger.info({ ...fields, warmUpSkipped }, "snapshot taken");
        else
          logger.info(
            { ...fields, reason },
            "no snapshot: each run starts the module anew",
          );
        metrics.snapshotEnded(reason === null ? "taken" : "none");
      });
      void track(kept);
    };
  }

  /** Why there is none; `null` = runs begin with it. */
  async function keep(
    digest: Digest,
    kind: ModuleKind,
    taken: Exclude<TakenSnapshot, { kind: "preempted" }>,
  ): Promise<string | null> {
    if (taken.kind === "none") {
      await markAsNone(digest);
      return taken.reason;
    }
    try {
      const filePath = artifacts.pathBeside(taken.path, digest);
      await native.seal(taken.path, kind, snapshotOf({ filePath, digest }));
      // A module that is not in memory any more finds it when it comes back.
      const lease = store.lease(digest);
      try {
        if (lease !== null) await attachStored(digest, lease.module);
      } finally {
        lease?.release();
      }
      return null;
    } catch (thrown) {
      const { code, text } = nativeError(thrown);
      await maker.discard(taken.path);
      // The sandbox was closed meanwhile; the next process tries again.
      if (code !== "internal") await markAsNone(digest);
      return text;
    }
  }

  async function markAsNone(digest: Digest): Promise<void> {
    const { filePath } = snapshotOf({
      filePath: artifacts.pathBeside(artifacts.temporaryPath(), digest),
      digest,
    });
    try {
      // Never written in place: there may be one that runs use.
      await writeFileAtomic(filePath, "", { fsync: "none" });
    } catch (thrown) {
      logger.debug(
        { digest, reason: errorText(thrown) },
        "cannot note that a module has no snapshot",
      );
    }
  }

  /**
   * Whether there is one, or somebody has tried.
   * @throws what the addon throws when the module is gone or the snapshot is none
   */
  async function attachStored(
    digest: Digest,
    module: NativeModule,
  ): Promise<boolean> {
    for (const filePath of artifacts.pathsOf(digest)) {
      let snapshot: NativeModule;
      try {
        snapshot = await native.load(snapshotOf({ filePath, digest }));
      } catch (thrown) {
        if (nativeError(thrown).code === "absent") continue;
        tellOfNone(digest, thrown);
        return true;
      }
      try {
        module.useSnapshot(snapshot);
        logger.debug({ digest }, "runs begin with a snapshot");
      } finally {
        // The module holds it, too.
        snapshot.dispose();
      }
      return true;
    }
    return false;
  }

  /** Compiles a module once more. The artifact that it has goes on to serve. */
  async function takeLater(
    locate: () => Promise<ModuleFile | null>,
    logFields: LogFields,
    demand: Demand,
  ): Promise<void> {
    const module = await locate();
    if (module === null) return;
    const checked = await compiler.check(module, lastingDemand(demand));
    if (checked.kind !== "done") return;
    const { moduleKind, fromGo = false } = checked;
    const onSnapshot = keeperFor(module, moduleKind, fromGo, logFields, demand);
    if (onSnapshot === undefined) return;
    await maker.make(module, moduleKind, {
      onSnapshot,
      logFields,
      demand,
      isForSnapshot: true,
    });
  }

  /** Not through `waiting`, which still has the digest if it is a background compile that was preempted. */
  async function retake(
    module: ModuleFile,
    leftover: string,
    logFields: LogFields,
    demand: Demand,
  ): Promise<void> {
    try {
      await maker.discard(leftover);
      await turns(() =>
        takeLater(() => Promise.resolve(module), logFields, demand),
      );
    } catch (thrown) {
      tellOfNone(module.digest, thrown);
    }
  }

  async function takeInTurn(
    digest: Digest,
    locate: () => Promise<ModuleFile | null>,
    logFields: LogFields,
    demand: Demand,
  ): Promise<void> {
    if (waiting.has(digest)) return;
    waiting.add(digest);
    try {
      await turns(() => takeLater(locate, logFields, demand));
    } catch (thrown) {
      tellOfNone(digest, thrown);
    } finally {
      waiting.delete(digest);
    }
  }

  function tellOfNone(digest: Digest, thrown: unknown): void {
    logger.debug(
      { digest, reason: nativeError(thrown).text },
      "a module runs without snapshot",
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
      void track(takeInTurn(digest, locate, logFields, demand));
    } catch (thrown) {
      tellOfNone(digest, thrown);
    }
  }

  return {
    keeperFor,
    attach: (...what) => track(attach(...what)),
    async settled() {
      do {
        await Promise.all(underWay);
        await compiler.idle();
      } while (underWay.size > 0);
    },
  };
}

/** The name binds it: no plain artifact can take its place, nor it theirs. */
function snapshotOf({ filePath, digest }: ArtifactRef): ArtifactRef {
  return {
    filePath: filePath + SNAPSHOT_SUFFIX,
    digest: `${digest}${SNAPSHOT_SUFFIX}`,
  };
}
