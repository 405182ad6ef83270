import { describe, expect, it } from "vitest";

import { wasmFlags } from "../../../../../src/admission/cedar/worker/start-worker.js";

describe("admission/cedar/worker/start-worker", () => {
  it.each([
    {
      name: "returns V8 flags for Node 20",
      version: "11.3.244.8-node.38",
      want: true,
    },
    {
      name: "returns V8 flags for Node 22",
      version: "12.4.254.21-node.56",
      want: true,
    },
    {
      name: "returns V8 flags for Node 26",
      version: "14.6.202.34-node.40",
      want: true,
    },
    // A newer V8 may have removed the flags, and would warn on stderr.
    {
      name: "returns no flags for an unknown newer V8",
      version: "15.0.1",
      want: false,
    },
  ])("$name", ({ version, want }) => {
    expect(wasmFlags(version)).toEqual(
      want
        ? ["--no-turbo-inline-js-wasm-calls", "--wasm-num-compilation-tasks=1"]
        : [],
    );
  });
});
