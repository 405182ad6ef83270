/** Measures how long one call blocks the main thread of a server. */
import { setTimeout as sleep } from "node:timers/promises";

import { mainThreadCpuUs } from "../process-usage.js";
import type { SweepServer } from "./server.js";

export interface Measurement {
  /** The most CPU time that the main thread used between two answered HTTP/2 pings. */
  readonly blockMs: number;
  /** The start of the response, or the gRPC error. */
  readonly text: string;
  /** Why the server is no longer running, such as an abort. */
  readonly ending: string | null;
}

/** The longest block that passes. */
export const MAX_BLOCK_MS = 2_000;
/** A server is killed once it has been blocked for this long. */
const HANG_MS = 10_000;
const PING_INTERVAL_MS = 2;

/** Pings the server until the call has ended, and once more for the work that follows a response. */
export async function measureCall(
  server: SweepServer,
  request: Buffer,
  deadlineMs: number,
): Promise<Measurement> {
  const cpuMs = () => mainThreadCpuUs(server.pid) / 1000;
  const progress = { hasEnded: false };
  const call = server.call(request, { deadlineMs });
  void call.then(() => (progress.hasEnded = true));
  let blockMs = 0;
  try {
    let pongAtMs = cpuMs();
    for (let isLast = false; !isLast;) {
      await Promise.race([sleep(PING_INTERVAL_MS), call]);
      isLast = progress.hasEnded;
      if (isLast) await sleep(1);
      const pong = server.ping().then(() => true);
      while (!(await Promise.race([pong, sleep(100, false)])))
        if (cpuMs() - pongAtMs > HANG_MS) {
          await server.stop();
          return { blockMs: HANG_MS, text: await call, ending: "hang" };
        }
      const nowMs = cpuMs();
      blockMs = Math.max(blockMs, nowMs - pongAtMs);
      pongAtMs = nowMs;
    }
    return { blockMs, text: await call, ending: null };
  } catch {
    const ending = await server.causeOfEnd();
    return { blockMs, text: await call, ending };
  }
}

/** An input that is refused early, or a tenant that is throttled, would hide the code under test. */
export function requireResponse(
  name: string,
  expected: RegExp,
  text: string,
): void {
  if (!expected.test(text))
    throw new Error(
      `${name}: expected ${String(expected)}, got ${JSON.stringify(text)}`,
    );
}
