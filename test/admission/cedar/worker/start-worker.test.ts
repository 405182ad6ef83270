import { spawnSync } from "node:child_process";

import { describe, expect, it } from "vitest";

import { wasmFlags } from "../../../../src/admission/cedar/worker/start-worker.js";

describe("admission/cedar/worker/start-worker", () => {
  it("sets flags that this Node.js accepts", () => {
    const flags = wasmFlags("14.6.202.34-node.40", []);

    expect(flags).toEqual(["--wasm-num-compilation-tasks=1"]);
    expect(spawnSync(process.execPath, [...flags, "--eval=0"]).status).toBe(0);
  });

  it("does not override a flag on Node's command line", () => {
    const given = ["--wasm-num-compilation-tasks=4"];

    expect(wasmFlags("14.6.202.34-node.40", given)).toEqual([]);
  });

  it("sets no flags for a newer V8, which may warn about them on stderr", () => {
    expect(wasmFlags("15.0.1", [])).toEqual([]);
  });
});
