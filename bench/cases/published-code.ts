import type { Case } from "../bench.js";
import { coldStartUs } from "../cold-start.js";
import type { Guest } from "../guests.js";
import { formatUs, judge } from "../table.js";

const BIG_BYTES = 50_000_000;

/** First answers of new pods, whose caches are empty, when a module's machine code lies beside it. */
export function publishedCode(guest: Guest): Case {
  return {
    name: `published-code:${guest.name}`,
    async run(bench) {
      const ours = await coldStartUs(bench, guest.path, "precompiled");
      const beside = await coldStartUs(bench, guest.path, "compiled");
      return [
        {
          what: `first answer of a new pod, ${guest.name}, published code`,
          ours: formatUs(ours),
          beside: `compiled ${formatUs(beside)}`,
          ratio: `1/${Math.round(beside / ours)}`,
          target:
            guest.sizeBytes >= BIG_BYTES
              ? judge(ours / 1_000_000, {
                  kind: "at-most",
                  limit: 3,
                  unit: "s",
                })
              : "",
        },
      ];
    },
  };
}
