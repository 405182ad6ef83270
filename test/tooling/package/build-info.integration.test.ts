import { randomBytes } from "node:crypto";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { hashFiles } from "../../../scripts/lib/content.mjs";
import { committedFiles, root, textOf } from "../../support/committed-files.js";
import { guest } from "../../support/guests.js";
import { runCommand } from "../../support/harness/command.js";
import { startFunction } from "../../support/harness/server.js";
import { connect } from "../../support/harness/steps.js";
import { dirOf, tempDir } from "../../support/harness/workspace.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";

const { version } = JSON.parse(textOf("package.json")) as { version: string };
const COMMIT = "c0ffee".padEnd(40, "0");

describe("tooling/package/build-info: builds of the Dockerfile's context, which has no Git", () => {
  /** The `main.js` of each build, by the commit that it should report. */
  const programs = new Map<string, string>();
  beforeAll(async () => {
    const context = copyBuildContext();
    programs.set("unknown", await bundle(context, "plain", ""));
    programs.set(COMMIT, await bundle(context, "labelled", COMMIT));
  }, 120_000);

  async function serve(commit: string, flags: string[] = []) {
    const server = await startFunction({
      program: programs.get(commit),
      cacheDir: tempDir(),
      flags,
    });
    onTestFinished(async () => void (await server.stop()));
    return server;
  }

  it.each(["unknown", COMMIT])(
    "reports the commit %s in --version, the startup log and build_info",
    async (commit) => {
      const argv = [process.execPath, programs.get(commit), "--version"];

      const { stdout } = await runCommand(argv);
      const listening = await (await serve(commit)).logged("listening");
      const page = await fetch(`http://${listening["metricsAddress"]}/metrics`);

      expect(stdout).toBe(`${version} (commit ${commit})\n`);
      expect(listening).toMatchObject({ version, commit });
      const families = readMetricsPage(await page.text());
      expect(
        sampleOf(families, "function_wasm_build_info", { version, commit }),
      ).toBe(1);
    },
  );

  it("gives modules the same adapters at every commit", () => {
    const [one, other] = [...programs.values()].map((program) =>
      hashFiles(join(dirname(program), "init")),
    );

    expect(one).toEqual(other);
  });

  it("uses the compiled code of a peer at another commit", async () => {
    const dir = dirOf({ "hello.wasm": await guest("v1/hello") });
    const keyFile = join(tempDir(), "key");
    writeFileSync(keyFile, randomBytes(32));
    const flags = [
      `--module-dir=${dir}`,
      `--artifact-key-file=${keyFile}`,
      "--peer-address=127.0.0.1:0",
    ];
    const old = await serve("unknown", flags);
    await callHello(old.address);
    const { peerAddress } = await old.logged("listening");

    const next = await serve(COMMIT, [...flags, `--peers=${peerAddress}`]);
    await next.logged("ready");
    await callHello(next.address);
    await Promise.all([old.stop(), next.stop()]);

    expect([old.count("compiled"), next.count("compiled")]).toEqual([1, 0]);
  });
});

/** Copies the files that .dockerignore allows, and links the packages and the native build. */
function copyBuildContext(): string {
  const context = tempDir();
  const allowed = textOf(".dockerignore")
    .split("\n")
    .filter((line) => line.startsWith("!"))
    .map((line) => line.slice(1));
  for (const file of committedFiles())
    if (allowed.some((name) => `${file}/`.startsWith(`${name}/`)))
      cpSync(join(root, file), join(context, file));
  mkdirSync(join(context, "build"));
  for (const name of ["node_modules", "build/native"])
    symlinkSync(join(root, name), join(context, name));
  return context;
}

/** Returns the path of the bundle's `main.js`. */
async function bundle(context: string, name: string, commit: string) {
  const { code, stderr } = await runCommand(
    [process.execPath, "scripts/bundle.mjs", name],
    { cwd: context, env: { FUNCTION_WASM_COMMIT: commit } },
  );
  expect(code, stderr).toBe(0);
  return join(context, name, "main.js");
}

async function callHello(address: string): Promise<void> {
  const caller = connect(address);
  const { messages } = await caller.call({
    module: { type: "Path", path: "hello.wasm" },
  });
  caller.close();
  expect(messages).toEqual(["hello world"]);
}
