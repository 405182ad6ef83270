import { requestFile, type Bench } from "./bench.js";
import { ECHO_WHOLE } from "./echo-methods.js";
import {
  requireAllOk,
  type LoadPlan,
  type TargetResult,
} from "./load-client.js";
import type { RequestParts } from "./request.js";
import {
  startEcho,
  startFunction,
  withServers,
} from "../test/support/harness/server.js";

/** The number and concurrency of the calls. */
export type Pace = Pick<
  LoadPlan,
  "rounds" | "roundCalls" | "warmupCalls" | "concurrency"
>;

/**
 * Calls the echo server and the tiny module of each ABI in turn, and returns their results in that
 * order.
 */
export async function loadTinyGuests(
  bench: Bench,
  cacheName: string,
  pace: Pace,
  states: Pick<RequestParts, "observed"> = {},
): Promise<readonly TargetResult[]> {
  const v1 = await requestFile(bench, "echo", bench.guests.echo, states);
  const v2 = await requestFile(
    bench,
    "echo-component",
    bench.guests.echoComponent,
    states,
  );
  const cacheDir = `${bench.workDir}/${cacheName}`;
  const starting = [
    startEcho(),
    startFunction({ moduleDir: bench.moduleDir, cacheDir }),
  ];
  const results = await withServers(starting, ([echo, runtime]) => {
    const guest = { address: runtime?.address ?? "", method: "v1" } as const;
    return bench.client.load({
      targets: [
        {
          name: "echo",
          address: echo?.address ?? "",
          method: ECHO_WHOLE,
          requestFile: v1,
        },
        { name: "tiny-v1", ...guest, requestFile: v1 },
        { name: "tiny-v2", ...guest, requestFile: v2 },
      ],
      ...pace,
      deadlineMs: 10_000,
      maxDurationMs: 120_000,
    });
  });
  return requireAllOk(results);
}
