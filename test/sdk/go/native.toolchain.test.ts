import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import { missingTool } from "../../support/tools.js";
import { moduleRun } from "../../support/harness/command.js";
import { tempDir } from "../../support/harness/workspace.js";

describe.skipIf(missingTool("go"))("sdk/go/native", () => {
  it("the Go template serves natively, with the step's config as its input", async () => {
    const folder = join(root, "examples/go");

    const { code, stdout, stderr } = await moduleRun(
      [
        `--native=go -C '${folder}' run .`,
        `--xr=${join(folder, "xr.yaml")}`,
        "--config={greeting: good morning}",
      ],
      process.env,
    );

    expect(code, stderr).toBe(0);
    expect(stdout).toContain("greeting: good morning, world");
    expect(stderr).toContain("greeted");
  }, 900_000);

  it("the Go template prints the file and line of a native panic", async () => {
    const folder = tempDir();
    await cp(join(root, "examples/go"), folder, { recursive: true });
    const file = join(folder, "fn.go");
    const lines = (await readFile(file, "utf8")).split("\n");
    const body = lines.findIndex((line) => line.includes(") RunFunction(")) + 1;
    lines.splice(body, 0, 'panic("no such bucket")');
    await writeFile(file, lines.join("\n"));

    const { code, stderr } = await moduleRun(
      [`--native=go -C '${folder}' run .`],
      process.env,
    );

    expect(code).toBe(1);
    expect(stderr).toContain("panic: no such bucket");
    expect(stderr).toContain(`fn.go:${body + 1} `);
  }, 900_000);
});
