import { WORKLOADS } from "../../src/runtime/profiles.js";
import { findUserCache } from "../../src/runtime/user-cache.js";
import { HOUR_MS, startEngine, type TestEngine } from "../support/engine.js";
import { SHARED_CACHE } from "../support/shared-cache.js";

/** Starts the engine of `module run` on the shared cache, so that a run compiles each interpreter once. */
export async function startSharedEngine(): Promise<TestEngine> {
  return await startEngine({
    ...WORKLOADS.fewRuns,
    ...(await findUserCache(SHARED_CACHE)),
    timeoutLimitMs: HOUR_MS,
  });
}
