import { readdir } from "node:fs/promises";
import { join } from "node:path";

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
  const path = /^module\s+"?([^\s"]+)/mu.exec(await readFileText(file))?.[1];
  if (path === undefined)
    throw new FileError("file-invalid", `${file} has no module directive`);
  const name = nameOf(path);
  const sources = await readSources(folder);
  const { type, fields } = functionIn(sources, folder);
  const files: NewFile[] = [];
  const existing = sources.get(MODULE_FILE);
  const hasLog = /^\s*log\s+logging\.Logger\b/mu.test(fields);
  const value = `&${type}{${hasLog ? "log: wasmfn.Logger()" : ""}}`;
  const missing = missingFields(
    type,
    fields,
    existing ?? value,
    [...sources].filter(([file]) => file !== MODULE_FILE),
  );
  if (existing === undefined)
    files.push({
      path: MODULE_FILE,
      text: moduleFile(path, value, missing),
      mode: 0o644,
    });
  for (const added of await readTemplate("go", name)) {
    if (!ADDED.test(added.path) || (await exists(join(folder, added.path))))
      continue;
    const text =
      added.path === "wasmfn.yaml"
        ? // The schema is that of another config.
          `abi: 1\nname: "${name}"\nversion: 0.1.0\n`
        : added.text.replaceAll(TEMPLATE_PATH, () => path);
    files.push({ ...added, text });
  }
  const notes = missing.map(
    (field) =>
      `warning: ${MODULE_FILE} does not set ${describe(field)}; a module never runs main, so set it there`,
  );
  return { name, files, notes };
}

/** Unlike a new project's, it has no warm-up request and does not opt in to a snapshot with grants. */
function moduleFile(
  path: string,
  value: string,
  missing: readonly SetField[],
): string {
  const reminders = missing.map(
    (field) => `\t// TODO: set ${describe(field)}.\n`,
  );
  return `//go:build wasip1

package main

import "${path}/wasmfn"

// The host starts a module, which runs this, and never calls its main.
func init() {
${reminders.join("")}\twasmfn.Run(${value})
}
`;
}

function describe({ name, file, line }: SetField): string {
  return `the field ${name}, which ${escaped(file, 200)}:${line} sets`;
}

/** The package's files by name, without tests. */
async function readSources(folder: string): Promise<Map<string, string>> {
  const sources = new Map<string, string>();
  for (const file of (await readdir(folder)).sort()) {
    if (/(?<!_test)\.go$/u.test(file))
      sources.set(file, await readFileText(join(folder, file)));
  }
  return sources;
}

/**
 * The name of the function's type, and the source of its fields.
 * @throws FileError file-invalid where there is none
 */
function functionIn(
  sources: ReadonlyMap<string, string>,
  folder: string,
): { type: string; fields: string } {
  for (const text of sources.values()) {
    const code = withoutLiterals(text);
    for (const match of code.matchAll(/^type (\w+) struct \{/gmu)) {
      const fields = bodyAt(code, match.index + match[0].length);
      if (/\bUnimplementedFunctionRunnerServiceServer\b/u.test(fields))
        return { type: match[1] ?? "", fields };
    }
  }
  throw new FileError(
    "file-invalid",
    `${folder} has a go.mod and no function: expected a type there that embeds UnimplementedFunctionRunnerServiceServer of Crossplane's Go SDK`,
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
