import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";

const TIMEOUT_MS = 30_000;
const POLL_MS = 5;

/** Logged when a handler starts. */
const STARTED = /"msg":"authorizing request"/gu;
/** Logged in Apache's format when a handler ends. */
const ENDED =
  /^\S+ \S+ \S+ \[[^\]]+\] "(?<method>[A-Z]+) (?<path>\S+) HTTP\/[\d.]+" (?<status>\d{3}) /gmu;

/** A completed request. */
export interface LoggedRequest {
  readonly method: string;
  /** Includes the query string. */
  readonly path: string;
  readonly status: number;
}

/** Reads docker-registry's log from the offset `start`. */
export function readLog(logFile: string, start = 0): string {
  return readFileSync(logFile, "utf8").slice(start);
}

/** The requests in a log, in order of completion. */
export function requestsIn(log: string): readonly LoggedRequest[] {
  return Array.from(log.matchAll(ENDED), ({ groups = {} }) => {
    const { method = "", path = "", status } = groups;
    return { method, path, status: Number(status) };
  });
}

/**
 * Waits until every started request is logged as complete. A client can receive its response before
 * the registry writes the log line.
 * @throws Error when a request is still in flight after 30 seconds
 */
export async function waitForRequests(readNow: () => string): Promise<void> {
  const deadlineAtMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    const log = readNow();
    const started = log.match(STARTED)?.length ?? 0;
    if (requestsIn(log).length >= started) return;
    if (performance.now() > deadlineAtMs) {
      throw new Error(`docker-registry still has requests in flight: ${log}`);
    }
    await delay(POLL_MS);
  }
}
