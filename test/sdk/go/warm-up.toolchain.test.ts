import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { root, textOf } from "../../support/committed-files.js";
import { goProject } from "../../support/go-project.js";
import { missingTool } from "../../support/tools.js";

describe.skipIf(missingTool("go"))("Go type warm-up", () => {
  it("builds the codecs of the types that the source names, without calling their methods or linking dead code", async () => {
    const { dir, run, start } = goProject({
      "wasmfn/warm_up_types_wasip1.go": textOf(
        "sdk/go/guest/warm_up_types_wasip1.go",
      ),
    });
    cpSync(join(root, "test/guests/go-types"), dir, { recursive: true });
    expect(await run("bash build")).toMatch(/^built /u);

    const output = await start();

    expect(output.split("\n")).toEqual(
      expect.arrayContaining([
        "main.box[int]",
        "main.local",
        "main.tree",
        "v1.Aliased",
        "v1.Bucket",
        "v1.Rule",
      ]),
    );
    expect(output).not.toMatch(/Unnamed|huge/u);
    expect(output).toMatch(/^allocations: \d$/mu);
    expect(output).toMatch(/near the limit of a snapshot:\n$/u);
    const module = readFileSync(join(dir, "out/greeter.wasm"));
    expect(module.includes("marker-dead")).toBe(false);
  });
});
