/** The load of modules that loop until their timeout. */
import { type Bench, TINY_TIMEOUT_MS } from "./bench.js";
import { fatalIn } from "./response.js";

export const LOOPING_CALLS = 4;

/**
 * Keeps {@link LOOPING_CALLS} calls in flight, and returns their latencies in microseconds.
 * @param requestFile a request for `guests/spin.wat`, which can only fail by its timeout
 */
export async function loopFor(
  { client }: Bench,
  address: string,
  requestFile: string,
  durationMs: number,
): Promise<readonly number[]> {
  const [result] = await client.load({
    targets: [{ name: "spin", address, method: "v1", requestFile }],
    rounds: 1,
    roundCalls: 100_000,
    warmupCalls: 0,
    concurrency: LOOPING_CALLS,
    deadlineMs: 10_000,
    maxDurationMs: durationMs,
  });
  const latenciesUs = result?.samplesUs ?? [];
  // A refused call fails too, but at once.
  if (!latenciesUs.every((us) => us >= TINY_TIMEOUT_MS * 1000) || !result)
    throw new Error(
      `spin: expected calls that run until their timeout, got ${fatalIn(result?.firstResponse ?? new Uint8Array())}`,
    );
  return latenciesUs;
}
