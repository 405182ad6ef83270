import { existsSync } from "node:fs";

import { LRUCache } from "lru-cache";
import pLimit from "p-limit";

import { demandOf } from "../../common/demand.js";
import type { Digest, ModuleKind, RequestScope } from "../../common/ports.js";
import { entryLimit } from "../../util/lru.js";
import { SNAPSHOT_SUFFIX } from "../compile/compiler-process.js";
import type { SnapshotResult } from "../compile/snapshot-job.js";
import { nativeError, type NativeModule } from "../native.js";
import { Backoff, causeOfSnapshotReason, type FailureCause } from "../retry.js";
import {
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
}

/** A loaded module that lacks its final snapshot. */
interface Incomplete extends SnapshotSource {
  state: "new" | "busy" | "waiting";
  /** Whether it runs from a snapshot whose warm-up will be retried. */
  hasProvisional: boolean;
}

interface Attempt extends Pick<SnapshotSource, "digest" | "name"> {
  readonly kind: ModuleKind;
  readonly caller: Caller;
  readonly startedMs: number;
}

export function createSnapshots(parts: SnapshotsParts): Snapshots {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const incomplete = new WeakMap<NativeModule, Incomplete>();
  /** By artifact name, so that evicting and reloading a module earns no further attempt. */
  const backoffs = new LRUCache<Digest, Backoff>(
    entryLimit(MAX_REMEMBERED_FAILURES),
  );
  /** One at a time, so that these jobs never fill a tenant's place in the compile queue. */
  const serially = pLimit(1);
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
    if (entry.state === "waiting" && retryInMs(entry.name, caller) > 0)
      return undefined;
    const download = entry.state === "new" ? entry.download : undefined;
    entry.state = "busy";
    const found = attachExisting(module, entry, download);
    void track(
      found.then(async () => {
        if (incomplete.has(module))
          await serially(takeWhileDue, module, entry, caller);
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
    const name = snapshotName(entry);
    const logUnusable = (thrown: unknown) => {
      const { code, text: reason } = nativeError(thrown);
      if (code !== "absent")
        logger.debug({ digest, reason }, "running without a snapshot");
    };
    // Earlier releases left an empty file after any failure. It is unusable like any damaged file.
    for (const filePath of artifacts.pathsOf(name)) {
      await use(module, filePath, true).catch(logUnusable);
      if (!incomplete.has(module)) return;
    }
    if (download === undefined) return;
    await download().catch(logUnusable);
    await attachExisting(module, entry, undefined);
  }

  /** A preempted attempt is not a failure, so it is queued again immediately. */
  async function takeWhileDue(
    module: NativeModule,
    { digest, name }: Incomplete,
    caller: Caller,
  ): Promise<void> {
    await withLoaded(digest, async (loaded) => {
      const artifact = loaded === module ? module.snapshotSource : null;
      if (artifact === null) return;
      while (incomplete.has(module) && retryInMs(name, caller) === 0) {
        const startedMs = clock.monotonicMs();
        const request = {
          digest,
          artifact,
          stepEnv: [],
          demand: demandOf(caller),
          borrowMemory: parts.borrowMemory,
          snapshotPath: artifacts.temporaryPath(),
          sparePath: artifacts.sparePath(),
        };
        const result = await compiler
          .snapshot(request)
          .catch((thrown: unknown) => ({
            ...storageFailure(thrown),
            path: request.snapshotPath,
          }));
        await finish(
          { digest, name, kind: artifact.kind, caller, startedMs },
          result,
        );
        if (result.kind !== "preempted") return;
      }
    });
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

  /**
   * Seals and attaches a snapshot. If its warm-up timed out and will be retried, it is provisional:
   * it is used, but not stored.
   */
  async function keep(
    attempt: Attempt,
    { path, warmUpSkipped = "" }: Extract<SnapshotResult, { kind: "taken" }>,
  ): Promise<void> {
    const { caller, digest, kind, name } = attempt;
    const cause = causeOfSnapshotReason(warmUpSkipped);
    if (cause !== "module") recordFailure(name, cause);
    const isFinal = cause === "module" || retryInMs(name, caller) === Infinity;
    const sealedName = snapshotName(attempt);
    const filePath = isFinal ? artifacts.finalPath(path, sealedName) : path;
    await native.seal(path, kind, { filePath, digest: sealedName });
    await artifacts.added(filePath);
    // If the module was evicted, its next load finds the snapshot on disk.
    await withLoaded(digest, async (module) => {
      if (incomplete.get(module)?.name === name)
        await use(module, filePath, isFinal);
    });
    if (isFinal) backoffs.delete(name);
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
      digest: snapshotName(entry),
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
  async function withLoaded(
    digest: Digest,
    work: (module: NativeModule) => Promise<void> | undefined,
  ): Promise<void> {
    const lease = store.lease(digest);
    try {
      if (lease !== null) await work(lease.module);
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
function snapshotName({ name }: Pick<SnapshotSource, "name">): Digest {
  return `${name}${SNAPSHOT_SUFFIX}`;
}
