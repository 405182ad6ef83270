import { join, posix } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/manifest-file.js";
import type { Additions } from "./conversion.js";
import {
  bodyAt,
  missingFields,
  type SetField,
  withoutLiterals,
} from "./go-fields.js";
import { findMainPackage, GO_SDK, readGoSources } from "./go-main.js";
import { type NewFile, readTemplate } from "./template.js";

/** What makes a function of Crossplane's Go SDK a module. */
const ADDED = /^(?:wasmfn\/|build$|wasmfn\.yaml$)/u;
/** As in the go.mod of the template. */
const TEMPLATE_PATH = /example\.com\/function-[a-z0-9-]+/gu;

const MODULE_FILE = "module.go";

/** Whether the folder has a function in Go that may become a module. */
export async function isGoFunction(folder: string): Promise<boolean> {
  return await exists(join(folder, "go.mod"));
}

/**
 * The files that the function in a folder lacks to be a module. Those that are there stay as they are.
 * @throws FileError file-unreadable, file-invalid
 */
export async function missingInGoFunction(folder: string): Promise<Additions> {
  const file = join(folder, "go.mod");
  const goMod = await readFileText(file);
  const path = /^module\s+"?([^\s"]+)/mu.exec(goMod)?.[1];
  if (path === undefined)
    throw new FileError("file-invalid", `${file} has no module directive`);
  const name = nameOf(path);
  const sources = await readGoSources(folder);
  requireSupportedSdk(file, goMod, sources);
  const mainPackage = findMainPackage(path, sources);
  const entry =
    mainPackage === null
      ? entryForType(path, sources, folder)
      : await entryForMain(path, sources, folder, mainPackage);
  const files = sources.has(entry.file.path) ? [] : [entry.file];
  const assignment = `package=${shellWord(posix.dirname(entry.file.path))}`;
  for (const added of await readTemplate("go", name)) {
    if (!ADDED.test(added.path) || (await exists(join(folder, added.path))))
      continue;
    const text =
      added.path === "wasmfn.yaml"
        ? // The schema is that of another config.
          `abi: 1\nname: "${name}"\nversion: 0.1.0\n`
        : added.text
            .replaceAll(TEMPLATE_PATH, () => path)
            .replace(/^package=\.$/mu, () => assignment);
    files.push({ ...added, text });
  }
  return { name, files, notes: entry.notes };
}

/** The module's entry point, and warnings about it. */
interface Entry {
  readonly file: NewFile;
  readonly notes: readonly string[];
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
    "\twasmfn.Main(main, wasmfn.Args())\n",
  );
  const older = [MODULE_FILE, file.path].find((path) =>
    sources.get(path)?.includes("wasmfn.Run("),
  );
  if (older !== undefined)
    return {
      file: { ...file, path: older },
      notes: [
        `warning: ${older} does not run main, so flags and other setup there have no effect; to run it, delete ${older}, build and wasmfn/, and repeat this command`,
      ],
    };
  const conflict = await findConflict(folder, sources, file.path);
  if (conflict === null) return { file, notes: [] };
  throw new FileError(
    "file-invalid",
    `${join(folder, conflict)} exists, and is not what this version of function-wasm generates: rename or delete it first`,
  );
}

/** A path of the project that the conversion needs for a file of its own. */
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
  return text.includes("wasmfn/overlay.go") ? null : "build";
}

/** For a project that does not call `Serve` itself, the module creates the function's type. */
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
  return {
    file: moduleFile(
      MODULE_FILE,
      modulePath,
      "The host starts a module, which runs this, and never calls its main.",
      `${reminders.join("")}\twasmfn.Run(${value})\n`,
    ),
    notes: missing.map(
      (field) =>
        `warning: ${MODULE_FILE} does not set ${field}; it does not run main, so set it there`,
    ),
  };
}

/** Unlike a new project's, it has no warm-up request and does not opt in to a snapshot with grants. */
function moduleFile(
  path: string,
  modulePath: string,
  comment: string,
  body: string,
): NewFile {
  const text = `//go:build wasip1

package main

import "${modulePath}/wasmfn"

// ${comment}
func init() {
${body}}
`;
  return { path, text, mode: 0o644 };
}

/** Version 0.3 introduced `proto/v1`. A pseudo-version may be older or newer than its number. */
function requireSupportedSdk(
  file: string,
  goMod: string,
  sources: ReadonlyMap<string, string>,
): void {
  const old = /\bfunction-sdk-go"?\s+(v0\.[0-2]\.\S+)/u.exec(goMod)?.[1];
  const usesV1 = [...sources.values()].some((text) =>
    text.includes(`"${GO_SDK}/proto/v1"`),
  );
  if (old === undefined || usesV1) return;
  throw new FileError(
    "file-invalid",
    `${file}: expected ${GO_SDK} v0.3.0 or newer, got ${escaped(old)}: upgrade it, and import its proto/v1 instead of proto/v1beta1`,
  );
}

/** A folder as a relative Go package path, quoted for the build script. */
function shellWord(folder: string): string {
  return folder === "." ? "." : `'./${folder.replaceAll("'", "'\\''")}'`;
}

function describe({ name, file, line }: SetField): string {
  return `the field ${name}, which ${escaped(file, 200)}:${line} sets`;
}

/**
 * The name of the function's type, and the source of its fields.
 * @throws FileError file-invalid where there is none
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

/** The last part of a module path that says something: not the `v2` of a later version. */
function nameOf(path: string): string {
  const last =
    path
      .replace(/\/v\d+$/u, "")
      .split("/")
      .at(-1) ?? "";
  return (
    last
      .toLowerCase()
      .replaceAll(/[^a-z0-9]+/gu, "-")
      .replaceAll(/^[^a-z]+|-$/gu, "") || "function"
  );
}
