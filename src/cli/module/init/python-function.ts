import { execFile } from "node:child_process";
import { readdir } from "node:fs/promises";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { errnoOf } from "../../../common/errors.js";
import { packageRoot } from "../../../util/package-root.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/project-files.js";
import {
  type Additions,
  type Conversion,
  IncompleteEntryError,
  NoFunctionError,
} from "./conversion.js";
import { readSourceText } from "./source-text.js";
import { type NewFile, readTemplate } from "./template.js";

/** The template's files that turn a function into a module, besides the adapter's sources. */
const ADDED = /^(?:module\.py$|build$|wasmfn\.yaml$)/u;

/** Folders that hold no function: tests, environments, generated code and build output. */
const SKIPPED = /^(?:tests?|v?env|node_modules|wasmfn|proto|build|dist|out)$/u;
const IDENTIFIER = /^[A-Za-z_]\w*$/u;
const SOURCE = /^(?!test_)[A-Za-z_]\w*(?<!_test|_pb2|_pb2_grpc)\.py$/u;
/** Deep enough for `src/<package>/<subpackage>/fn.py`. */
const MAX_DEPTH = 3;

export const NEEDS_PYTHON =
  "this needs Python 3.11 or newer with venv: use Python 3.15, as the module does, from python.org or a version manager such as pyenv";
/** Unlike `-m`, this keeps the project off the import path, where its files could shadow the builder's. */
export const START_BUILDER = `import sys
sys.path = [sys.argv.pop(1), *filter(None, sys.path)]
import importlib.util
if sys.version_info < (3, 11) or not importlib.util.find_spec("ensurepip"):
    print("${NEEDS_PYTHON}", file=sys.stderr)
    sys.exit(69)
import wasmfn.builder.__main__`;

/** The runner that Upbound's base image would provide. The build imports the folder as `function`. */
const embeddedModule = (entry: string): string =>
  `"""Runs the embedded function's ${entry}, as its base image does."""

import inspect

from crossplane.function import response
from function import main


class Runner:
    async def RunFunction(self, req, _):
        rsp = response.to(req)
        if inspect.isawaitable(result := main.${entry}(req, rsp)):
            await result
        return rsp


runner = Runner()
`;

/** A class with a `RunFunction` method. */
interface Runner {
  readonly file: string;
  readonly name: string;
}

/** Converts a function that uses Crossplane's Python SDK. */
export const pythonFunction: Conversion = {
  markers: ["pyproject.toml", "requirements.txt"],
  additions,
};

/** What the build needs to know about a function. */
export interface PythonFunction {
  /** The default name of its module. */
  readonly name: string;
  /** Whether it has Upbound's layout, in which the folder is a package. */
  readonly isEmbedded: boolean;
  /** The inferred module.py, or null if the project has one. */
  readonly entry: string | null;
  /** Where the inferred module.py may be wrong. */
  readonly notes: string[];
  /** The files of the classes that are equally likely to be the function. `entry` uses the first. */
  readonly runnerFiles: readonly string[];
}

/** @throws FileError */
export async function readPythonFunction(
  folder: string,
): Promise<PythonFunction> {
  await refuseConflicts(folder);
  const name = moduleName(basename(folder));
  const embedded = await embeddedEntry(folder);
  const notes: string[] = [];
  const found = {
    name,
    isEmbedded: embedded !== undefined,
    notes,
    runnerFiles: [],
  };
  if (await exists(join(folder, "module.py"))) return { ...found, entry: null };
  if (embedded !== undefined)
    return { ...found, entry: embeddedModule(embedded) };
  const { runner, runnerFiles } = await findRunner(folder, notes);
  return { ...found, runnerFiles, entry: moduleSource(runner) };
}

async function additions(folder: string): Promise<Additions> {
  const { name, isEmbedded, entry, notes } = await readPythonFunction(folder);
  if (entry !== null && !isEmbedded) await requirePlainServer(folder, entry);
  const files: NewFile[] = [];
  const flags = `--venv .venv-module ${isEmbedded ? "--package function " : ""}`;
  const adapt = ({ path, text }: NewFile): string => {
    switch (path) {
      case "wasmfn.yaml":
        // Omit the template's config schema, which does not apply to this function.
        return `abi: 2\nname: "${name}"\nversion: 0.1.0\n`;
      case "build":
        // The project may have a .venv of its own.
        return text.replace("--venv .venv ", flags);
      case "module.py":
        return entry ?? text;
      default:
        return text;
    }
  };
  for (const file of await readTemplate("python")) {
    if (!ADDED.test(file.path)) continue;
    if (!(await exists(join(folder, file.path)))) {
      files.push({ ...file, text: adapt(file) });
    } else if (file.path === "build" && !(await hasOurBuild(folder))) {
      notes.push(
        `build exists already; build the module with: python3 -m wasmfn.builder module ${flags}out/${name}.wasm`,
      );
    }
  }
  return { name, files, notes };
}

/**
 * Runs the builder's check of the gRPC server, because the build trusts a module.py once it exists.
 * @throws IncompleteEntryError; FileError if the check cannot run
 */
async function requirePlainServer(
  folder: string,
  entry: string,
): Promise<void> {
  const adapter = fileURLToPath(new URL("dist/init/python", packageRoot));
  const args = ["-B", "-Xutf8", "-c", START_BUILDER, adapter, "server", entry];
  const { stdout: report } = await promisify(execFile)("python3", args, {
    cwd: folder,
    maxBuffer: Infinity,
  }).catch((thrown: unknown) => {
    const { stderr = "" } = thrown as { stderr?: string };
    const reason = errnoOf(thrown) === "ENOENT" ? NEEDS_PYTHON : stderr.trim();
    throw new FileError(
      "file-invalid",
      `cannot check the gRPC server, which a project without module.py requires: ${reason}`,
    );
  });
  if (report !== "")
    throw new IncompleteEntryError(
      "the gRPC server does more than serve the function: save the printed module.py, and repeat this command",
      `${report}\n`,
    );
}

/** @throws FileError file-invalid if a project file has a name that the module needs */
async function refuseConflicts(folder: string): Promise<void> {
  if (await exists(join(folder, "wasmfn.py")))
    throw new FileError(
      "file-invalid",
      `${folder} has wasmfn.py, the private SDK of an earlier template: expected a function that uses Crossplane's Python SDK; see the upgrade steps in docs/upgrading/older-builds.md#upgrade-a-python-project-that-has-wasmfnpy`,
    );
  const module = join(folder, "module.py");
  if ((await exists(module)) && !/\brunner\b/u.test(await readFileText(module)))
    throw new FileError(
      "file-invalid",
      `${module} exists and does not define runner: rename it, because the module's entry point needs that name`,
    );
}

/**
 * Whether `build` is the template's build script. Python's packaging tools create a folder with the
 * same name.
 */
async function hasOurBuild(folder: string): Promise<boolean> {
  const entries = await readdir(folder, { withFileTypes: true });
  return (
    entries.some((entry) => entry.name === "build" && entry.isFile()) &&
    (await readFileText(join(folder, "build"))).includes("wasmfn.builder")
  );
}

/** The entry point in Upbound's layout: `compose` or `operate` in a main.py without server code. */
async function embeddedEntry(folder: string): Promise<string | undefined> {
  const main = join(folder, "main.py");
  if (!(await exists(main))) return undefined;
  const text = await readFileText(main);
  if (/\bdef RunFunction\(/u.test(text)) return undefined;
  return ["compose", "operate"].find((name) =>
    new RegExp(`^(?:async )?def ${name}\\(`, "mu").test(text),
  );
}

function moduleSource({ file, name }: Runner): string {
  const path = file.replace(/^src\//u, "").replace(/(?:\/__init__)?\.py$/u, "");
  return `"""Names the function that the WebAssembly module runs."""

from ${path.replaceAll("/", ".")} import ${name}

runner = ${name}()
`;
}

/** @throws FileError file-invalid if no class has a RunFunction method */
async function findRunner(
  folder: string,
  notes: string[],
  followsLinks = false,
): Promise<{ runner: Runner; runnerFiles: string[] }> {
  const runners: Runner[] = [];
  for (const file of await sourceFiles(folder, "", MAX_DEPTH, followsLinks)) {
    const text = (await readSourceText(join(folder, file))) ?? "";
    for (const block of text.split(/^(?=class |def |async def )/mu)) {
      const name = /^class (?<name>\w+)/u.exec(block)?.groups?.["name"];
      if (name !== undefined && /\bdef RunFunction\(/u.test(block))
        runners.push({ file, name });
    }
  }
  const conventional = runners.filter(({ name }) => name === "FunctionRunner");
  const likely = conventional.length > 0 ? conventional : runners;
  const [runner] = likely;
  // Links are searched last, because one may lead to another function.
  if (runner === undefined && !followsLinks)
    return await findRunner(folder, notes, true);
  if (runner === undefined)
    throw new NoFunctionError(
      `${folder} has a Python project and no function: expected a class with a RunFunction method, as in Crossplane's Python SDK, or main.py with compose(req, rsp); otherwise, define runner in module.py (see docs/python.md)`,
    );
  if (runners.length > 1)
    notes.push(
      `${runners.length} classes have a RunFunction method; module.py uses ${runner.name} in ${runner.file}`,
    );
  return { runner, runnerFiles: likely.map(({ file }) => file) };
}

/** The importable source files below `folder/prefix`, relative to `folder` and sorted. */
async function sourceFiles(
  folder: string,
  prefix: string,
  depth: number,
  followsLinks: boolean,
): Promise<string[]> {
  const files: string[] = [];
  const entries = await readdir(join(folder, prefix), {
    withFileTypes: true,
  }).catch(() => []);
  for (const entry of entries) {
    const { name } = entry;
    const isLink = followsLinks && entry.isSymbolicLink();
    if ((entry.isFile() || isLink) && SOURCE.test(name))
      files.push(prefix + name);
    const isPackage =
      (entry.isDirectory() || isLink) &&
      IDENTIFIER.test(name) &&
      !SKIPPED.test(name);
    if (isPackage && depth > 0)
      files.push(
        ...(await sourceFiles(
          folder,
          `${prefix}${name}/`,
          depth - 1,
          followsLinks,
        )),
      );
  }
  return files.sort();
}

/**
 * Names the module after its folder, because most Python function projects are named `function`.
 */
function moduleName(folder: string): string {
  const words = folder.toLowerCase().match(/[a-z0-9]+/gu);
  const name = (words ?? []).join("-").replace(/^[^a-z]+/u, "");
  return name.slice(0, 63).replace(/-$/u, "") || "function";
}
