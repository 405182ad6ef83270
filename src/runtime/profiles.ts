import { availableParallelism } from "node:os";

import {
  type Audit,
  createAuditLog,
} from "../admission/signed-manifests/index.js";
import type { Clock, Logger, Metrics } from "../common/ports.js";
import type { EngineOptions } from "../engine/index.js";
import { COMMAND_BUDGET_MS, type LoaderOptions } from "../loader/index.js";
import { noMetrics, silentLogger } from "./noop.js";
import type { Settings } from "./settings.js";
import type { CommandCache, UserCache } from "./user-cache.js";

/** Reports when policy and key files must be reloaded. */
export interface Watcher {
  /** Calls `listener` on SIGHUP. */
  readonly onReload: (listener: () => void) => void;
  /** Calls `listener` when a file may have changed. Returns a function that stops watching. */
  readonly watchFile: (file: string, listener: () => void) => () => void;
}

/** The runtime settings that differ between the server and CLI commands. */
export interface Profile {
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Null = files are read once, and no signed-manifest state is written. */
  readonly watcher: Watcher | null;
  /** In audit mode, receives the refusals that `--signed-manifests=enforce` would make. */
  readonly audit: Audit;
  /** Grants every permission that a module requires when there is no operator policy. */
  readonly grantsAll: boolean;
  /** `engine` and `loader` override the options derived from flags. */
  readonly engine: Partial<EngineOptions>;
  readonly loader: Partial<LoaderOptions>;
  readonly closeCache?: CommandCache["close"];
}

/** @param sharedCache holds the compiled code instead of `--cache-dir` */
export function serverProfile(
  watcher: Watcher,
  sharedCache: UserCache | null,
  {
    clock,
    logger,
    metrics,
  }: { clock: Clock; logger: Logger; metrics: Metrics },
): Profile {
  return {
    logger,
    metrics,
    watcher,
    audit: createAuditLog(clock),
    grantsAll: false,
    engine: {
      preemptsSnapshots: true,
      sweepsMemory: true,
      ...(sharedCache && { ...sharedCache, baselineOnDisk: "improved" }),
    },
    loader: {},
  };
}

const SEQUENTIAL = {
  snapshots: false,
  engineWorkers: 1,
  maxConcurrentRuns: 1,
};

/** Engine presets, by how many times a command runs a module. */
export const WORKLOADS = {
  compileOnly: SEQUENTIAL,
  /** Favors a short cold start: a local file runs as baseline code. */
  fewRuns: {
    ...SEQUENTIAL,
    fastFirstCompile: true,
    baselineOnDisk: "enough",
  },
  /** Over hundreds of runs, optimized code and a snapshot pay off. */
  manyRuns: {
    fastFirstCompile: false,
    snapshots: true,
    isFirstSnapshotFinal: true,
    engineWorkers: Math.min(availableParallelism(), 8),
    maxConcurrentRuns: 8,
  },
} as const satisfies Record<string, Partial<EngineOptions>>;

/** A command's overrides of the default profile. */
export interface CliOptions extends Partial<
  Pick<Profile, "audit" | "engine" | "grantsAll" | "loader" | "logger">
> {
  /**
   * Null = use `--cache-dir` without evicting anything, because a server may own that directory.
   */
  readonly cache: CommandCache | null;
}

/** The profile of every command but `serve`. */
export function cliProfile(
  settings: Settings,
  { cache, engine, loader, ...options }: CliOptions,
): Profile {
  const { cacheDir } = cache ?? settings;
  return {
    logger: silentLogger,
    metrics: noMetrics,
    watcher: null,
    audit: () => undefined,
    grantsAll: false,
    ...options,
    engine: {
      ...WORKLOADS.compileOnly,
      cacheDir,
      ...(cache && { artifactKey: cache.artifactKey }),
      ...engine,
    },
    loader: {
      cacheDir,
      resolveBudgetMs: COMMAND_BUDGET_MS,
      tags: {
        resolveIntervalMs: settings.tagResolveIntervalMs,
        maxStalenessMs: settings.maxTagStalenessMs,
        isStalenessFlag: false,
      },
      ...loader,
    },
    ...(cache && { closeCache: cache.close }),
  };
}
