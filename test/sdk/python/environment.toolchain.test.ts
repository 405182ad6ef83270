import {
  appendFile,
  mkdir,
  readFile,
  symlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { Denial } from "../../../src/common/denials.js";
import type { ModuleLease } from "../../../src/engine/index.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { HOUR_MS, MiB, type TestEngine } from "../../support/engine.js";
import {
  missingPythonTools,
  skipBytecodePass,
} from "../../support/python-project.js";
import { CLI, shell } from "../../support/harness/command.js";
import { tempDir } from "../../support/harness/workspace.js";
import { startSharedEngine } from "../engine.js";

const FILES = {
  "shared/pyproject.toml": [
    "[project]",
    'name = "shared"',
    'version = "1"',
    "[tool.setuptools.package-data]",
    'shared = [".env", "*.json"]',
  ],
  "shared/.gitignore": ["token.json"],
  "shared/shared/.env": ["OF_PACKAGE=hunter2"],
  "shared/shared/token.json": ['"hunter2"'],
  "shared/shared/__init__.py": [
    "import os, dotenv",
    'ZONE = os.getenv("ZONE")',
    'dotenv.load_dotenv(f"{__path__[0]}/.env")',
  ],
  "fn/.env": ["ACCOUNT=hunter2"],
  "fn/.gitignore": ["local_settings.py"],
  "fn/.dockerignore": ["**/*.local.yaml"],
  "fn/function/local_settings.py": ['TOKEN = "hunter2"'],
  "fn/function/values.local.yaml": ["token: hunter2"],
  "fn/function/__init__.py": [
    "import contextlib, dotenv, os, pathlib, random, secrets",
    "KEY = secrets.token_hex(8)",
    'PIN = random.choices("0123456789", k=4)',
    'SIZE = os.environ.setdefault("SIZE", "small")',
    'os.environ["MODE"] = "strict"',
    "dotenv.load_dotenv()",
    'dotenv.load_dotenv(pathlib.Path(__file__).parents[1] / ".env")',
    "with contextlib.suppress(ImportError):",
    "    from .local_settings import TOKEN",
    'CERTS = os.environ["TLS_SERVER_CERTS_DIR"]',
    'os.environ.setdefault("HOME", "/tmp")',
  ],
  "fn/requirements.txt": [
    "crossplane-function-sdk-python",
    "click",
    "httpx",
    "pydantic-settings",
    "python-dotenv",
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
    "    def __init__(self, workspace=None):",
    "        self.settings = Settings()",
    "        self.all = dict(os.environ)",
    "    async def RunFunction(self, req, _):",
    '        if req.input.fields: raise KeyError("no such bucket")',
    "        rsp = response.to(req)",
    `        response.normal(rsp, f'{os.getenv("LATE")} {os.getenv("TIER")} {TEAM} {os.getenv("MODE")} {os.getenv("HOME")}')`,
    "        return rsp",
  ],
  "fn/function/config.py": [
    "import os",
    "def owner():",
    '    return os.environ["OWNER"] if "OWNER" in os.environ else os.getenv("LATE")',
    "def unused():",
    '    return os.getenv("UNUSED")',
  ],
  // The server passes a flag to the constructor, so the project needs this file.
  "fn/module.py": [
    "from function.fn import FunctionRunner",
    "runner = FunctionRunner()",
  ],
  "fn/function/main.py": [
    "import click",
    "from crossplane.function import cli as sdkcli",
    "from function import config, fn",
    "@click.command()",
    "@sdkcli.standard_options",
    '@click.option("--level", envvar="LOG_LEVEL")',
    '@click.option("--workspace", envvar="WORKSPACE")',
    "def cli(level, workspace, **options):",
    "    config.owner()",
    "    sdkcli.run(fn.FunctionRunner(workspace=workspace), **options)",
    "cli()",
  ],
};
const STARTUP = [
  "import asyncio, httpx, os, threading",
  "from contextlib import suppress",
  "from kubernetes import config",
  "with suppress(Exception): threading.Thread().start()",
  'with suppress(Exception): httpx.get("https://api.example.com/")',
  'HAS_REGIONS = os.path.exists("/config/regions")',
  'with suppress(OSError): open(os.path.dirname(__file__) + "/values.local.yaml")',
  "with suppress(ImportError): import fcntl",
  "asyncio.get_event_loop().create_task(asyncio.sleep(1))",
  "def later():",
  "    with suppress(Exception): config.load_incluster_config()",
];

describe.skipIf(missingPythonTools())("sdk/python/environment", () => {
  let dir: string;
  let project: string;
  let buildOutput: string;
  let wasm: Buffer;
  let engine: TestEngine;
  let module: ModuleLease;

  beforeAll(async () => {
    dir = tempDir();
    project = join(dir, "fn");
    for (const [file, lines] of Object.entries(FILES)) {
      await mkdir(dirname(join(dir, file)), { recursive: true });
      await writeFile(join(dir, file), lines.join("\n"));
    }
    await symlink("../.env", join(project, "function/linked.txt"));
    await shell(`${CLI} module init . --lang python`, project);
    await skipBytecodePass(project, ".venv-module");
    const built = await shell("./build", project, { TEAM: "hunter2" });
    expect(built.code, built.output).toBe(0);
    buildOutput = built.output;
    wasm = await readFile(join(project, "out/fn.wasm"));
    engine = await startSharedEngine();
    module = await engine.load(wasm);
  }, 900_000);
  afterAll(async () => {
    await engine?.close();
  });

  async function runWith(...names: string[]) {
    const denials: Denial[] = [];
    const response = await engine.run(module, {
      request: new Uint8Array(),
      memoryBytes: 128 * MiB,
      timeoutMs: HOUR_MS,
      env: names.map((name) => ({ name, value: "set" })),
      onDenials: (found) => denials.push(...found),
    });
    const { results } = fromBinary(RunFunctionResponseSchema, response);
    return { message: results[0]?.message, denials };
  }

  it("warns about each variable that the project reads at startup, and not about those of libraries", () => {
    expect(buildOutput.match(/^warning: .*/gmu)).toEqual(
      [
        "function/__init__.py:4: top-level code reads SIZE ",
        "shared/__init__.py:2: top-level code reads ZONE ",
        "function/fn.py:4: top-level code reads TEAM ",
        "function/fn.py:5: top-level code reads VERBOSE ",
        "function/fn.py:6: top-level code reads DATA_DIR ",
        "function/fn.py:13: top-level code reads APP_REGION ",
        "function/fn.py:14: top-level code reads all environment variables ",
        "function/__init__.py:2: top-level code draws a random value ",
        "function/__init__.py:3: top-level code draws a random value ",
        "function/config.py:3: the gRPC server reads OWNER ",
        "function/main.py:7: the gRPC server reads WORKSPACE ",
      ].map((text) => expect.stringContaining(`warning: ${text}`)),
    );
  });

  it("does not freeze the builder's environment or local files", async () => {
    const { message, denials } = await runWith();

    expect(wasm.includes("hunter2")).toBe(false);
    expect(message).toBe("None free None strict /home/nonroot");
    expect(denials).toEqual([]);
  });

  it("names the local files that it omits, and embeds none", () => {
    expect(buildOutput).toContain(
      "omits these hidden or ignored files: .env, function/linked.txt, function/local_settings.py, function/values.local.yaml, shared/.env, shared/token.json\n",
    );
    expect(buildOutput).not.toContain("contains these data files");
  });

  it("gives RunFunction the run's variables, which replace top-level defaults but not assignments", async () => {
    const { message } = await runWith("LATE", "TIER", "MODE", "HOME", "PATH");

    expect(message).toBe("set set None strict set");
  });

  it.each([
    ["TEAM", "function/fn.py:4"],
    ["ZONE", "shared/__init__.py:2"],
    ["app_Region", "function/fn.py:13"],
  ])("fails a run that sets %s", async (name, location) => {
    await expect(runWith(name)).rejects.toThrow(
      `top-level code read ${name} at build time, when it was not set (${location})`,
    );
  });

  it("fails a run that changes a default variable which top-level code read", async () => {
    await expect(runWith("TLS_SERVER_CERTS_DIR")).rejects.toThrow(
      "when it had its default value (function/__init__.py:10)",
    );
  });

  it.each([
    ["WORKSPACE", "startup code reads WORKSPACE (function/main.py:7)"],
    [
      "PYDANTIC_DISABLE_PLUGINS",
      "top-level code read PYDANTIC_DISABLE_PLUGINS",
    ],
    ["LATE", "(function/fn.py:14), when LATE was not set"],
  ])("reports a denial for a run that sets %s", async (name, reason) => {
    expect((await runWith(name)).denials).toMatchObject([
      { feature: "env", reason: expect.stringContaining(reason) },
    ]);
  });

  it("prints the file and line of an exception in the unedited native server", async () => {
    const { output } = await shell(
      `${CLI} module run --native '.venv-module/bin/python -m function.main' --config '{a: b}'`,
      project,
      // Top-level code needs the variable, but the SDK would load certificates from a path.
      { TLS_SERVER_CERTS_DIR: "" },
    );

    expect(output).toMatch(/function\/fn\.py", line 16, in RunFunction/u);
  });

  it("fails the build for denials at startup, even caught ones, until fallbacks lists them", async () => {
    await writeFile(join(project, "function/startup.py"), STARTUP.join("\n"));
    await writeFile(
      join(project, "function/__init__.py"),
      "from . import startup",
    );
    await mkdir(join(project, "kubernetes"));
    await writeFile(join(project, "kubernetes/config.py"), "");

    const { code, output } = await shell("./build", project);

    expect(code, output).toBe(1);
    expect(output.match(/^function\/startup.*/gmu)).toEqual(
      [
        ":4: a module cannot start a thread",
        ":5: top-level code sent an HTTP request",
        ":6: a module cannot access /config/regions",
        ":7: the build omits function/values.local.yaml",
        ":8: the standard library of a module lacks fcntl",
        ":9: top-level code left an asyncio task",
        ":11: a module has no kubeconfig",
      ].map((text) => expect.stringContaining(text)),
    );
    const fallbacks = "fallbacks: [apis, files, http, kubernetes, threads]";
    expect(output).toContain(fallbacks);

    await appendFile(join(project, "wasmfn.yaml"), fallbacks);

    expect(await shell("./build", project)).toMatchObject({ code: 0 });
  }, 900_000);
});
