import { LRUCache } from "lru-cache";
import pLimit from "p-limit";
import type { Clock, RequestScope } from "../../../common/ports.js";
import { REFUSED_CREDENTIAL_TTL_MS } from "../../limits.js";
import { createSingleFlight } from "../../single-flight.js";
import {
  type HelperResult,
  type HelperEnv,
  runHelper,
} from "./credential-helper.js";

/** Runs credential helpers and caches their results. */
export interface CredentialHelpers {
  /**
   * Like {@link runHelper}, but caches a result for 5 minutes and a failure for 10 s. Concurrent
   * callers share one run, which continues if they cancel.
   * @throws LoaderError resolve-cancelled, still-resolving
   */
  get(
    name: string,
    serverUrl: string,
    scope: RequestScope,
  ): Promise<HelperResult>;
  /** Makes the server's cached results expire soon. */
  markRefused(serverUrl: string): void;
}

const RESULT_TTL_MS = 5 * 60_000;
const FAILURE_TTL_MS = 10_000;
const MAX_CACHE_ENTRIES = 500;
/** Limits concurrent helper processes, because any tenant can start one by naming a registry. */
const MAX_CONCURRENT_RUNS = 4;

interface CacheEntry {
  readonly result: HelperResult;
  readonly serverUrl: string;
  expiresAtMs: number;
}

/** @param run replaces the helper runner in tests */
export function createCredentialHelpers(
  env: HelperEnv,
  clock: Clock,
  run = runHelper,
): CredentialHelpers {
  const limit = pLimit(MAX_CONCURRENT_RUNS);
  const cache = new LRUCache<string, CacheEntry>({ max: MAX_CACHE_ENTRIES });
  // A run enforces its own timeout and never rejects.
  const flights = createSingleFlight<HelperResult>(
    { budgetMs: Infinity, failureTtlMs: 0 },
    clock,
  );
  return {
    async get(name, serverUrl, scope) {
      const key = JSON.stringify([name, serverUrl]);
      const cached = cache.get(key);
      if (cached !== undefined && clock.monotonicMs() < cached.expiresAtMs)
        return cached.result;
      const work = async (): Promise<HelperResult> => {
        const result = await limit(() => run(name, serverUrl, env));
        const expiresAtMs = clock.monotonicMs() + ttlMsOf(result);
        cache.set(key, { result, serverUrl, expiresAtMs });
        return result;
      };
      return await flights.share(key, work, scope);
    },
    markRefused(serverUrl) {
      const latestMs = clock.monotonicMs() + REFUSED_CREDENTIAL_TTL_MS;
      for (const entry of cache.values())
        if (entry.serverUrl === serverUrl)
          entry.expiresAtMs = Math.min(entry.expiresAtMs, latestMs);
    },
  };
}

function ttlMsOf({ kind }: HelperResult): number {
  return kind === "missing" || kind === "failed"
    ? FAILURE_TTL_MS
    : RESULT_TTL_MS;
}
