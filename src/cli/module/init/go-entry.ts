/** Generates `module.go`, the entry point of a converted Go function. */
import { join, posix } from "node:path";

import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/project-files.js";
import { BUILD_ADVICE } from "./conversion.js";
import {
  choosePackage,
  findOwnServerPackages,
  findServingPackages,
  type GoModule,
  importsAdapter,
  MODULE_FILE,
} from "./go-main.js";
import { instantiation, linesOfMain, ownServerError } from "./go-own-server.js";
import type { NewFile } from "./template.js";
import { warningText } from "../../common/diagnostics.js";

export const WARM_UP_FILE = "warmup.json";
/** Hides module.go from Go's tools, in a project that lacks the package that it imports. */
export const IGNORE_CONSTRAINT = /^\/\/go:build[ \t]+ignore[ \t]*$/mu;

/** The module's entry point, and warnings about it. */
export interface Entry {
  readonly file: NewFile;
  readonly notes: readonly string[];
}

/**
 * Generates the entry point. It runs `main` if that calls the SDK's `Serve`, and otherwise
 * instantiates the function's type.
 * @throws FileError file-invalid, also if `main` starts its own server and no entry point is saved
 */
export async function entryPoint(
  goModule: GoModule,
  sources: ReadonlyMap<string, string>,
  folder: string,
): Promise<Entry> {
  const modulePath = goModule.path;
  const serving = findServingPackages(goModule, sources);
  const packages =
    serving.length > 0 ? serving : findOwnServerPackages(goModule, sources);
  // A binary with subcommands keeps its main, next to the one that was written for the module.
  const converted = packages.find((each) =>
    sources.get(posix.join(each, MODULE_FILE))?.includes("wasmfn."),
  );
  const mainPackage = choosePackage(packages, converted ?? ".") ?? ".";
  const path = posix.join(mainPackage, MODULE_FILE);
  if (IGNORE_CONSTRAINT.test(sources.get(path) ?? ""))
    throw new FileError(
      "file-invalid",
      `${join(folder, path)}: expected //go:build wasip1 for ./build, got //go:build ignore: change that line, or ${BUILD_ADVICE}`,
    );
  if (serving.length > 0)
    return await entryForMain(modulePath, sources, folder, mainPackage);

  const saved = sources.get(path) ?? "";
  if (importsAdapter(saved))
    return { file: { path, text: saved, mode: 0o644 }, notes: [] };

  const fileFor = (comments: string, value: string): NewFile =>
    moduleFile(
      path,
      modulePath,
      "The module runs this when it starts. It never calls main.",
      `${comments}\twasmfn.Run(${value}, wasmfn.WarmUp(wasmfnWarmUp))\n`,
    );
  const main = { root: folder, folder: mainPackage, sources };
  if (packages.length > 0 && linesOfMain(main).length > 0)
    throw ownServerError(main, (...parts) => fileFor(...parts).text);
  const value = instantiation(main);
  if (value !== null) return { file: fileFor("", value), notes: [] };
  throw new FileError(
    "file-invalid",
    `${folder} has a go.mod and no function: expected a main package that calls Serve of Crossplane's Go SDK, or a type that embeds its UnimplementedFunctionRunnerServiceServer in the main package; if the function is elsewhere, create it in ${MODULE_FILE} (see docs/go.md)`,
  );
}

/** @throws FileError file-invalid when the project's `build` would not run main */
async function entryForMain(
  modulePath: string,
  sources: ReadonlyMap<string, string>,
  folder: string,
  mainPackage: string,
): Promise<Entry> {
  const file = moduleFile(
    posix.join(mainPackage, MODULE_FILE),
    modulePath,
    "The module runs main when it starts. List the container's command-line arguments in Args.",
    "\twasmfn.Main(main, wasmfn.Args(), wasmfn.WarmUp(wasmfnWarmUp))\n",
  );
  const older = [MODULE_FILE, file.path].find((path) =>
    sources.get(path)?.includes("wasmfn.Run("),
  );
  if (older !== undefined) {
    // As in the template, the project's other `main` is then only for native builds.
    const hasOwnMain = /^func main\(/mu.test(sources.get(older) ?? "");
    const warning = warningText(
      `${older} does not run main, so flags and other setup there have no effect; to run it, delete ${older} and build, and repeat this command`,
    );
    return {
      file: { ...file, path: older },
      notes: hasOwnMain ? [] : [warning],
    };
  }
  const conflict = await findConflict(folder, sources, file.path);
  if (conflict === null) return { file, notes: [] };
  throw new FileError(
    "file-invalid",
    `${join(folder, conflict)} exists, and is not what this version of function-wasm generates: rename it, or ${BUILD_ADVICE}`,
  );
}

/** Finds an existing project file that conflicts with a generated file. */
async function findConflict(
  folder: string,
  sources: ReadonlyMap<string, string>,
  moduleGo: string,
): Promise<string | null> {
  if (sources.get(moduleGo)?.includes("wasmfn.Main(") === false)
    return moduleGo;
  const script = join(folder, "build");
  if (!(await exists(script))) return null;
  const text = await readFileText(script).catch(() => "");
  return /wasmfn\/(?:build|overlay)\.go/u.test(text) ? null : "build";
}

/** Generates `module.go`. */
function moduleFile(
  path: string,
  modulePath: string,
  comment: string,
  body: string,
): NewFile {
  const text = `//go:build wasip1

package main

import (
\t_ "embed"

\t"${modulePath}/wasmfn"
)

// A typical request makes every call faster. Write one with: function-wasm module run --save-request
//
//go:embed ${WARM_UP_FILE}
var wasmfnWarmUp []byte

// ${comment}
func init() {
${body}}
`;
  return { path, text, mode: 0o644 };
}
