import type { Case } from "../bench.js";
import { formatRatio, checkTarget, type Row } from "../table.js";
import { loadTinyGuests } from "../tiny-guests.js";

/** 64 concurrent calls on one connection, in rounds that alternate with the echo server. */
export const throughput: Case = {
  name: "throughput",
  async run(bench) {
    const [echo, ...guests] = await loadTinyGuests(bench, "throughput", {
      rounds: bench.quick ? 2 : 8,
      roundCalls: bench.quick ? 2000 : 5000,
      warmupCalls: 2000,
      concurrency: 64,
    });
    const echoRate = echo?.requestsPerSecond ?? NaN;
    return guests.map(({ name, requestsPerSecond }): Row => {
      const ratio = requestsPerSecond / echoRate;
      return {
        measurement: `throughput ${name}, 64 concurrent`,
        result: `${requestsPerSecond.toFixed(0)} /s`,
        baseline: `echo ${echoRate.toFixed(0)} /s`,
        comparison: formatRatio(ratio),
        target:
          name === "tiny-v1"
            ? checkTarget(ratio, {
                kind: "at-least",
                limit: 0.6,
                unit: "× echo",
              })
            : "",
      };
    });
  },
};
