/** Generates `module.go`, the entry point of a converted Go function. */
import { join, posix } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/manifest-file.js";
import {
  bodyAt,
  missingFields,
  type SetField,
  withoutLiterals,
} from "./go-fields.js";
import { findMainPackage, type GoModule } from "./go-main.js";
import type { NewFile } from "./template.js";

const MODULE_FILE = "module.go";
export const WARM_UP_FILE = "warmup.json";

/** The module's entry point, and warnings about it. */
export interface Entry {
  readonly file: NewFile;
  readonly notes: readonly string[];
}

/**
 * Generates the entry point. It runs `main` if that calls the SDK's `Serve`, and otherwise
 * instantiates the function's type.
 * @throws FileError file-invalid
 */
export async function entryPoint(
  goModule: GoModule,
  sources: ReadonlyMap<string, string>,
  folder: string,
): Promise<Entry> {
  const modulePath = goModule.path;
  const mainPackage = findMainPackage(goModule, sources);
  return mainPackage === null
    ? entryForType(modulePath, sources, folder)
    : await entryForMain(modulePath, sources, folder, mainPackage);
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
    const warning = `warning: ${older} does not run main, so flags and other setup there have no effect; to run it, delete ${older} and build, and repeat this command`;
    return {
      file: { ...file, path: older },
      notes: hasOwnMain ? [] : [warning],
    };
  }
  const conflict = await findConflict(folder, sources, file.path);
  if (conflict === null) return { file, notes: [] };
  throw new FileError(
    "file-invalid",
    `${join(folder, conflict)} exists, and is not what this version of function-wasm generates: rename or delete it first`,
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

/**
 * For a project that does not use `Serve`, the entry point instantiates the function's
 * type.
 */
function entryForType(
  modulePath: string,
  sources: ReadonlyMap<string, string>,
  folder: string,
): Entry {
  const own = [...sources].filter(
    ([file]) => !file.includes("/") && file !== MODULE_FILE,
  );
  const { type, fields } = functionIn(own, folder);
  const hasLog = /^\s*log\s+logging\.Logger\b/mu.test(fields);
  const value = `&${type}{${hasLog ? "log: wasmfn.Logger()" : ""}}`;
  const existing = sources.get(MODULE_FILE) ?? value;
  const missing = missingFields(type, fields, existing, own).map(describe);
  const reminders = missing.map((field) => `\t// TODO: set ${field}.\n`);
  const notes = missing.map(
    (field) =>
      `warning: ${MODULE_FILE} does not set ${field}; it does not run main, so set it there`,
  );
  // Warn even if no field is missing, because main may do other setup.
  if (!sources.has(MODULE_FILE))
    notes.unshift(
      `warning: found no call of the SDK's Serve in this project, so the module does not run main: repeat its setup, such as flag defaults and feature gates, in ${MODULE_FILE}`,
    );
  return {
    file: moduleFile(
      MODULE_FILE,
      modulePath,
      "The module runs this when it starts. It never calls main.",
      `${reminders.join("")}\twasmfn.Run(${value}, wasmfn.WarmUp(wasmfnWarmUp))\n`,
    ),
    notes,
  };
}

/**
 * Generates `module.go`. Unlike the file in a new project, it does not opt in to being snapshotted
 * when the module has grants.
 */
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

function describe({ name, file, line }: SetField): string {
  return `the field ${name}, which ${escaped(file, 200)}:${line} sets`;
}

/**
 * The name of the function's type, and the source of its fields.
 * @throws FileError file-invalid if there is none
 */
function functionIn(
  sources: readonly (readonly [file: string, text: string])[],
  folder: string,
): { type: string; fields: string } {
  for (const [, text] of sources) {
    const code = withoutLiterals(text);
    for (const match of code.matchAll(/^type (\w+) struct \{/gmu)) {
      const fields = bodyAt(code, match.index + match[0].length);
      if (/\bUnimplementedFunctionRunnerServiceServer\b/u.test(fields))
        return { type: match[1] ?? "", fields };
    }
  }
  throw new FileError(
    "file-invalid",
    `${folder} has a go.mod and no function: expected a main package that calls Serve of Crossplane's Go SDK, or a type that embeds its UnimplementedFunctionRunnerServiceServer`,
  );
}
