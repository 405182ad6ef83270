import { statSync } from "node:fs";

import { LRUCache } from "lru-cache";

import { demandOf, lastingDemand, SharedDemand } from "../common/demand.js";
import type {
  CacheTier,
  Clock,
  Demand,
  Digest,
  FoundModule,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
  RequestScope,
} from "../common/ports.js";
import {
  type ArtifactWishes,
  createArtifactMaker,
  type MadeArtifact,
  quickOf,
} from "./artifact-maker.js";
import type { ArtifactStore } from "./artifact-store.js";
import { SMALL_MODULE_BYTES, type Compiler } from "./compiler.js";
import type { CompilerOutcome } from "./compiler-process.js";
import { EngineError } from "./error.js";
import { createFileRace, type FileRace } from "./file-race.js";
import {
  type CompileScope,
  type IncrementalCache,
  type IncrementalCompile,
  scopedOf,
} from "./incremental-cache.js";
import {
  checkError,
  compileError,
  describe,
  failed,
  loadError,
  permanently,
  unexpected,
  type LoadFailure,
  type Unloadable,
} from "./load-failure.js";
import type { ModuleStore, StoredLease } from "./module-store.js";
import {
  nativeError,
  type ArtifactRef,
  type CopiedArtifact,
  type NativeEngine,
  type NativeError,
  type NativeModule,
} from "./native.js";
import type { FetchedModule, PublishedModules } from "./published-code.js";
import type { Snapshots } from "./snapshots.js";
import { startTimer, untilOver } from "../common/request-scope.js";
import { createLogOnce } from "../util/log-once.js";

/** How long a failure that will not go away by itself is remembered. */
const REMEMBERED_MS = 600_000;
const MAX_REMEMBERED = 10_000;
/** How often a module is compiled whose artifact another process replaces before it is loaded. */
const MAX_ATTEMPTS = 2;
/**
 * How long a registry may take to say what was published, and then published code to come, before a module
 * is compiled as well. That of a module of 77 MB takes two seconds from nearby.
 */
const SEARCH_HEAD_START_MS = 1_000;
const CODE_HEAD_START_MS = 3_000;

/** Brings modules into memory. */
export interface CompiledModules {
  /**
   * @param maySnapshot whether the module may be kept as it is when it has started
   * @throws EngineError as {@link Engine.load}
   */
  load(
    module: FoundModule,
    scope: RequestScope,
    maySnapshot: boolean,
  ): Promise<StoredLease>;
}

/**
 * What quickly made code on disk is good for: it is `enough`, and left there for the next process; or it
 * serves until it is `improved`.
 */
export type QuickCodeOnDisk = "enough" | "improved";

/** What {@link createCompiledModules} works with. */
export interface CompiledModulesParts {
  readonly native: NativeEngine;
  readonly store: ModuleStore;
  readonly artifacts: ArtifactStore;
  readonly compiler: Compiler;
  /** `null` = nobody wants any. */
  readonly snapshots: Snapshots | null;
  /** By default nobody else's code is run. */
  readonly published?: PublishedModules | null;
  /** By default every compile starts from nothing, and scoped artifacts are ignored. */
  readonly incremental?: IncrementalCache | null;
  /**
   * Whether a first run waits for the snapshot that lies beside its module. Mapping it takes less time than
   * starting the module, and verifying it with a key takes more.
   */
  readonly awaitsSnapshots: boolean;
  /** Whether a large module is compiled quickly first, and well afterwards. */
  readonly fastFirstCompile: boolean;
  /** As in {@link EngineOptions.quickCodeOnDisk}; `null` = none is wanted there. */
  readonly quickCodeOnDisk: QuickCodeOnDisk | null;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** There is no artifact, or none that can be run; compiling the module may help. */
interface Unusable {
  readonly kind: "unusable";
  readonly code: Exclude<NativeError["code"], "invalid">;
  readonly reason: string;
}

/** Loads from memory, else from an artifact, else after a check and a compile; one flight per digest. */
export function createCompiledModules(
  parts: CompiledModulesParts,
): CompiledModules {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const { quickCodeOnDisk } = parts;
  const published = parts.published ?? null;
  const incremental = parts.incremental ?? null;
  const maker = createArtifactMaker(native, artifacts, compiler, logger);
  const flights = new Map<Digest, Flight>();
  /** Modules that run already, and whose better code is being made. */
  const improving = new Map<Digest, Promise<void>>();
  /** For modules that a step with `snapshot: off` loaded: how to attach the snapshot when another step wants it. */
  const deferredSnapshots = new WeakMap<
    NativeModule,
    (found: FoundModule, scope: RequestScope) => void
  >();
  const copyWarning = createLogOnce();
  const failures = new LRUCache<Digest, Unloadable>({
    max: MAX_REMEMBERED,
    ttl: REMEMBERED_MS,
    ttlResolution: 0,
    perf: { now: () => clock.monotonicMs() + 1 },
  });

  return {
    async load(module, scope, maySnapshot) {
      const inMemory = leaseFor(module, scope);
      metrics.compiledLookedUp(inMemory === null ? "miss" : "hit");
      if (inMemory !== null) scope.witness?.loaded("memory");
      const lease = inMemory ?? (await bring(module, scope, maySnapshot));
      const attachSnapshot = deferredSnapshots.get(lease.module);
      if (maySnapshot && attachSnapshot !== undefined) {
        deferredSnapshots.delete(lease.module);
        attachSnapshot(module, scope);
      }
      return lease;
    },
  };

  /** Scoped code first: the shared code may be another scope's quick code. */
  function leaseFor(
    module: FoundModule,
    scope: RequestScope,
  ): StoredLease | null {
    const { tenant } = demandOf(scope);
    return (
      store.lease(scopedKey(module), tenant) ??
      store.lease(module.digest, tenant)
    );
  }

  async function bring(
    module: FoundModule,
    scope: RequestScope,
    maySnapshot: boolean,
  ): Promise<StoredLease> {
    const failed =
      failures.get(module.digest) ?? failures.get(scopedKey(module));
    if (failed !== undefined) throw loadError(module, failed);
    const flight =
      flights.get(module.digest) ?? start(module, scope, maySnapshot);
    flight.demand.join(demandOf(scope));
    flight.race.join(module);
    const failure = await waitFor(flight, module, scope);
    // Another scope's cache entries may have caused the failure.
    const { key } = flight.progress;
    const applies = key === module.digest || key === scopedKey(module);
    if (failure?.kind === "unloadable" && applies)
      throw loadError(module, failure);
    // Another place or credential says nothing about this one.
    const own = flight.race.failureOf(module);
    if (failure?.kind === "unfetched" && own !== undefined) throw own.thrown;
    if (failure === null && applies)
      scope.witness?.loaded(flight.progress.tier);
    return leaseFor(module, scope) ?? (await bring(module, scope, maySnapshot));
  }

  function start(
    module: FoundModule,
    scope: RequestScope,
    maySnapshot: boolean,
  ): Flight {
    const { logFields } = scope;
    const demand = new SharedDemand(demandOf(scope));
    const progress: Progress = {
      key: module.digest,
      tier: "disk",
      compiling: false,
      sinceMs: clock.monotonicMs(),
    };
    const race = createFileRace();
    const snapshots = maySnapshot ? parts.snapshots : null;
    const { digest } = module;
    const work = {
      ...{ module, digest, race, progress, logFields, demand, snapshots },
      runsAlready: false,
    };
    const done = loadOnce(work)
      .catch(unexpected)
      .then((failure) => {
        flights.delete(digest);
        if (failure?.kind === "unloadable" && failure.permanent)
          failures.set(progress.key, failure);
        return failure;
      });
    const flight = { race, done, progress, demand };
    flights.set(digest, flight);
    return flight;
  }

  /** `null` = the module is in memory now. */
  async function loadOnce(work: Work): Promise<LoadFailure | null> {
    const { module, digest, race, logFields, snapshots } = work;
    await improving.get(digest);
    let found: "miss" | "stale" = "miss";
    /** `undefined` = there is none that can be used. */
    const loadFrom = async (
      places: readonly ArtifactRef[],
      source: SnapshotSource,
      key: Digest = digest,
    ): Promise<LoadFailure | null | undefined> => {
      for (const place of places) {
        const stored = await loadArtifact(place, key, work, source);
        if (stored?.kind !== "unusable") {
          work.progress.key = key;
          metrics.artifactLookedUp("hit");
          return stored;
        }
        if (stored.code === "absent") continue;
        found = "stale";
        logger.info(
          { ...logFields, digest, path: place.filePath, reason: stored.reason },
          "a compiled module in the cache is of no use and is made anew",
        );
      }
      return undefined;
    };
    const places = artifacts
      .pathsOf(digest)
      .map((filePath) => ({ filePath, digest }));
    const locate = () => race.run();
    const stored = await loadFrom(places, { snapshots, locate });
    if (stored !== undefined) return stored;
    const scoped =
      incremental === null ? [] : places.map((ref) => scopedOf(ref, module));
    const inScope = await loadFrom(scoped, NO_SNAPSHOT, scopedKey(module));
    if (inScope !== undefined) return inScope;
    for (const ref of published?.refsOf(digest) ?? []) {
      const mapped = await native.load(ref).catch(() => null);
      if (mapped === null) continue;
      if (!usePublished({ ref, module: mapped, snapshot: null }, work))
        continue;
      metrics.artifactLookedUp("hit");
      return null;
    }
    if (quickCodeOnDisk !== null) {
      let quick = places.map(quickOf);
      let stored = await loadFrom(quick, NO_SNAPSHOT);
      if (stored === undefined) {
        quick = scoped.map(quickOf);
        stored = await loadFrom(quick, NO_SNAPSHOT, scopedKey(module));
      }
      if (stored === null && quickCodeOnDisk === "improved")
        improve(work, async (next) => {
          const failure = await whicheverIsFirst(next);
          if (failure === null)
            for (const { filePath } of quick) await maker.discard(filePath);
          return failure;
        });
      if (stored !== undefined) return stored;
    }
    metrics.artifactLookedUp(found);
    work.progress.tier = "compiled";
    return await whicheverIsFirst(work);
  }

  /** Has better code made of a module that runs already. */
  function improve(
    work: Work,
    make: (next: Work) => Promise<LoadFailure | null>,
  ): void {
    const { digest, logFields } = work;
    const quickKey = work.progress.key;
    const progress = { ...work.progress };
    const improved = make({
      ...work,
      demand: lastingDemand(work.demand),
      progress,
      runsAlready: true,
    })
      .catch(unexpected)
      .then((failure) => {
        improving.delete(digest);
        if (failure === null && progress.key !== quickKey)
          store.dropWhere((_module, key) => key === quickKey);
        if (failure?.kind === "unloadable")
          logger.warn(
            {
              ...logFields,
              digest,
              reason: failure.reason,
              detail: failure.detail,
            },
            "a module goes on with the code that was made quickly",
          );
      });
    improving.set(digest, improved);
  }

  /**
   * Takes published code if there is any. While that is slow to come the module is compiled as well, and
   * the one that is there first is used.
   */
  async function whicheverIsFirst(work: Work): Promise<LoadFailure | null> {
    const { module, logFields } = work;
    if (published === null || module.findCode === undefined)
      return await compileHere(work);
    let isLate = false;
    const { digest } = module;
    const search = module.findCode(published.compatibilityHashes);
    const fetched = search
      .then((found) => published.fetch(found, digest, logFields, () => !isLate))
      .then((code) => {
        const isUsed = code !== null && usePublished(code, work);
        if (isUsed) work.progress.tier = "published";
        return isUsed;
      });
    const found = await soon(search, SEARCH_HEAD_START_MS);
    if (found?.kind === "found" && (await soon(fetched, CODE_HEAD_START_MS)))
      return null;
    const compiled = compileHere(work).then((failure) => {
      isLate = failure === null;
      return failure;
    });
    const first = await Promise.race([
      fetched.then((isThere) => (isThere ? null : compiled)),
      compiled,
    ]);
    // Where it could not be compiled, the code may still come.
    return first === null || !(await fetched) ? first : null;
  }

  /** What comes within a time; null = nothing. */
  async function soon<T>(
    work: Promise<T>,
    withinMs: number,
  ): Promise<T | null> {
    let stopTimer = (): void => undefined;
    const late = new Promise<null>((resolve) => {
      stopTimer = startTimer(withinMs, () => resolve(null));
    });
    return await Promise.race([work, late]).finally(() => stopTimer());
  }

  /** Whether the key still counts by which it came. */
  function usePublished(
    { module, ref, snapshot }: FetchedModule,
    { demand, digest, logFields, progress, snapshots }: Work,
  ): boolean {
    if (published?.isTrusted(ref) !== true) {
      module.dispose();
      return false;
    }
    logger.info(
      { ...logFields, digest, pooled: module.pooled },
      "module loaded",
    );
    metrics.moduleLoaded(module.abi === 1 ? 1 : 2);
    progress.key = digest;
    const lease = store.add(
      digest,
      module,
      ref.signedBy,
      shareOf(ref, module, demand),
    );
    const ready =
      snapshots === null
        ? Promise.resolve()
        : published.attachSnapshot(ref, module, snapshot);
    if (snapshots === null && parts.snapshots !== null)
      deferredSnapshots.set(
        module,
        () => void published.attachSnapshot(ref, module, snapshot),
      );
    void ready.then(() => {
      lease.release();
    });
    return true;
  }

  /** `null` = the module is in memory now. */
  async function compileHere(work: Work): Promise<LoadFailure | null> {
    const { race, progress, runsAlready } = work;
    const module = await race.run();
    if (module === null) return { kind: "unfetched" };
    progress.compiling = true;
    progress.sinceMs = clock.monotonicMs();
    const checked = await compiler.check(module, work.demand);
    if (checked.kind !== "done") return checkError(checked);
    const make = (next = work) => makeAndLoad(module, checked, next);
    const isQuickFirst =
      parts.fastFirstCompile &&
      module.sizeBytes > SMALL_MODULE_BYTES &&
      !runsAlready;
    if (!isQuickFirst) return await make();
    const quick = await loadQuickly(module, checked, work);
    if (quick !== null) return await make();
    if (quickCodeOnDisk !== "enough") improve(work, make);
    return null;
  }

  /** `undefined` = the module is compiled without the incremental cache. */
  function cacheFor(
    { sizeBytes }: ModuleFile,
    { moduleKind, fromGo = false }: CheckedModule,
    { module, race }: Work,
    quick: boolean,
  ): IncrementalCompile | undefined {
    // An edit changes most compiled functions of a Go module, and Winch reuses only components.
    if (fromGo || sizeBytes <= SMALL_MODULE_BYTES) return undefined;
    if (quick && moduleKind !== "component") return undefined;
    // Anyone can name a digest in another tenant's repository and supply the bytes from their own.
    if (!race.isDeliveredBy(module.repository)) return undefined;
    return incremental?.(module, quick ? "winch" : "cranelift");
  }

  /** Compiles, and records in `work.progress` who may use the result. */
  async function compile(
    module: ModuleFile,
    checked: CheckedModule,
    work: Work,
    wishes: Pick<ArtifactWishes, "isKept" | "onSnapshot" | "quick">,
  ): Promise<(MadeArtifact & { readonly key: Digest }) | LoadFailure> {
    const { demand, digest, logFields, progress } = work;
    const cache = cacheFor(module, checked, work, wishes.quick === true);
    const made = await maker.make(module, checked.moduleKind, {
      ...wishes,
      incremental: cache,
      demand,
      logFields,
    });
    const key = cache?.isScoped === true ? scopedKey(work.module) : digest;
    progress.key = key;
    if (made.kind === "unsealed") return failed("load-failed", made.text);
    return made.kind === "made" ? { ...made, key } : compileError(made);
  }

  /** `null` = the module is in memory. */
  async function loadQuickly(
    module: ModuleFile,
    checked: CheckedModule,
    work: Work,
  ): Promise<LoadFailure | Unusable | null> {
    const isKept = quickCodeOnDisk === "enough";
    const made = await compile(module, checked, work, { quick: true, isKept });
    if (made.kind !== "made") return made;
    const { artifact, key } = made;
    const loaded = await loadArtifact(artifact, key, work, NO_SNAPSHOT);
    if (!isKept) await maker.discard(artifact.filePath);
    return loaded;
  }

  /** `null` = the module is in memory now. */
  async function makeAndLoad(
    module: ModuleFile,
    checked: CheckedModule,
    work: Work,
  ): Promise<LoadFailure | null> {
    const { moduleKind, fromGo = false } = checked;
    const { logFields, snapshots } = work;
    const onSnapshot = snapshots?.keeperFor(
      ...[module, moduleKind, fromGo, logFields, work.demand],
    );
    for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
      const made = await compile(module, checked, work, { onSnapshot });
      if (made.kind !== "made") return made;
      const loaded = await loadArtifact(made.artifact, made.key, work, {
        // It may be there before the module is.
        snapshots: onSnapshot === undefined ? null : snapshots,
        locate: null,
      });
      if (loaded?.kind !== "unusable") return loaded;
      switch (loaded.code) {
        // A process with another key may put its own in the place before ours is loaded.
        case "absent":
        case "stale":
          continue;
        // The next one would be no better, and may take a minute to make.
        case "unmappable":
          return permanently(
            "load-failed",
            "its compiled code cannot be mapped into memory",
            loaded.reason,
          );
        case "io":
        case "internal":
          return failed("load-failed", loaded.reason);
      }
    }
    return failed(
      "load-failed",
      "the artifact that was just compiled does not verify",
    );
  }

  /** `null` = the module is in memory now. */
  async function loadArtifact(
    artifact: ArtifactRef,
    key: Digest,
    { demand, digest, logFields, snapshots: wanted }: Work,
    source: SnapshotSource,
  ): Promise<Unloadable | Unusable | null> {
    const startedMs = clock.monotonicMs();
    let mapped: NativeModule;
    try {
      mapped = await native.load(artifact);
    } catch (thrown) {
      const { code, text } = nativeError(thrown);
      return code === "invalid"
        ? permanently("module-invalid", text)
        : { kind: "unusable", code, reason: text };
    }
    const elapsedMs = Math.round(clock.monotonicMs() - startedMs);
    logger.info(
      { ...logFields, digest, elapsedMs, pooled: mapped.pooled },
      "module loaded",
    );
    if (mapped.copied !== null)
      tellOfCopies({ ...artifact, digest }, mapped.copied);
    metrics.moduleLoaded(mapped.abi === 1 ? 1 : 2);
    const { snapshots, locate } = source;
    if (wanted === null && source !== NO_SNAPSHOT && mapped.isGo)
      deferredSnapshots.set(mapped, (found, scope) => {
        void parts.snapshots?.attach(
          digest,
          mapped,
          () => found.locate(),
          scope.logFields,
          scope.demand,
        );
      });
    const attached = snapshots?.attach(
      digest,
      mapped,
      locate,
      logFields,
      demand,
    );
    if (parts.awaitsSnapshots) await attached;
    const lease = store.add(
      key,
      mapped,
      null,
      shareOf(artifact, mapped, demand),
    );
    // Whoever waits takes a lease in this turn of the loop. Without this one, a store that is full
    // of leased modules would drop it before, and they would load it again and again.
    setImmediate(() => {
      lease.release();
    });
    return null;
  }

  function tellOfCopies(
    { digest, filePath }: ArtifactRef,
    { reason, sizeBytes }: CopiedArtifact,
  ): void {
    if (!copyWarning.shouldLog()) return;
    logger.warn(
      { digest, path: filePath, reason, sizeBytes },
      "compiled modules are copied to memory, each as a whole: give --cache-dir a place that is not mounted noexec",
    );
  }

  async function waitFor(
    flight: Flight,
    module: FoundModule,
    scope: RequestScope,
  ): Promise<LoadFailure | null> {
    return await untilOver(flight.done, scope, clock, (why) => {
      throw why === "cancelled"
        ? new EngineError(
            "run-cancelled",
            `${describe(module)}: cancelled while it was loaded`,
          )
        : new EngineError(
            "still-compiling",
            `${describe(module)} ${progressOf(flight)}`,
            {
              detail: `for ${Math.round((clock.monotonicMs() - flight.progress.sinceMs) / 1000)} s so far`,
            },
          );
    });
  }
}

/** The key of code and failures that depend on the incremental cache of one scope. All others use the digest. */
function scopedKey({
  digest,
  repository = "",
}: CompileScope & { readonly digest: Digest }): Digest {
  return `${digest} ${repository}`;
}

/** Who a loaded module counts for, and how much. A Go module's snapshot is about as large as its code. */
function shareOf(
  { filePath }: ArtifactRef,
  { isGo }: NativeModule,
  { tenant }: Demand,
) {
  const sizeBytes = statSync(filePath, { throwIfNoEntry: false })?.size ?? 0;
  return { user: tenant, sizeBytes: isGo ? 2 * sizeBytes : sizeBytes };
}

function progressOf({ progress }: Flight): string {
  return progress.compiling
    ? "is still compiling: the request's deadline passed, compilation continues in the background"
    : "is still being fetched: the request's deadline passed, the download continues in the background";
}

/** One load of a digest. */
interface Work {
  /** As the first one who wanted it found it. */
  readonly module: FoundModule;
  readonly digest: Digest;
  readonly race: FileRace;
  readonly progress: Progress;
  /** Of the request that began it. */
  readonly logFields: LogFields;
  readonly demand: Demand;
  readonly snapshots: Snapshots | null;
  /** Whether it is for better code of a module that is in memory. */
  readonly runsAlready: boolean;
}

/** Whom to ask for a module's snapshot, and the module it can be made of. */
interface SnapshotSource {
  readonly snapshots: Snapshots | null;
  /** `null` = somebody is at it. */
  readonly locate: (() => Promise<ModuleFile | null>) | null;
}

/** Code that is to be replaced, or is for few runs, is worth none. */
const NO_SNAPSHOT: SnapshotSource = { snapshots: null, locate: null };

type CheckedModule = Extract<CompilerOutcome, { kind: "done" }>;

interface Flight {
  readonly demand: SharedDemand;
  readonly race: FileRace;
  readonly done: Promise<LoadFailure | null>;
  readonly progress: Progress;
}

/** How far a load has come. */
interface Progress {
  /** Under which the result is stored: the digest, or a {@link scopedKey}. */
  key: Digest;
  /** Where the code is from, once it is there. */
  tier: CacheTier;
  compiling: boolean;
  /** When it came there. */
  sinceMs: number;
}
