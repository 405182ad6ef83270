import { spawnSync } from "node:child_process";

import { describe, expect, it } from "vitest";

import { wasmFlags } from "../../../../src/admission/cedar/worker/start-worker.js";

describe("admission/cedar/worker/start-worker", () => {
  it("sets flags that this Node.js accepts", () => {
    const flags = wasmFlags("14.6.202.34-node.40", []);

    expect(flags.join()).toContain("--wasm-tiering-budget");
    expect(spawnSync(process.execPath, [...flags, "--eval=0"]).status).toBe(0);
  });

  it("does not override a flag on Node's command line", () => {
    const flags = wasmFlags("11.3.244.8-node.38", ["--wasm-tiering-budget=1"]);

    expect(flags).toHaveLength(2);
    expect(flags.join()).not.toContain("--wasm-tiering-budget");
  });

  it("sets no flags for a newer V8, which may warn about them on stderr", () => {
    expect(wasmFlags("15.0.1", [])).toEqual([]);
  });
});
