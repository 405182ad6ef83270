/**
 * Divides `--memory-budget` among the server's components. Only anonymous memory is counted, because
 * the kernel can reclaim mapped code. `npm run bench -- memory:budget` checks the constants.
 */
import type { Logger } from "../common/ports.js";
import { ConfigError, containerLimitBytes } from "../config/config.js";
import type { FlagName } from "../config/flags.js";
import {
  type Allowance,
  DEFAULT_CONCURRENT_RUNS,
  largestCompilableBytes,
  NO_BUDGET,
} from "../engine/index.js";
import { RECORDER_BYTES } from "../function/index.js";
import type { Settings } from "./settings.js";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/** Node.js, the policy workers and the metadata of loaded modules. */
const RUNTIME_BYTES = 200 * MIB;
/** A request and its response are copied several times, and freed only by garbage collection. */
const COPIES_PER_REQUEST = 4;
/** A slot's stack, its host memory allowance, and the pages that the pool keeps resident. */
const SLOT_BYTES = 4 * MIB;
const BUDGET_BYTES_PER_SLOT = 64 * MIB;
/** The most that one run may take of the run memory, so that others can run beside it. */
const MAX_RUN_PART = 8 / 9;
const MIN_RUN_BYTES = 64 * MIB;
/** Enough for a module of a few megabytes. */
const MIN_COMPILE_BYTES = 128 * MIB;
const MIN_BUDGET_BYTES = 512 * MIB;
/** The memory limit in the Helm chart's values. */
export const DEFAULT_LIMIT_GIB = 4;

/** The flags that the budget sets, unless the operator does. */
const DERIVED = {
  "max-total-run-memory": "maxTotalRunMemoryBytes",
  "max-concurrent-runs": "maxConcurrentRuns",
  "max-total-compile-memory": "maxTotalCompileMemoryBytes",
  "max-request-memory": "maxRequestMemoryBytes",
  "response-cache-size": "responseCacheBytes",
  "max-cached-code-size": "maxCachedCodeBytes",
} as const satisfies Partial<Record<FlagName, keyof Settings>>;

type DerivedFlag = keyof typeof DERIVED;

interface Plan {
  readonly limits: Pick<Settings, (typeof DERIVED)[DerivedFlag]>;
  /** Set if the budget lowers the memory limit of one run. */
  readonly maxRunMemoryBytes: number | undefined;
  /** See `CompileBudget`. */
  readonly smallBytes: number;
  readonly checkBytes: number;
  /** Infinity if a flag is set to unlimited. */
  readonly totalBytes: number;
}

/**
 * Returns the settings with the limits that follow from the budget, and logs those limits.
 * @throws ConfigError flag-invalid if the budget is too small to start
 */
export function applyMemoryBudget(
  settings: Settings,
  logger: Logger,
): Settings {
  warnIfRunsTakeTurns(settings, logger);
  const budgetBytes = settings.memoryBudgetBytes;
  if (budgetBytes === 0) return settings;
  if (budgetBytes < MIN_BUDGET_BYTES) throw tooSmall(settings);
  const plan = divide(budgetBytes, settings);
  logPlan(plan, settings, logger);
  return {
    ...settings,
    ...plan.limits,
    maxRunMemoryBytes: plan.maxRunMemoryBytes,
    compileBudget: {
      smallBytes: plan.smallBytes,
      checkBytes: plan.checkBytes,
      limitFor: (bytes) => limitForCompile(bytes, settings),
    },
  };
}

/** The size in MiB up to which a module is expected to compile at the default memory limit. */
export function maxCompilableMiB(
  settings: Settings,
  allowance?: Allowance,
): number {
  const { limits } = divide(DEFAULT_LIMIT_GIB * GIB, settings);
  return Math.floor(
    largestCompilableBytes(limits.maxTotalCompileMemoryBytes, allowance) / MIB,
  );
}

/** Requests and caches get fixed fractions, runs a quarter, and compiles the rest. */
function divide(budgetBytes: number, settings: Settings): Plan {
  const fraction = (part: number) => wholeMebibytes(budgetBytes * part);
  const choose = (flag: DerivedFlag, derived: number) =>
    settings.isGiven(flag) ? settings[DERIVED[flag]] : derived;

  const requestBytes = choose("max-request-memory", fraction(1 / 96));
  const responseCacheBytes = choose(
    "response-cache-size",
    Math.min(fraction(1 / 64), settings.responseCacheBytes),
  );
  const recordingBytes =
    settings.recordDir === null
      ? 0
      : RECORDER_BYTES + settings.recordMaxBytes / 2;
  // A small budget compiles only small modules, so one queue is enough.
  const hasOneQueue = budgetBytes < 1.5 * GIB;
  const smallBytes = hasOneQueue ? 0 : MIN_COMPILE_BYTES;
  const checkBytes = hasOneQueue ? 0 : fraction(1 / 32);
  const slots =
    choose("max-concurrent-runs", slotsFor(budgetBytes)) ||
    DEFAULT_CONCURRENT_RUNS;
  const fixedBytes =
    RUNTIME_BYTES +
    SLOT_BYTES * slots +
    smallBytes +
    checkBytes +
    COPIES_PER_REQUEST * requestBytes +
    responseCacheBytes +
    recordingBytes;

  const freeBytes =
    budgetBytes -
    fixedBytes -
    choose("max-total-compile-memory", MIN_COMPILE_BYTES);
  const wantedRunBytes = Math.max(
    fraction(1 / 4),
    wholeMebibytes(1.25 * settings.moduleMemoryBytes),
    MIN_RUN_BYTES,
  );
  const runBytes = choose(
    "max-total-run-memory",
    Math.min(
      wantedRunBytes,
      Math.max(MIN_RUN_BYTES, wholeMebibytes(freeBytes)),
    ),
  );
  const oneRunBytes = wholeMebibytes(MAX_RUN_PART * runBytes);
  const capsRuns =
    !settings.isGiven("max-total-run-memory") &&
    oneRunBytes < settings.moduleMemoryBytes;
  const otherBytes = fixedBytes + runBytes;

  const restBytes = budgetBytes - otherBytes;
  const compileBytes = choose(
    "max-total-compile-memory",
    Math.max(MIN_COMPILE_BYTES, wholeMebibytes(restBytes)),
  );

  const isUnlimited = runBytes === 0 || compileBytes === 0;
  return {
    limits: {
      maxRequestMemoryBytes: requestBytes,
      responseCacheBytes,
      maxTotalRunMemoryBytes: runBytes,
      maxConcurrentRuns: slots,
      maxTotalCompileMemoryBytes: compileBytes,
      maxCachedCodeBytes: choose("max-cached-code-size", fraction(5 / 8)),
    },
    maxRunMemoryBytes: capsRuns ? oneRunBytes : undefined,
    smallBytes,
    checkBytes,
    totalBytes: isUnlimited ? Infinity : otherBytes + compileBytes,
  };
}

function slotsFor(budgetBytes: number): number {
  const slots = Math.floor(budgetBytes / BUDGET_BYTES_PER_SLOT);
  return Math.min(slots, DEFAULT_CONCURRENT_RUNS);
}

/** The smallest setting with which a compile gets `bytes`. */
function limitForCompile(bytes: number, settings: Settings): string {
  if (settings.isGiven("max-total-compile-memory"))
    return NO_BUDGET.limitFor(bytes);
  let gibibytes = Math.floor(settings.memoryBudgetBytes / GIB) + 1;
  while (
    divide(gibibytes * GIB, settings).limits.maxTotalCompileMemoryBytes < bytes
  )
    gibibytes += 1;
  return `a memory limit (--memory-budget) of ${gibibytes}Gi`;
}

function logPlan(
  { limits, maxRunMemoryBytes, totalBytes }: Plan,
  settings: Settings,
  logger: Logger,
): void {
  const budgetMb = Math.floor(settings.memoryBudgetBytes / MIB);
  const runsMb = limits.maxTotalRunMemoryBytes / MIB;
  logger.info(
    {
      budgetMb,
      runsMb,
      concurrentRuns: limits.maxConcurrentRuns,
      compilesMb: limits.maxTotalCompileMemoryBytes / MIB,
      requestsMb: limits.maxRequestMemoryBytes / MIB,
      responseCacheMb: limits.responseCacheBytes / MIB,
      cachedCodeMb: limits.maxCachedCodeBytes / MIB,
    },
    "memory budget",
  );
  const availableBytes = Math.min(
    settings.memoryBudgetBytes,
    containerLimitBytes() ?? Infinity,
  );
  if (totalBytes > availableBytes) {
    const names = [
      ...Object.keys(DERIVED),
      "memory-budget",
      "record-dir",
    ] as FlagName[];
    logger.warn(
      {
        flags: names.filter(settings.isGiven).map((name) => `--${name}`),
        neededMb:
          totalBytes === Infinity ? "unlimited" : Math.ceil(totalBytes / MIB),
        availableMb: Math.floor(availableBytes / MIB),
      },
      "memory settings exceed the memory limit",
    );
  }
  if (maxRunMemoryBytes !== undefined)
    logger.warn(
      { budgetMb, runsMb, runMb: maxRunMemoryBytes / MIB },
      "the memory budget caps runs below --module-memory-limit",
    );
}

/** Room for one run to reach its limit is always kept, so concurrent runs need more than that. */
function warnIfRunsTakeTurns(settings: Settings, logger: Logger): void {
  const { maxTotalRunMemoryBytes: totalBytes, moduleMemoryBytes } = settings;
  if (totalBytes === 0 || MAX_RUN_PART * totalBytes >= moduleMemoryBytes)
    return;
  logger.warn(
    { runsMb: totalBytes / MIB, runMb: moduleMemoryBytes / MIB },
    "--max-total-run-memory leaves little room for concurrent runs",
  );
}

function tooSmall({
  isGiven,
  memoryBudgetBytes,
  origin,
}: Settings): ConfigError {
  const subject = isGiven("memory-budget")
    ? `--memory-budget${origin("memory-budget")}`
    : "the container's memory limit (resources.limits.memory)";
  return new ConfigError(
    "flag-invalid",
    `${subject} is too small: expected at least ${MIN_BUDGET_BYTES / MIB}Mi, got ${Math.floor(memoryBudgetBytes / MIB)}Mi`,
  );
}

function wholeMebibytes(bytes: number): number {
  return Math.floor(bytes / MIB) * MIB;
}
