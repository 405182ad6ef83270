/**
 * Simulated time for code that uses real sockets and files. A timer fires only when no I/O is
 * pending, so the machine's speed never decides whether a response or its timeout comes first.
 */
import crypto from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { syncBuiltinESMExports } from "node:module";
import { promisify } from "node:util";

import { onTestFinished, vi } from "vitest";

import type { Clock } from "../../../src/common/ports.js";

/** No run reaches the real date, after which a sweep would take a new, empty file for a leftover. */
const START_MS = Date.UTC(2000, 0, 1);
const LOCAL_WORK = /^(?:FSReq|CloseReq|FileHandleCloseReq|Immediate)/u;
const realDelay = promisify(setTimeout);
const nextTurn = promisify(setImmediate);

/** The loader's unfinished HTTP requests, and whether a server is holding each of them. */
const requests = new Map<{ origin: string; path: string }, boolean>();

export const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => Date.now() - START_MS,
};

/** Simulates time until the test ends. */
export function simulateTime(): void {
  vi.useFakeTimers({
    toFake: [
      "Date",
      "setTimeout",
      "clearTimeout",
      "setInterval",
      "clearInterval",
    ],
  });
  // The jitter of retries.
  const { random } = Math;
  Math.random = () => 0.5;
  // Node.js does not list a running scrypt as pending work.
  const { scrypt } = crypto;
  const keys = new Map<string, Buffer>();
  crypto.scrypt = (password, salt, length, options, done) => {
    const name = `${password} ${salt.toString("hex")}`;
    if (!keys.has(name))
      keys.set(name, crypto.scryptSync(password, salt, length, options));
    setImmediate(done, null, keys.get(name));
  };
  syncBuiltinESMExports();
  const listeners = Object.entries({
    "undici:request:create": ({ request }) => requests.set(request, false),
    "undici:request:trailers": ({ request }) => requests.delete(request),
    "undici:request:error": ({ request }) => requests.delete(request),
  });
  for (const [name, listener] of listeners) subscribe(name, listener);
  onTestFinished(() => {
    for (const [name, listener] of listeners) unsubscribe(name, listener);
    Math.random = random;
    crypto.scrypt = scrypt;
    syncBuiltinESMExports();
    vi.useRealTimers();
  });
}

/** Lets time pass while a server holds a request for this URL. Returns the function that ends that. */
export function hold(url: string): () => void {
  for (const [request, isHeld] of requests) {
    if (isHeld || !`${request.origin}${request.path}`.startsWith(url)) continue;
    requests.set(request, true);
    return () => {
      if (requests.has(request)) requests.set(request, false);
    };
  }
  // The client has already aborted it.
  return () => undefined;
}

/** Waits until only a timer can cause further work. */
export async function untilIdle(): Promise<void> {
  await nextTurn();
  while (
    [...requests.values()].includes(false) ||
    process.getActiveResourcesInfo().some((name) => LOCAL_WORK.test(name))
  )
    await realDelay(1);
}

/** Fires timers in order until the work has ended. */
export async function runUntil<T>(work: Promise<T>): Promise<T> {
  let hasEnded = false;
  void Promise.allSettled([work]).then(() => (hasEnded = true));
  await untilIdle();
  while (!hasEnded) {
    vi.advanceTimersToNextTimer();
    await untilIdle();
  }
  return await work;
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export function resetClock(): void {
  vi.setSystemTime(START_MS);
}

/** Fires the timers of a period together. This is faster than `runUntil`, but only for an idle pod. */
export async function advance(ms: number): Promise<void> {
  vi.advanceTimersByTime(ms);
  await untilIdle();
}

/** Moves the clock without firing timers. */
export function skip(ms: number): void {
  vi.setSystemTime(Date.now() + ms);
}
