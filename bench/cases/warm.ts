import type { Bench, Case } from "../bench.js";
import { percentile } from "../percentile.js";
import { smallState, treeState } from "../request.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";
import { loadTinyGuests } from "../tiny-guests.js";

/** Sequential calls to a tiny module of each ABI, alternating with calls to the echo server. */
export const warm: Case = {
  name: "warm",
  run: async (bench) => [
    ...(await measure(bench, "500 B", smallState())),
    ...(await measure(bench, "10 KB", treeState(9_000))),
  ],
};

async function measure(
  bench: Bench,
  size: string,
  observed: Uint8Array,
): Promise<Row[]> {
  const pace = {
    rounds: bench.quick ? 500 : 5000,
    roundCalls: 1,
    warmupCalls: 500,
    concurrency: 1,
  };
  const [echo, ...guests] = await loadTinyGuests(bench, "warm", pace, {
    observed,
  });
  return guests.flatMap(({ name, samplesUs }) =>
    [50, 99].map((percent): Row => {
      const oursUs = percentile(samplesUs, percent);
      const echoUs = percentile(echo?.samplesUs ?? [], percent);
      const hasTarget = name === "tiny-v1" && percent === 50;
      return {
        measurement: `warm ${name}, ${size}, sequential, p${percent}`,
        result: formatUs(oursUs),
        baseline: `echo ${formatUs(echoUs)}`,
        comparison: formatRatio(oursUs / echoUs),
        target: hasTarget
          ? checkTarget(oursUs / echoUs, {
              kind: "at-most",
              limit: 1.5,
              unit: "× echo",
            })
          : "",
      };
    }),
  );
}
