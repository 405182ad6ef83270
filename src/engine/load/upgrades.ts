import { lastingDemand } from "../../common/demand.js";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { Backoff } from "../retry.js";
import { transientFailure, unexpectedFailure } from "./load-failure.js";
import type { LoadJob, LoadStage } from "./load-job.js";
import type { ModuleStore } from "./module-store.js";

/**
 * Upgrades yield to the compiles that calls are waiting for. If none has finished for this long, one
 * takes its turn anyway, so that a tenant's stream of new modules cannot starve them.
 */
const MAX_YIELD_MS = 300_000;
const UNFETCHED = transientFailure("load-failed", "it could not be downloaded");

/** Background jobs that replace a module's baseline code with optimized code. */
export interface Upgrades {
  /**
   * Runs `optimize` in the background. If it fails, the baseline code stays in use. A transient
   * failure is retried while that code is in memory.
   */
  start(job: LoadJob, optimize: LoadStage): void;
  /** The digest's upgrade, if one is in progress. Resolves to whether it succeeded. */
  pending(digest: Digest): Promise<boolean> | undefined;
  /** As `pending`, for a call that has no code to run. The upgrade stops yielding. */
  expedite(digest: Digest): Promise<boolean> | undefined;
}

export function createUpgrades(
  store: ModuleStore,
  clock: Clock,
  logger: Logger,
): Upgrades {
  const pending = new Map<Digest, Promise<boolean>>();
  const expedited = new Set<Digest>();
  let progressAtMs = 0;

  function start(
    job: LoadJob,
    optimize: LoadStage,
    backoff = new Backoff(clock),
  ): void {
    if (pending.size === 0) progressAtMs = clock.monotonicMs();
    pending.set(job.digest, upgrade(job, optimize, backoff));
  }

  async function upgrade(
    job: LoadJob,
    optimize: LoadStage,
    backoff: Backoff,
  ): Promise<boolean> {
    const { digest, logFields } = job;
    const baselineKey = job.progress.key;
    const progress = { ...job.progress };
    const failure = await optimize({
      ...job,
      demand: lastingDemand(job.demand),
      progress,
      isUpgrade: true,
      yields: () =>
        !expedited.has(digest) &&
        clock.monotonicMs() - progressAtMs < MAX_YIELD_MS,
    }).catch(unexpectedFailure);
    pending.delete(digest);
    expedited.delete(digest);
    progressAtMs = clock.monotonicMs();
    if (failure === null && progress.key !== baselineKey)
      store.dropWhere((_module, key) => key === baselineKey);
    if (failure === null) return true;

    const { cause, detail, reason, wasKilled } =
      failure.kind === "unfetched" ? UNFETCHED : failure;
    logger.warn(
      { ...logFields, digest, reason, detail },
      "optimized compile failed; keeping baseline code",
    );
    backoff.recordFailure(wasKilled ? "uncertain" : cause);
    // Baseline code runs at half speed, so after a kill a tenant gets the platform's retries.
    const delayMs = backoff.remainingMs(wasKilled ? null : job.demand.tenant);
    if (delayMs < Infinity)
      setTimeout(() => {
        if (store.has(baselineKey) && !pending.has(digest))
          start({ ...job, isRetry: true }, optimize, backoff);
      }, delayMs).unref();
    return false;
  }

  return {
    start,
    pending: (digest) => pending.get(digest),
    expedite(digest) {
      if (pending.has(digest)) expedited.add(digest);
      return pending.get(digest);
    },
  };
}
