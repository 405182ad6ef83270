import { spawnSync } from "node:child_process";

import { describe, expect, it } from "vitest";

import { root } from "../support/committed-files.js";
import { runCli } from "../support/harness/command.js";

/** Runs the built program. */
const run = (...argv: string[]) => runCli(argv);

describe("cli/program", () => {
  it("names the Node that it needs", () => {
    const older =
      'data:text/javascript,Object.defineProperty(process.versions, "node", { value: "24.1.0" })';

    expect(
      spawnSync(process.execPath, ["--import", older, "dist/main.js", "-h"], {
        cwd: root,
        encoding: "utf8",
      }),
    ).toMatchObject({
      status: 2,
      stderr:
        "function-wasm: Node is too old: expected 26 or newer, found 24.1.0\n",
    });
  });

  it("suggests the closest command for a typo", async () => {
    expect(await run("validat", "f.yaml", "--xr", "x.yaml")).toEqual({
      code: 2,
      stdout: "",
      stderr: "error: unknown command 'validat'\n(Did you mean validate?)\n",
    });
  });

  it.each([
    { word: "build", want: "module build" },
    { word: "sign", want: "manifest sign" },
  ])("suggests $want for $word", async ({ word, want }) => {
    expect(await run(word, ".")).toEqual({
      code: 2,
      stdout: "",
      stderr: `error: unknown command '${word}'\n(Did you mean ${want}?)\n`,
    });
  });

  it("points to --help only if it has no arguments", async () => {
    const [bare, serve] = [await run(), await run("serve")];

    expect(bare).toEqual({
      code: 2,
      stdout: "",
      stderr: `${serve.stderr.trimEnd()}; see "function-wasm --help"\n`,
    });
  });

  it("refuses a positional argument to serve", async () => {
    expect(await run("serve", "extra")).toEqual({
      code: 2,
      stdout: "",
      stderr:
        "error: too many arguments for 'serve'. Expected 0 arguments but got 1.\n",
    });
  });

  it("names serve as the default command in --help", async () => {
    const { code, stdout, stderr } = await run("--help");

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout.replace(/\s+/gu, " ")).toContain(
      "serve [options] serve composition functions over gRPC; the default, when no command is given",
    );
  });
});
