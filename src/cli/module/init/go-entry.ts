/** Generates `module.go`, the entry point of a converted Go function. */
import { join, posix } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/project-files.js";
import { BUILD_ADVICE, IncompleteEntryError } from "./conversion.js";
import {
  bodyAt,
  type GoSources,
  missingFields,
  type Position,
  withoutLiterals,
} from "./go-fields.js";
import {
  choosePackage,
  findOwnServerPackages,
  findServingPackages,
  GO_SDK,
  type GoModule,
} from "./go-main.js";
import { droppedRedaction } from "./go-redaction.js";
import { droppedSetup, withoutRequestCode } from "./go-server-setup.js";
import type { NewFile } from "./template.js";
import { warningText } from "../../common/diagnostics.js";

export const MODULE_FILE = "module.go";
export const WARM_UP_FILE = "warmup.json";
/** Hides module.go from Go's tools, in a project that lacks the package that it imports. */
export const IGNORE_CONSTRAINT = /^\/\/go:build[ \t]+ignore[ \t]*$/mu;
export const MAIN_NOT_RUN =
  "found no call of the SDK's Serve in this program, so the module does not run main";
export const SETUP_LOST = `${MAIN_NOT_RUN}, and would lack its setup`;
const ADAPTER_USE = /\bwasmfn\./u;

/** The module's entry point, and warnings about it. */
export interface Entry {
  readonly file: NewFile;
  readonly notes: readonly string[];
}

/**
 * Generates the entry point. It runs `main` if that calls the SDK's `Serve`, and otherwise
 * instantiates the function's type.
 * @throws FileError file-invalid, also if the module would lack the setup of `main`
 */
export async function entryPoint(
  goModule: GoModule,
  sources: ReadonlyMap<string, string>,
  folder: string,
): Promise<Entry> {
  const modulePath = goModule.path;
  const serving = findServingPackages(goModule, sources);
  const packages =
    serving.length > 0 ? serving : findOwnServerPackages(sources);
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

  const shown = join(folder, path);
  const leak = redactionFailure(modulePath, sources, mainPackage, shown);
  if (leak !== null) throw new FileError("file-invalid", leak);
  const { value, reminders, dropped } = instantiation(
    modulePath,
    sources,
    folder,
    mainPackage,
  );
  const file = moduleFile(
    path,
    modulePath,
    "The module runs this when it starts. It never calls main.",
    `${reminders}\twasmfn.Run(${value}, wasmfn.WarmUp(wasmfnWarmUp))\n`,
  );
  if (dropped.length > 0 && !hasEntry(sources, mainPackage))
    throw new IncompleteEntryError(
      SETUP_LOST,
      `before you repeat this command, ${saveAdvice(shown, sources.has(path))}:\n\n${file.text}`,
    );
  const notes = [
    ...(sources.has(path) ? [] : [MAIN_NOT_RUN]),
    ...dropped.map((each) => `${MODULE_FILE} does not ${each}`),
  ].map((text) => warningText(text));
  return { file, notes };
}

/** @param isTaken whether an unrelated file has the entry point's name */
export function saveAdvice(file: string, isTaken: boolean): string {
  const rename = isTaken ? `rename ${file}, ` : "";
  return `make main call Serve, or ${rename}complete each TODO and save this as ${file}`;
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

/**
 * For a project that does not use `Serve`, the entry point instantiates the function's
 * type.
 * @returns the expression, the steps of `main` that it lacks, and a comment line for each
 * @throws FileError file-invalid
 */
export function instantiation(
  modulePath: string,
  sources: ReadonlyMap<string, string>,
  folder: string,
  mainPackage: string,
): { value: string; dropped: string[]; reminders: string } {
  const own = mainSources(sources, mainPackage);
  const { type, fields } = functionIn(own, folder);
  const hasLog = /^\s*log\s+logging\.Logger\b/mu.test(fields);
  const redaction = lostRedaction(modulePath, sources, mainPackage);
  // The adapter's logger does not redact.
  const value = `&${type}{${hasLog && redaction.length === 0 ? "log: wasmfn.Logger()" : ""}}`;
  const saved = sources.get(posix.join(mainPackage, MODULE_FILE)) ?? "";
  const isSaved = hasEntry(sources, mainPackage);
  const dropped = [
    ...missingFields(
      type,
      fields,
      isSaved ? saved : value,
      withoutRequestCode(own),
    ).map(
      (field) => `set the field ${field.name}, which ${positionOf(field)} sets`,
    ),
    ...(isSaved ? [] : droppedSetup(own, type)).map(
      (setup) => `repeat the setup with ${setup.name} at ${positionOf(setup)}`,
    ),
    ...redaction,
  ];
  const reminders = dropped.map((each) => `\t// TODO: ${each}.\n`).join("");
  return { value, dropped, reminders };
}

/**
 * Returns an error message if the project's entry point skips `main`, and lacks its log redaction.
 * @param file the entry point's name in that message
 */
export function redactionFailure(
  modulePath: string,
  sources: ReadonlyMap<string, string>,
  mainPackage: string,
  file: string,
): string | null {
  const saved = sources.get(posix.join(mainPackage, MODULE_FILE)) ?? "";
  if (!saved.includes("wasmfn.Run(")) return null;
  const lost = lostRedaction(modulePath, sources, mainPackage);
  if (lost.length === 0) return null;
  const instead = saved.includes("wasmfn.Logger()")
    ? " instead of wasmfn.Logger()"
    : "";
  return `${file} does not run main, and does not ${lost.join(", or ")}: create the same logger there${instead}, or the module may log secrets`;
}

function hasEntry(
  sources: ReadonlyMap<string, string>,
  mainPackage: string,
): boolean {
  const text = sources.get(posix.join(mainPackage, MODULE_FILE));
  return ADAPTER_USE.test(text ?? "");
}

/** The steps of `main` that redact logs, unless module.go or an `init` function has such a step. */
function lostRedaction(
  modulePath: string,
  sources: ReadonlyMap<string, string>,
  mainPackage: string,
): string[] {
  return droppedRedaction(
    modulePath,
    sources,
    posix.join(mainPackage, MODULE_FILE),
    hasEntry(sources, mainPackage),
  ).map(
    (setup) => `redact logs, as ${setup.name} at ${positionOf(setup)} does`,
  );
}

/** The main package's files without the entry point. A module.go may be unrelated. */
function mainSources(
  sources: ReadonlyMap<string, string>,
  mainPackage: string,
): GoSources {
  return [...sources].filter(
    ([file, text]) =>
      posix.dirname(file) === mainPackage &&
      !(posix.basename(file) === MODULE_FILE && ADAPTER_USE.test(text)),
  );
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

function positionOf({ file, line }: Position): string {
  return `${escaped(file, 200)}:${line}`;
}

/**
 * The name of the function's type, and the source of its fields.
 * @throws FileError file-invalid if there is none
 */
function functionIn(
  sources: GoSources,
  folder: string,
): { type: string; fields: string } {
  for (const [file, text] of sources) {
    const code = withoutLiterals(text);
    for (const match of code.matchAll(/^type (\w+) struct \{/gmu)) {
      const fields = bodyAt(code, match.index + match[0].length);
      if (!/\bUnimplementedFunctionRunnerServiceServer\b/u.test(fields))
        continue;
      requireV1(join(folder, file), text);
      return { type: match[1] ?? "", fields };
    }
  }
  throw new FileError(
    "file-invalid",
    `${folder} has a go.mod and no function: expected a main package that calls Serve of Crossplane's Go SDK, or a type that embeds its UnimplementedFunctionRunnerServiceServer in the main package; if the function is elsewhere, create it in ${MODULE_FILE} (see docs/go.md)`,
  );
}

function requireV1(file: string, text: string): void {
  const imports = (version: string): boolean =>
    text.includes(`"${GO_SDK}/proto/${version}"`);
  if (imports("v1beta1") && !imports("v1"))
    throw new FileError(
      "file-invalid",
      `${file}: expected a function of ${GO_SDK}/proto/v1, got proto/v1beta1: change that import, because the messages are the same`,
    );
}
