import { LRUCache } from "lru-cache";

import type { Clock } from "../common/ports.js";

/** Tracks what has been logged. Callers do the logging, so that messages stay searchable literals. */
export interface LogOnce {
  /** True for a new key, a changed `state`, or when the repeat interval has passed. */
  shouldLog(key?: string, state?: string): boolean;
  /** Makes the next occurrence of the key log again, for example after a recovery. */
  forget(key?: string): void;
}

/**
 * Limits the memory for tracked keys. Tenants control some keys, so both their number and their
 * length count against this limit.
 */
const MAX_CHARS = 1024 * 1024;
const ENTRY_OVERHEAD_CHARS = 128;
const REMINDER_INTERVAL_MS = 600_000;

/** Logs a persisting condition at most once every 10 minutes. */
export function createLogReminder(clock: Clock): LogOnce {
  return createLogOnce({
    afterMs: REMINDER_INTERVAL_MS,
    nowMs: () => clock.monotonicMs(),
  });
}

/**
 * When the limit is reached, the least recently seen keys are evicted and log again.
 * @param repeat logs a persisting condition again after an interval; by default it is never repeated
 */
export function createLogOnce(repeat?: {
  readonly afterMs: number;
  readonly nowMs: () => number;
}): LogOnce {
  const logged = new LRUCache<string, { state: string; atMs: number }>({
    maxSize: MAX_CHARS,
  });
  return {
    shouldLog(key = "", state = "") {
      const atMs = repeat?.nowMs() ?? 0;
      const last = logged.get(key);
      const afterMs = repeat?.afterMs ?? Infinity;
      if (last?.state === state && atMs - last.atMs < afterMs) return false;
      const size = key.length + state.length + ENTRY_OVERHEAD_CHARS;
      logged.set(key, { state, atMs }, { size });
      return true;
    },
    forget: (key = "") => void logged.delete(key),
  };
}
