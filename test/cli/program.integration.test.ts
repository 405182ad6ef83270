import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

import { describe, expect, it } from "vitest";

const PROGRAM = fileURLToPath(new URL("../../dist/main.js", import.meta.url));

/** Runs the built program. */
function run(...argv: string[]) {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [PROGRAM, ...argv],
    { encoding: "utf8", env: { PATH: process.env["PATH"] } },
  );
  return { code: status, stdout, stderr };
}

describe("integration/command-line", () => {
  it("suggests the closest command for a typo", () => {
    expect(run("validat", "f.yaml", "--xr", "x.yaml")).toEqual({
      code: 2,
      stdout: "",
      stderr: "error: unknown command 'validat'\n(Did you mean validate?)\n",
    });
  });

  it("refuses a positional argument to serve", () => {
    expect(run("serve", "extra")).toEqual({
      code: 2,
      stdout: "",
      stderr:
        "error: too many arguments for 'serve'. Expected 0 arguments but got 1.\n",
    });
  });

  it("names serve as the default command in --help", () => {
    const { code, stdout, stderr } = run("--help");

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout.replace(/\s+/gu, " ")).toContain(
      "serve [options] serve composition functions over gRPC; the default, when no command is given",
    );
  });
});
