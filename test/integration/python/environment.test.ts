import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { WORKLOADS } from "../../../src/runtime/profiles.js";
import { root } from "../../repo/committed-files.js";
import {
  createLogCollector,
  HOUR_MS,
  MiB,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";
import {
  missingPythonTools,
  skipBytecodePass,
} from "../../support/python-project.js";
import { shell } from "../../support/shell.js";

const COMMAND = `node "${root}/dist/main.js"`;
const FILES = {
  "shared/pyproject.toml": ["[project]", 'name = "shared"', 'version = "1"'],
  "shared/shared.py": ["import os", 'ZONE = os.getenv("ZONE")'],
  "fn/requirements.txt": [
    "crossplane-function-sdk-python",
    "click",
    "httpx",
    "pydantic-settings",
    "../shared",
  ],
  "fn/function/fn.py": [
    "import os",
    "import httpx, pydantic_settings, shared",
    "from crossplane.function import response",
    'TEAM = os.environ.get("TEAM")',
    'IS_VERBOSE = "VERBOSE" in os.environ',
    'HOME = os.path.expandvars("$DATA_DIR")',
    'os.environ.setdefault("TIER", "free")',
    "client = httpx.Client()",
    'class Settings(pydantic_settings.BaseSettings, env_prefix="app_"):',
    '    region: str = "us"',
    "class FunctionRunner:",
    "    def __init__(self):",
    "        self.settings = Settings()",
    "        self.all = dict(os.environ)",
    "    async def RunFunction(self, req, _):",
    '        if req.input.fields: raise KeyError("no such bucket")',
    "        rsp = response.to(req)",
    `        response.normal(rsp, f'{os.getenv("LATE")} {os.getenv("TIER")} {TEAM}')`,
    "        return rsp",
  ],
  "fn/function/config.py": [
    "import os",
    "def owner():",
    '    return os.environ["OWNER"] if "OWNER" in os.environ else os.getenv("LATE")',
    "def unused():",
    '    return os.getenv("UNUSED")',
  ],
  "fn/function/main.py": [
    "import click",
    "from crossplane.function import runtime",
    "from function import config, fn",
    "@click.command()",
    '@click.option("--address")',
    '@click.option("--insecure", is_flag=True)',
    '@click.option("--certs", envvar="TLS_SERVER_CERTS_DIR")',
    '@click.option("--workspace", envvar="WORKSPACE")',
    "def cli(address, insecure, certs, workspace):",
    "    config.owner()",
    "    runtime.serve(fn.FunctionRunner(), address, creds=None, insecure=insecure)",
    "cli()",
  ],
};

describe.skipIf(missingPythonTools())("integration/python/environment", () => {
  let dir: string;
  let project: string;
  let buildOutput: string;
  let wasm: Buffer;
  let engine: TestEngine;
  let module: ModuleLease;

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), "python-environment-"));
    project = join(dir, "fn");
    for (const [file, lines] of Object.entries(FILES)) {
      await mkdir(dirname(join(dir, file)), { recursive: true });
      await writeFile(join(dir, file), lines.join("\n"));
    }
    await shell(`${COMMAND} module init . --lang python`, project);
    await skipBytecodePass(project, ".venv-module");
    const built = await shell("./build", project, { TEAM: "hunter2" });
    expect(built.code, built.output).toBe(0);
    buildOutput = built.output;
    wasm = await readFile(join(project, "out/fn.wasm"));
    engine = await startEngine({
      ...WORKLOADS.fewRuns,
      timeoutLimitMs: HOUR_MS,
    });
    module = await engine.load(wasm);
  }, 900_000);
  afterAll(async () => {
    await engine?.close();
    await rm(dir, { recursive: true, force: true });
  });

  async function runWith(...names: string[]) {
    const { lines, logger } = createLogCollector();
    const response = await engine.run(module, {
      request: new Uint8Array(),
      memoryBytes: 128 * MiB,
      timeoutMs: HOUR_MS,
      env: names.map((name) => ({ name, value: "set" })),
      logger,
    });
    const { results } = fromBinary(RunFunctionResponseSchema, response);
    return { message: results[0]?.message, log: JSON.stringify(lines) };
  }

  it("warns about each variable that the project reads at startup, and not about those of libraries", () => {
    expect(buildOutput.match(/^warning: .*/gmu)).toEqual(
      [
        "shared.py:2: top-level code reads ZONE ",
        "function/fn.py:4: top-level code reads TEAM ",
        "function/fn.py:5: top-level code reads VERBOSE ",
        "function/fn.py:6: top-level code reads DATA_DIR ",
        "function/fn.py:13: top-level code reads APP_REGION ",
        "function/fn.py:14: top-level code reads all environment variables ",
        "function/config.py:3: the gRPC server reads OWNER ",
        "function/main.py:8: the gRPC server reads WORKSPACE ",
      ].map((text) => expect.stringContaining(`warning: ${text}`)),
    );
  });

  it("does not freeze the builder's environment", async () => {
    const { message, log } = await runWith();

    expect(wasm.includes("hunter2")).toBe(false);
    expect(message).toBe("None free None");
    expect(log).not.toContain("top-level code");
  });

  it("gives RunFunction the run's variables, which replace top-level defaults", async () => {
    const { message, log } = await runWith("LATE", "TIER");

    expect(message).toBe("set set None");
    expect(log).toContain("read all environment variables at build time");
  });

  it.each([
    ["TEAM", "function/fn.py:4"],
    ["ZONE", "shared.py:2"],
    ["app_Region", "function/fn.py:13"],
  ])("fails a run that sets %s", async (name, location) => {
    await expect(runWith(name)).rejects.toThrow(
      `top-level code read ${name} at build time, when it was not set (${location})`,
    );
  });

  it("only logs a warning for a variable that a library read for itself", async () => {
    const { log } = await runWith("PYDANTIC_DISABLE_PLUGINS");

    expect(log).toContain("top-level code read PYDANTIC_DISABLE_PLUGINS");
  });

  it("prints the file and line of an exception in the unedited native server", async () => {
    const { output } = await shell(
      `${COMMAND} module run --native '.venv-module/bin/python -m function.main' --config '{a: b}'`,
      project,
    );

    expect(output).toMatch(/function\/fn\.py", line 16, in RunFunction/u);
  });
});
