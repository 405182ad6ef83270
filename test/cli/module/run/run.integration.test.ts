import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import { echoWithoutMeta } from "../../../support/canned-module.js";
import { guest } from "../../../support/guests.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { runInProcess } from "../../../support/harness/in-process.js";
import { runCli, startCli } from "../../../support/harness/command.js";

describe("cli/module/run", () => {
  let dir = "";
  const at = (name: string) => join(dir, name);

  beforeAll(async () => {
    dir = tempDir();
    for (const name of ["hello", "log", "abort", "echo", "requirements"])
      writeFileSync(at(`${name}.wasm`), await guest(`v1/${name}`));
    writeFileSync(
      at("xr.yaml"),
      "apiVersion: example.org/v1\nkind: XApp\nmetadata: {name: app}\nspec: {region: eu}\n",
    );
  });

  const options = (env = {}) => ({
    env: { XDG_CACHE_HOME: at("cache"), ...env },
  });
  const run = (...args: string[]) =>
    runInProcess(["module", "run", ...args], options());

  it("prints the module's results, and caches its compiled code", async () => {
    const first = await run(at("hello.wasm"), "--xr", at("xr.yaml"));

    expect(first).toMatchObject({ code: 0, stderr: "" });
    const [result] = parseAllDocuments(first.stdout);
    expect(result?.toJS()).toMatchObject({
      kind: "Result",
      severity: "SEVERITY_NORMAL",
      message: "hello world",
    });
    const cacheFiles = () => readdirSync(at("cache"), { recursive: true });
    const before = cacheFiles();
    expect(before.some((name) => String(name).includes("sha256-"))).toBe(true);
    expect(await run(at("hello.wasm"))).toMatchObject({ code: 0 });
    expect(cacheFiles()).toEqual(before);
  });

  it("leaves no temporary files when there is no cache directory", async () => {
    const TMPDIR = at("tmp");
    mkdirSync(TMPDIR);
    const { code } = await runCli(["module", "run", at("hello.wasm")], {
      env: { TMPDIR },
    });

    expect({ code, left: readdirSync(TMPDIR) }).toEqual({ code: 0, left: [] });
  });

  it("exits with 1 and prints the trap when the module crashes", async () => {
    const { code, stderr } = await runCli(
      ["module", "run", at("abort.wasm")],
      options(),
    );

    expect(code).toBe(1);
    expect(stderr).toMatch(/^module run: .*abort/mu);
  });

  it("prints one JSON object, including the log, with --output json", async () => {
    const { code, stdout, stderr } = await run(
      at("log.wasm"),
      "--output",
      "json",
    );

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    const report = JSON.parse(stdout) as { log: unknown[]; fatal: unknown };
    expect(report.fatal).toBeNull();
    expect(report.log.length).toBeGreaterThan(0);
  });

  it("builds the request from --xr, --observed and --config", async () => {
    writeFileSync(
      at("observed.yaml"),
      "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  annotations: {crossplane.io/composition-resource-name: db}\n",
    );
    writeFileSync(at("echo-state.wasm"), await echoWithoutMeta());
    const { stdout } = await run(
      at("echo-state.wasm"),
      "--output",
      "json",
      "--xr",
      at("xr.yaml"),
      "--observed",
      at("observed.yaml"),
      "--config",
      "{a: 1}",
    );

    // The module echoes the request, so `observed` is read as `desired` and `input` as `context`.
    expect(JSON.parse(stdout)).toMatchObject({
      composite: { kind: "XApp", spec: { region: "eu" } },
      resources: { db: { kind: "ConfigMap" } },
      context: { config: { a: 1 } },
    });
  });

  it("accepts a recorded request, and a manifest in a parent directory", async () => {
    writeFileSync(
      at("request.json"),
      '{"observed": {"composite": {"resource": {"kind": "XRecorded"}}}, "input": {"config": {"a": 2}}}',
    );
    mkdirSync(at("out"), { recursive: true });
    writeFileSync(at("out/echo.wasm"), await guest("v1/echo"));
    writeFileSync(at("manifest.yaml"), "name: echo\nabi: 1\n");
    const { stdout } = await run(
      at("out/echo.wasm"),
      "--output",
      "json",
      "--request",
      at("request.json"),
      "--manifest",
      at("manifest.yaml"),
    );

    expect(JSON.parse(stdout)).toMatchObject({
      composite: { kind: "XRecorded" },
      context: {
        config: { a: 2 },
        module: { path: "out/echo.wasm", manifestPath: "manifest.yaml" },
      },
    });
  });

  it("resolves required resources, and prints the requirements", async () => {
    writeFileSync(
      at("required.yaml"),
      "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n",
    );
    const { code, stdout } = await run(
      at("requirements.wasm"),
      "--required-resources",
      at("required.yaml"),
    );

    expect(code).toBe(0);
    expect(stdout).toMatch(/^kind: Requirements$/mu);
  });

  it("runs a Composition's steps in-process for render", async () => {
    writeFileSync(
      at("composition.yaml"),
      `apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: {name: apps}
spec:
  compositeTypeRef: {apiVersion: example.org/v1, kind: XApp}
  pipeline:
    - step: hello
      functionRef: {name: anything}
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: {type: Path, path: hello.wasm}
`,
    );
    const { code, stdout } = await runCli(
      [
        "render",
        at("xr.yaml"),
        at("composition.yaml"),
        "--module-dir",
        dir,
        "--include-function-results",
      ],
      options(),
    );

    expect({ code, stdout }).toEqual({
      code: 0,
      stdout: expect.stringContaining("hello world") as string,
    });
  });

  it.each(["module run", "render"])(
    "%s prints debug logs only with --debug",
    async (command) => {
      writeFileSync(
        at("log.yaml"),
        `apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: {name: log}
spec:
  compositeTypeRef: {apiVersion: example.org/v1, kind: XApp}
  mode: Pipeline
  pipeline:
    - step: log
      functionRef: {name: function-wasm}
      input: {apiVersion: wasm.fn.crossplane.io/v1, kind: Input, module: {type: Path, path: log.wasm}}`,
      );
      const args =
        command === "render"
          ? ["render", at("xr.yaml"), at("log.yaml"), "--module-dir", dir]
          : ["module", "run", at("log.wasm")];

      const plain = await runInProcess(args, options({ DEBUG: "true" }));
      const debug = await runInProcess([...args, "--debug"], options());

      expect(plain.stderr).toContain("info: rendered");
      expect(plain.stderr).not.toContain("details");
      expect(debug.stderr).toContain("debug: details");
    },
  );

  it("runs again when the module changes", async () => {
    writeFileSync(at("watched.wasm"), await guest("v1/log"));
    const { child, output, ended } = startCli(
      ["module", "run", at("watched.wasm"), "--watch"],
      options(),
    );
    try {
      await expect.poll(() => output.stderr).not.toBe("");
      writeFileSync(at("watched.wasm"), await guest("v1/hello"));
      await expect.poll(() => output.stdout).toContain("hello world");
    } finally {
      child.kill("SIGTERM");
      await ended;
    }
  });

  it.each([
    {
      name: "the module file is missing",
      args: ["gone.wasm"],
      want: "gone.wasm",
    },
    {
      name: "the --xr file is missing",
      args: ["hello.wasm", "--xr", "gone.yaml"],
      want: "--xr",
    },
    {
      name: "--config is not an object",
      args: ["hello.wasm", "--config", "[1]"],
      want: "[1]",
    },
    {
      name: "--config is malformed",
      args: ["hello.wasm", "--config", "{a: 1"],
      want: "--config",
    },
  ])("names the invalid argument when $name", async ({ args, want }) => {
    const [file = "", ...flags] = args;
    const { code, stdout, stderr } = await run(at(file), ...flags);

    expect({ stdout, isFailure: code !== 0 }).toEqual({
      stdout: "",
      isFailure: true,
    });
    expect(stderr).toContain(want);
  });

  it("prints the run's time and memory beside its limits", async () => {
    const args = ["module", "run", at("hello.wasm"), "--module-timeout=9s"];
    const { ended, output } = startCli(args, options());
    await ended;

    expect(output.stderr).toMatch(
      /used: time [\d.]+ ms of 9000 ms, memory 0\.[1-9] MiB of 512 MiB/u,
    );
  });
});
