import { execFile } from "node:child_process";
import { cp, readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  refusal,
  startEngine,
  type TestEngine,
} from "../support/engine.js";
import { missingTool } from "../support/tools.js";
import { echo, useRigs } from "../egress/rig.js";
import { root } from "../support/committed-files.js";
import { tempDir } from "../support/harness/workspace.js";

const sources = join(root, "test/guests/toolchains");

/** Building and compiling takes half a minute on an idle machine. */
const TIMEOUT_MS = 600_000;

/** Ordinary programs, built with real toolchains. */
describe("engine/toolchains", { timeout: TIMEOUT_MS }, () => {
  const rigs = useRigs();
  let dir: string;
  let engine: TestEngine;
  beforeAll(async () => {
    dir = tempDir();
    engine = await startEngine();
  });
  afterAll(async () => {
    await engine.close();
  });

  async function build(
    language: "go" | "go-http" | "c",
    command: string,
    args: readonly string[],
  ): Promise<Buffer> {
    const cwd = join(dir, language);
    const out = join(dir, `${language}.wasm`);
    await cp(join(sources, language), cwd, { recursive: true });
    await promisify(execFile)(command, [...args, "-o", out], {
      cwd,
      env: { ...process.env, GOOS: "wasip1", GOARCH: "wasm" },
    });
    return await readFile(out);
  }

  describe.skipIf(missingTool("go"))("Go", () => {
    it("uses embedded time zone data, and gets ENOENT for a missing file", async () => {
      const module = await build("go", "go", [
        "build",
        "-buildmode=c-shared",
        "-tags=timetzdata",
      ]);

      expect(messages(await engine.call(module))).toEqual([
        "stat optional.yaml: No such file or directory; 14:00",
      ]);
    });

    it("sends an HTTP request with wasmfn.http", async () => {
      const module = await build("go-http", "go", [
        "build",
        "-buildmode=c-shared",
      ]);
      const rig = await rigs.http(echo, {});

      const response = await engine.call(module, {
        egress: rig.open(),
        request: Buffer.from("http://api.example.com/v1?a=b"),
      });

      expect(messages(response)).toEqual([
        "202 [of test] POST /v1?a=b go, wasm: from Go",
      ]);
      expect(rig.lookedUp).toEqual(["api.example.com"]);
    });

    it("refuses a command build, and names the -buildmode flag", async () => {
      const module = await build("go", "go", ["build", "-ldflags=-s -w"]);
      const compiles = engine.compiles();

      const error = await refusal(engine.load(module));

      expect(error.code).toBe("module-invalid");
      expect(error.message).toContain("go build -buildmode=c-shared");
      expect(engine.compiles()).toBe(compiles);
    });
  });

  it.skipIf(missingTool("clang"))("runs a program in C", async () => {
    const module = await build("c", "clang", [
      "--target=wasm32-wasi",
      "-Os",
      "-Wall",
      "-Werror",
      "program.c",
    ]);

    expect(messages(await engine.call(module))).toEqual([
      "No such file or directory",
    ]);
  });
});
