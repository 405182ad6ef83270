import { describe, expect, it } from "vitest";

import { wasmFlags } from "../../../../../src/admission/cedar/worker/start-worker.js";

describe("admission/cedar/worker/start-worker", () => {
  it.each([
    { name: "Node 20", version: "11.3.244.8-node.38", want: true },
    { name: "Node 22", version: "12.4.254.21-node.56", want: true },
    { name: "Node 26", version: "14.6.202.34-node.40", want: true },
    // A newer V8 may have removed the flags, and would warn on stderr.
    { name: "an unknown newer V8", version: "15.0.1", want: false },
  ])(
    "returns V8 flags only for known versions ($name: $want)",
    ({ version, want }) => {
      expect(wasmFlags(version)).toEqual(
        want
          ? [
              "--no-turbo-inline-js-wasm-calls",
              "--wasm-num-compilation-tasks=1",
            ]
          : [],
      );
    },
  );
});
