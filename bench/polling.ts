/** The calls that Crossplane makes to a small platform: polling, and bursts. */
import { setTimeout as delay } from "node:timers/promises";

import { requireWork, type Side } from "./cpu-per-call.js";
import { ascending, percentile } from "./percentile.js";
import { anonymousMb, cpuWithChildrenUs } from "./process-usage.js";
import { realisticStates } from "./realistic-state.js";
import { runFunctionRequest } from "./request.js";

export const RESOURCES = 5;
/** 210 XRs, each polled once a minute. */
const POLL_INTERVAL_MS = 60_000 / 210;
const BURST_CALLS = 10;
const STATES = realisticStates(RESOURCES);

/** A platform's functions, in one process or in one each. */
export type Platform = readonly Side[];

export interface PollingCost {
  /** The median of the samples after each call. */
  readonly anonymousMb: number;
  /** Includes the CPU between calls. */
  readonly cpuPerCallUs: number;
}

/** @throws Error unless the function does its work */
export async function call({ client, step }: Side): Promise<void> {
  const request = runFunctionRequest({ ...step, ...STATES });
  requireWork(await client.call(request), RESOURCES);
}

/** Makes ten concurrent calls to every function. */
export async function burst(platform: Platform): Promise<void> {
  await Promise.all(
    platform.flatMap((side) =>
      Array.from({ length: BURST_CALLS }, () => call(side)),
    ),
  );
}

/** Calls the functions in rotation. */
export async function poll(
  platform: Platform,
  durationMs: number,
): Promise<PollingCost> {
  const pids = [...new Set(platform.map(({ pid }) => pid))];
  const total = (read: (pid: number) => number): number =>
    pids.reduce((sum, pid) => sum + read(pid), 0);
  const beforeUs = total(cpuWithChildrenUs);
  const samplesMb: number[] = [];
  const endsAtMs = performance.now() + durationMs;
  while (performance.now() < endsAtMs) {
    for (const side of platform) {
      const next = delay(POLL_INTERVAL_MS);
      await call(side);
      samplesMb.push(total(anonymousMb));
      await next;
    }
  }
  return {
    anonymousMb: percentile(ascending(samplesMb), 50),
    cpuPerCallUs: (total(cpuWithChildrenUs) - beforeUs) / samplesMb.length,
  };
}
