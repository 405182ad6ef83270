import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { Denial } from "../../../src/common/denials.js";
import type { ModuleLease } from "../../../src/engine/index.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { HOUR_MS, MiB, type TestEngine } from "../../support/engine.js";
import { CLI, shell } from "../../support/harness/command.js";
import { project } from "../../support/harness/workspace.js";
import {
  missingPythonTools,
  skipBytecodePass,
} from "../../support/python-project.js";
import { startSharedEngine } from "../engine.js";

/** The function evaluates the expression in the variable LISTING. */
const FUNCTION = `import asyncio, glob, importlib.metadata, importlib.resources, os, pathlib, pkgutil
from crossplane.function import response
HERE = pathlib.Path(__file__).parent
# This lists the project's folder, which has an ignored file.
list(importlib.metadata.distributions())
class FunctionRunner:
    async def RunFunction(self, req, _):
        rsp = response.to(req)
        names = eval(compile(os.environ["LISTING"], __file__, "eval"))
        if asyncio.iscoroutine(names):
            names = await names
        response.normal(rsp, " ".join(sorted(map(str, names))))
        return rsp
`;
const FILES = {
  "requirements.txt": "crossplane-function-sdk-python",
  ".gitignore": "*.gen.*\n*.pyc\nbuilt/\n*_local.py\n",
  ".dockerignore": "**/*.md\n**/dashboard.*\n",
  "junit.gen.xml": "",
  "out/charts/values.json": "",
  "function/__init__.py": "",
  "function/fn.py": FUNCTION,
  "function/manifests/bucket.json": "",
  "function/manifests/dashboard.gen.json": "",
  "function/nested/charts/only/values.gen.json": "",
  "function/nested/charts/chart.json": "",
  "function/plugins/built/models.py": "",
  "function/plugins/built/schema.json": "",
  "function/hooks/one.py": "",
  "function/hooks/two_local.py": "",
  "function/clean/.env": "",
  "function/clean/README.md": "",
  // The output of an earlier build with --output-dir.
  "function/clean/built/fn.wasm": "",
  "function/clean/built/wasmfn.yaml": "",
  "function/clean/old.pyc": "",
  "function/clean/probe.c": "",
  "function/clean/bucket.json": "",
};

describe.skipIf(missingPythonTools())("sdk/python/listings", () => {
  let dir: string;
  let write: (files: Record<string, string>) => void;
  let engine: TestEngine;
  let module: ModuleLease;

  beforeAll(async () => {
    ({ dir, write } = project(FILES));
    await shell(`${CLI} module init . --lang python`, dir);
    await skipBytecodePass(dir, ".venv-module");
    const built = await shell("./build", dir);
    expect(built.code, built.output).toBe(0);
    engine = await startSharedEngine();
    const [file = ""] = globSync(join(dir, "out/*.wasm"));
    module = await engine.load(readFileSync(file));
  }, 900_000);
  afterAll(async () => {
    await engine?.close();
  });

  async function evaluate(expression: string) {
    const denials: Denial[] = [];
    const response = await engine.run(module, {
      request: new Uint8Array(),
      memoryBytes: 128 * MiB,
      timeoutMs: HOUR_MS,
      env: [{ name: "LISTING", value: expression }],
      onDenials: (found) => denials.push(...found),
    });
    const { results } = fromBinary(RunFunctionResponseSchema, response);
    return { message: results[0]?.message, denials };
  }

  const MANIFESTS = "function/manifests/ lacks dashboard.gen.json";
  it.each([
    ['(HERE / "manifests").glob("*.json")', MANIFESTS],
    ['glob.glob(f"{HERE}/clean/../manifests/*")', MANIFESTS],
    ['os.listdir(HERE / "manifests")', MANIFESTS],
    [
      '(importlib.resources.files("function") / "manifests").iterdir()',
      MANIFESTS,
    ],
    ['os.walk(HERE / "nested")', "function/nested/charts/ lacks only"],
    ['(HERE / "nested/charts/only").glob("*")', "function/nested/charts/only"],
    ['[(HERE / "nested/charts/only").is_dir()]', "function/nested/charts/only"],
    ['asyncio.to_thread(os.listdir, HERE / "manifests")', MANIFESTS],
    [
      'pkgutil.iter_modules([f"{HERE}/hooks"])',
      "function/hooks/ lacks two_local.py",
    ],
    ['HERE.parent.glob("*.xml")', "./ lacks junit.gen.xml"],
    ['HERE.parent.glob("out/charts/*")', "out/charts"],
  ])("reports a denial for %s", async (expression, reason) => {
    expect((await evaluate(expression)).denials).toMatchObject([
      { feature: "files", reason: expect.stringContaining(reason) },
    ]);
  });

  it.each([
    ['os.listdir(HERE / "clean")', "bucket.json probe.c"],
    ['os.listdir(HERE / "plugins")', "built"],
    [
      '[each.name for each in pkgutil.iter_modules([f"{HERE}/plugins/built"])]',
      "models",
    ],
    ['[(HERE / "manifests/bucket.json").exists()]', "True"],
  ])("allows %s", async (expression, message) => {
    expect(await evaluate(expression)).toEqual({ message, denials: [] });
  });

  it("fails the build if top-level code lists such a folder", async () => {
    write({
      "function/__init__.py":
        'import os\nNAMES = os.listdir(f"{__path__[0]}/manifests")',
    });

    const { code, output } = await shell("./build", dir);

    expect(code, output).toBe(1);
    expect(output).toContain(`__init__.py:2: the listing of ${MANIFESTS}`);
  }, 900_000);
});
