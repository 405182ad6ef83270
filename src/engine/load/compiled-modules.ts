import { LRUCache } from "lru-cache";

import {
  demandOf,
  includesPlatform,
  SharedDemand,
} from "../../common/demand.js";
import type { Digest, ModuleHandle, RequestScope } from "../../common/ports.js";
import { awaitInScope } from "../../common/request-scope.js";
import { createArtifactLoader } from "./artifact-loader.js";
import { createArtifactBuilder } from "../compile/artifact-builder.js";
import { withDiskCache } from "./disk-lookup.js";
import { EngineError } from "../error.js";
import { entryLimit } from "../../util/lru.js";
import { createFileRace, type FileRace } from "./file-race.js";
import {
  describeModule,
  loadError,
  unexpectedFailure,
  type LoadFailure,
  type ModuleFailure,
} from "./load-failure.js";
import {
  type CompiledModulesParts,
  type LoadJob,
  type LoadProgress,
  scopedKey,
} from "./load-job.js";
import { createLocalCompile } from "./local-compile.js";
import type { StoredLease } from "./module-store.js";
import { withPrecompiledCode } from "./precompiled-race.js";
import { createUpgrades } from "./upgrades.js";

/** How long a failure is cached, unless it is transient. */
const FAILURE_TTL_MS = 600_000;
/** How often a module that cannot be compiled is searched for newly published precompiled code. */
const CODE_SEARCH_INTERVAL_MS = 30_000;
const MAX_CACHED_FAILURES = 10_000;

/** Loads modules into memory. */
export interface CompiledModules {
  /**
   * @param maySnapshot whether the module's runs may start from a snapshot
   * @throws EngineError as {@link Engine.load}
   */
  load(
    module: ModuleHandle,
    scope: RequestScope,
    maySnapshot: boolean,
  ): Promise<StoredLease>;
  /**
   * Returns null unless the module's baseline code is being replaced. The function waits for that,
   * and resolves to whether optimized code is ready.
   * @throws EngineError still-compiling, run-cancelled, from the function
   */
  upgradeOf(
    module: ModuleHandle,
    scope: RequestScope,
  ): (() => Promise<boolean>) | null;
}

interface CachedFailure {
  readonly failure: ModuleFailure;
  searchedAtMs: number;
}

/** A load in progress. */
interface Flight {
  readonly demand: SharedDemand;
  readonly race: FileRace;
  readonly done: Promise<LoadFailure | null>;
  readonly progress: LoadProgress;
}

/**
 * Tries memory, the disk cache, precompiled code and a local compile, in that order. Concurrent
 * loads of one digest are merged (single-flight), and only transient failures are not cached.
 */
export function createCompiledModules(
  parts: CompiledModulesParts,
): CompiledModules {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const builder = createArtifactBuilder(native, artifacts, compiler, logger);
  const loader = createArtifactLoader(parts);
  const upgrades = createUpgrades(store, clock, logger);
  const helpers = { ...parts, builder, loader, upgrades };
  const loadUncached = withDiskCache(
    withPrecompiledCode(createLocalCompile(helpers), helpers),
    helpers,
  );
  const flights = new Map<Digest, Flight>();
  const failures = new LRUCache<Digest, CachedFailure>({
    ...entryLimit(MAX_CACHED_FAILURES),
    ttl: FAILURE_TTL_MS,
    ttlResolution: 0,
    perf: { now: () => clock.monotonicMs() + 1 },
  });

  return {
    async load(module, scope, maySnapshot) {
      const inMemory = leaseFor(module, scope);
      metrics.compiledLookedUp(inMemory === null ? "miss" : "hit");
      if (inMemory !== null) scope.observer?.loaded("memory");
      const lease = inMemory ?? (await joinFlight(module, scope, maySnapshot));
      if (maySnapshot) void parts.snapshots?.attach(lease.module, scope);
      return lease;
    },
    upgradeOf(module, scope) {
      const done = upgrades.pending(module.digest);
      if (done === undefined) return null;
      const progress = { compiling: true, sinceMs: clock.monotonicMs() };
      return () => waitFor(done, progress, module, scope);
    },
  };

  /**
   * Prefers code from the module's own cache scope, because the code shared by digest may be
   * another scope's baseline code.
   */
  function leaseFor(
    module: ModuleHandle,
    scope: RequestScope,
  ): StoredLease | null {
    const { tenant } = demandOf(scope);
    return (
      store.lease(scopedKey(module), tenant) ??
      store.lease(module.digest, tenant)
    );
  }

  async function joinFlight(
    module: ModuleHandle,
    scope: RequestScope,
    maySnapshot: boolean,
  ): Promise<StoredLease> {
    const isBoundBy = ({ isOnlyForTenants }: ModuleFailure): boolean =>
      isOnlyForTenants !== true || !includesPlatform(demandOf(scope));
    const failedKey = failures.has(module.digest)
      ? module.digest
      : scopedKey(module);
    const cached = failures.get(failedKey);
    const known = cached && isBoundBy(cached.failure) ? cached : undefined;
    if (known !== undefined && !startsCodeSearch(known, module))
      throw loadError(module, known.failure);
    const flight =
      flights.get(module.digest) ??
      startFlight(
        module,
        scope,
        maySnapshot,
        known && { failure: known.failure, key: failedKey },
      );
    flight.demand.join(demandOf(scope));
    flight.race.join(module);
    const failure = await waitFor(flight.done, flight.progress, module, scope);
    // Another cache scope's incremental cache entries may have caused the failure.
    const { key } = flight.progress;
    const applies = key === module.digest || key === scopedKey(module);
    if (failure?.kind === "unloadable" && applies && isBoundBy(failure))
      throw loadError(module, failure);
    // A download error applies only to the caller whose location and credential caused it.
    const own = flight.race.failureOf(module);
    if (failure?.kind === "unfetched" && own !== undefined) throw own.thrown;
    if (failure === null && applies)
      scope.observer?.loaded(flight.progress.tier);
    return (
      leaseFor(module, scope) ?? (await joinFlight(module, scope, maySnapshot))
    );
  }

  /** Whether it is time to look for precompiled code again. If so, records the search. */
  function startsCodeSearch(
    cached: CachedFailure,
    { findCode }: ModuleHandle,
  ): boolean {
    if (findCode === undefined || cached.failure.code !== "compile-failed")
      return false;
    const nowMs = clock.monotonicMs();
    if (nowMs - cached.searchedAtMs < CODE_SEARCH_INTERVAL_MS) return false;
    cached.searchedAtMs = nowMs;
    return true;
  }

  /** @param known the cached failure of the compile, and its key */
  function startFlight(
    module: ModuleHandle,
    scope: RequestScope,
    maySnapshot: boolean,
    known?: { readonly failure: ModuleFailure; readonly key: Digest },
  ): Flight {
    const { digest } = module;
    const demand = new SharedDemand(demandOf(scope));
    const progress: LoadProgress = {
      key: known?.key ?? digest,
      tier: "disk",
      compiling: false,
      sinceMs: clock.monotonicMs(),
    };
    const race = createFileRace();
    const job: LoadJob = {
      module,
      digest,
      race,
      progress,
      demand,
      logFields: scope.logFields,
      snapshots: maySnapshot ? parts.snapshots : null,
      isUpgrade: false,
      knownFailure: known?.failure,
    };
    const done = loadUncached(job)
      .catch(unexpectedFailure)
      .then((failure) => {
        flights.delete(digest);
        if (failure === null) failures.delete(progress.key);
        else if (
          failure.kind === "unloadable" &&
          failure.cause !== "transient" &&
          !known
        )
          failures.set(progress.key, {
            failure,
            searchedAtMs: clock.monotonicMs(),
          });
        return failure;
      });
    const flight = { race, done, progress, demand };
    flights.set(digest, flight);
    return flight;
  }

  async function waitFor<T>(
    done: Promise<T>,
    progress: Pick<LoadProgress, "compiling" | "sinceMs">,
    module: ModuleHandle,
    scope: RequestScope,
  ): Promise<T> {
    return await awaitInScope(done, scope, clock, (why) => {
      throw why === "cancelled"
        ? new EngineError(
            "run-cancelled",
            `${describeModule(module)}: cancelled while it was loaded`,
          )
        : new EngineError(
            "still-compiling",
            `${describeModule(module)} ${progressText(progress.compiling)}`,
            {
              detail: `for ${Math.round((clock.monotonicMs() - progress.sinceMs) / 1000)} s so far`,
            },
          );
    });
  }
}

function progressText(compiling: boolean): string {
  return compiling
    ? "is still compiling: the request's deadline passed, compilation continues in the background"
    : "is still being fetched: the request's deadline passed, the download continues in the background";
}
