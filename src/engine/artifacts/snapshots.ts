import { existsSync } from "node:fs";

import { LRUCache } from "lru-cache";

import { demandOf, lastingDemand } from "../../common/demand.js";
import type { Digest, ModuleKind, RequestScope } from "../../common/ports.js";
import { entryLimit } from "../../util/lru.js";
import { SNAPSHOT_SUFFIX } from "../compile/compiler-process.js";
import type { SnapshotResult } from "../compile/snapshot-job.js";
import { nativeError, type NativeModule } from "../native.js";
import { Backoff, type FailureCause } from "../retry.js";
import {
  createSnapshotQueue,
  reportFailure,
  type SnapshotsParts,
  storageFailure,
} from "./snapshot-attempt.js";

const MAX_REMEMBERED_FAILURES = 10_000;

/**
 * Manages snapshots: additional artifacts that capture a slow-starting module's state after
 * initialization. Runs use a snapshot once it exists, and never wait for one to be taken.
 *
 * A module's compile takes its snapshot. One that is missing or unusable is taken from the loaded
 * code, without a download or a compile. That is cheap, so failures are remembered only in memory.
 *
 * A snapshot whose warm-up may have timed out is provisional: it is used until a retry replaces it,
 * and is stored under a name that peers do not copy.
 */
export interface Snapshots {
  /** Returns the receiver of the snapshot that a compile is about to take. */
  expectFromCompile(
    digest: Digest,
    kind: ModuleKind,
    caller: Caller,
  ): CompileSnapshot;
  /** Announces a module that was added to the store. Ignores code that cannot have a snapshot. */
  register(module: NativeModule, source: SnapshotSource): void;
  /**
   * Attaches a module's stored or published snapshot. If there is none, takes one in the background
   * when the backoff allows. Returns `undefined` if there is nothing to do. Never rejects.
   */
  attach(module: NativeModule, caller: Caller): Promise<void> | undefined;
  /** Resolves when no snapshot is being loaded or taken. */
  settled(): Promise<void>;
}

type Caller = Pick<RequestScope, "demand" | "logFields">;

export interface CompileSnapshot {
  readonly onSnapshot: (result: SnapshotResult) => void;
  isPending: boolean;
}

export interface SnapshotSource {
  readonly digest: Digest;
  /** The artifact's name in its HMAC: the digest, with a suffix for precompiled code. */
  readonly name: Digest;
  readonly compile?: CompileSnapshot | undefined;
  /** Stores the snapshot that was published with precompiled code. */
  readonly download?: (() => Promise<unknown>) | undefined;
  /** Whether the key that signed precompiled code is no longer trusted. */
  readonly isWithdrawn?: (() => boolean) | undefined;
}

/** A loaded module that lacks its final snapshot. */
interface Incomplete extends SnapshotSource {
  state: "new" | "busy" | "waiting";
  hasProvisional: boolean;
  /** Unset once it has succeeded. */
  download?: SnapshotSource["download"];
  /** Separate, because a pod that cannot take the snapshot can still download it. */
  readonly downloadBackoff: Backoff;
}

interface Attempt extends Pick<
  SnapshotSource,
  "digest" | "name" | "isWithdrawn"
> {
  readonly kind: ModuleKind;
  readonly caller: Caller;
  readonly startedMs: number;
}

/** @param isFirstFinal see `EngineOptions.isFirstSnapshotFinal` */
export function createSnapshots(
  parts: SnapshotsParts,
  isFirstFinal = false,
): Snapshots {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const incomplete = new WeakMap<NativeModule, Incomplete>();
  /** By artifact name, so that evicting and reloading a module earns no further attempt. */
  const backoffs = new LRUCache<Digest, Backoff>(
    entryLimit(MAX_REMEMBERED_FAILURES),
  );
  const queue = createSnapshotQueue(clock);
  const pending = new Set<Promise<void>>();

  return {
    expectFromCompile(digest, kind, caller) {
      const startedMs = clock.monotonicMs();
      const attempt = { digest, name: digest, kind, caller, startedMs };
      const receive = async (result: SnapshotResult) => {
        await finish(attempt, result);
        compile.isPending = false;
        await withLoaded(digest, (module) => attach(module, caller));
      };
      const compile: CompileSnapshot = {
        isPending: true,
        onSnapshot: (result) => void track(receive(result)),
      };
      return compile;
    },
    register(module, source) {
      if (module.snapshotSource === null) return;
      incomplete.set(module, {
        ...source,
        state: "new",
        hasProvisional: false,
        downloadBackoff: new Backoff(clock),
      });
    },
    attach,
    async settled() {
      do {
        await Promise.all(pending);
        await compiler.idle();
      } while (pending.size > 0);
    },
  };

  function attach(
    module: NativeModule,
    caller: Caller,
  ): Promise<void> | undefined {
    const entry = incomplete.get(module);
    if (
      entry === undefined ||
      entry.state === "busy" ||
      entry.compile?.isPending
    )
      return undefined;
    const download =
      entry.downloadBackoff.remainingMs(null) === 0
        ? entry.download
        : undefined;
    if (
      entry.state === "waiting" &&
      download === undefined &&
      retryInMs(entry.name, caller) > 0
    )
      return undefined;
    entry.state = "busy";
    const found = attachExisting(module, entry, download);
    void track(
      found.then(async () => {
        await takeWhileDue(module, entry, caller);
        entry.state = "waiting";
      }),
    );
    return found;
  }

  async function attachExisting(
    module: NativeModule,
    entry: Incomplete,
    download: SnapshotSource["download"],
  ): Promise<void> {
    const { digest } = entry;
    const logUnusable = (thrown: unknown) => {
      const { code, text: reason } = nativeError(thrown);
      if (code !== "absent")
        logger.debug({ digest, reason }, "running without a snapshot");
    };
    // Earlier releases left an empty file after any failure. It is unusable like any damaged file.
    for (const isFinal of entry.hasProvisional ? [true] : [true, false])
      for (const filePath of pathsOf(entry, isFinal)) {
        await use(module, filePath, isFinal).catch(logUnusable);
        if (!incomplete.has(module)) return;
      }
    if (download === undefined) return;
    try {
      await download();
      entry.download = undefined;
    } catch (thrown) {
      logUnusable(thrown);
      entry.downloadBackoff.recordFailure("transient");
    }
    await attachExisting(module, entry, undefined);
  }

  /** A preempted attempt is not a failure, so it is queued again immediately. */
  async function takeWhileDue(
    module: NativeModule,
    entry: Incomplete,
    caller: Caller,
  ): Promise<void> {
    const isDue = () =>
      incomplete.has(module) && retryInMs(entry.name, caller) === 0;
    while (isDue()) {
      const turn = await queue.enter(null, lastingDemand(demandOf(caller)));
      if (turn.kind !== "started") {
        recordFailure(entry.name, "transient");
        return;
      }
      const result = await withLoaded(entry.digest, (loaded) =>
        loaded === module && isDue() ? take(module, entry, caller) : undefined,
      ).finally(turn.end);
      if (result?.kind !== "preempted") return;
    }
  }

  async function take(
    { snapshotSource: artifact }: NativeModule,
    source: SnapshotSource,
    caller: Caller,
  ): Promise<SnapshotResult | undefined> {
    if (artifact === null) return undefined;
    const startedMs = clock.monotonicMs();
    const request = {
      digest: source.digest,
      artifact,
      stepEnv: [],
      demand: demandOf(caller),
      borrowMemory: parts.borrowMemory,
      mayStart: () => !source.isWithdrawn?.(),
      snapshotPath: artifacts.temporaryPath(),
      sparePath: artifacts.sparePath(),
    };
    const result = await compiler
      .snapshot(request)
      .catch((thrown: unknown) => ({
        ...storageFailure(thrown),
        path: request.snapshotPath,
      }));
    await finish({ ...source, kind: artifact.kind, caller, startedMs }, result);
    return result;
  }

  /** Keeps a snapshot or records the failure, and reports the outcome. Never rejects. */
  async function finish(
    attempt: Attempt,
    result: SnapshotResult,
  ): Promise<void> {
    const { caller, digest, name, startedMs } = attempt;
    const outcome =
      result.kind === "taken"
        ? await keep(attempt, result).then(() => result, storageFailure)
        : result;
    await artifacts.discard(result.path).catch(() => undefined);
    if (attempt.isWithdrawn?.()) return;
    const elapsedMs = Math.round(clock.monotonicMs() - startedMs);
    const fields = { ...caller.logFields, digest, elapsedMs };
    switch (outcome.kind) {
      case "taken":
        logger.info(
          { ...fields, warmUpSkipped: outcome.warmUpSkipped },
          "snapshot taken",
        );
        metrics.snapshotEnded("taken");
        break;
      case "preempted":
        logger.info(fields, "snapshot postponed for another compile");
        break;
      case "closed":
        break;
      case "none":
        recordFailure(name, outcome.cause);
        reportFailure(
          parts,
          { ...fields, reason: outcome.reason },
          retryInMs(name, caller),
        );
    }
  }

  /** Seals and attaches a snapshot. */
  async function keep(
    attempt: Attempt,
    { path, isUncertain }: Extract<SnapshotResult, { kind: "taken" }>,
  ): Promise<void> {
    const { caller, digest, kind, name } = attempt;
    if (isUncertain) recordFailure(name, "uncertain");
    const provisionalPaths = pathsOf(attempt, false).filter(existsSync);
    // A tenant has no retry in this process, so its last attempt is that of the next process.
    const isLastAttempt =
      provisionalPaths.length > 0 && retryInMs(name, caller) === Infinity;
    const isFinal = !isUncertain || isLastAttempt || isFirstFinal;
    const sealedName = snapshotName(attempt, isFinal);
    const filePath = artifacts.finalPath(path, sealedName);
    await native.seal(path, kind, { filePath, digest: sealedName });
    // Checked after sealing, because the removal of a key's files misses any that appear later.
    if (attempt.isWithdrawn?.()) {
      await artifacts.discard(filePath);
      return;
    }
    await artifacts.added(filePath);
    // If the module was evicted, its next load finds the snapshot on disk.
    await withLoaded(digest, async (module) => {
      if (incomplete.get(module)?.name === name)
        await use(module, filePath, isFinal);
    });
    if (!isFinal) return;
    backoffs.delete(name);
    for (const replaced of provisionalPaths)
      await artifacts.discard(replaced).catch(() => undefined);
  }

  function pathsOf(
    source: SnapshotSource,
    isFinal: boolean,
  ): readonly string[] {
    return artifacts.pathsOf(snapshotName(source, isFinal));
  }

  /** @throws the addon's error if the file is unusable, or the module was disposed of */
  async function use(
    module: NativeModule,
    filePath: string,
    isFinal: boolean,
  ): Promise<void> {
    const entry = incomplete.get(module);
    if (entry === undefined) return;
    const { digest, name } = entry;
    const snapshot = await native.load({
      filePath,
      digest: snapshotName(entry, isFinal),
    });
    try {
      module.useSnapshot(snapshot);
    } finally {
      // The module keeps its own reference.
      snapshot.dispose();
    }
    logger.debug({ digest }, "snapshot attached");
    if (!isFinal) {
      entry.hasProvisional = true;
      return;
    }
    incomplete.delete(module);
    // A loaded module keeps its first snapshot, so the next call must load it from disk again.
    if (entry.hasProvisional && artifacts.pathsOf(name).some(existsSync))
      store.dropWhere((_module, key) => key === digest);
  }

  /** Calls `work` if the module is in memory. The lease keeps its artifact open. */
  async function withLoaded<T>(
    digest: Digest,
    work: (module: NativeModule) => Promise<T> | undefined,
  ): Promise<T | undefined> {
    const lease = store.lease(digest);
    try {
      return lease === null ? undefined : await work(lease.module);
    } finally {
      lease?.release();
    }
  }

  function recordFailure(name: Digest, cause: FailureCause): void {
    const backoff = backoffs.get(name) ?? new Backoff(clock);
    backoff.recordFailure(cause);
    backoffs.set(name, backoff);
  }

  function retryInMs(name: Digest, caller: Caller): number {
    return backoffs.get(name)?.remainingMs(demandOf(caller).tenant) ?? 0;
  }

  function track(work: Promise<void>): Promise<void> {
    pending.add(work);
    return work.finally(() => pending.delete(work));
  }
}

/** The HMAC covers the suffix, so a snapshot and a plain artifact cannot be swapped. */
function snapshotName({ name }: SnapshotSource, isFinal: boolean): Digest {
  return `${name}${isFinal ? "" : ".provisional"}${SNAPSHOT_SUFFIX}`;
}
