import { mkdir, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join, relative, resolve } from "node:path";

import { type Command, Option } from "commander";

import { errnoOf, errorText, escaped, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import type { Additions } from "./init/conversion.js";
import { convert } from "./init/convert.js";
import LANGUAGES from "./init/languages.json" with { type: "json" };
import { type NewFile, readSchemas, readTemplate } from "./init/template.js";
import { exists } from "./shared/manifest-file.js";
import { withExitCode, type Print } from "../common/exit-code.js";

/** Adds `module init`, which scaffolds a module project. */
export function addInitCommand(group: Command): void {
  group
    .command("init")
    .summary("create a module project, or convert an existing function")
    .description(
      "Create a directory with a working module: source, unit test, build script and sample inputs.",
    )
    .argument(
      "<name>",
      "module name, or a directory path that ends in that name",
    )
    .addOption(
      new Option(
        "--lang <language>",
        "language of the module; detected in an existing function",
      ).choices(LANGUAGES),
    )
    .addHelpText("after", HELP)
    .action(async (path: string, { lang }: { lang?: string }) => {
      process.exitCode = await withExitCode("module init", (print) =>
        init(path, lang, print),
      );
    });
}

const HELP = `
In the directory of a function that uses Crossplane's Go, Python or TypeScript SDK, the command
adds the files needed to build the function as a module. It does not modify existing files.

Examples:
  function-wasm module init greeter --lang go
  function-wasm module init .

Exit codes:
  0  success
  2  error`;

async function init(
  path: string,
  lang: string | undefined,
  print: Print,
): Promise<void> {
  // `resolve` would turn an unset shell variable into the current directory.
  if (path === "") requireName(path);
  const folder = resolve(path);
  if (await exists(folder)) {
    await addToFunction(
      await convert(folder, shown(path), lang),
      folder,
      path,
      print,
    );
    return;
  }
  const name = basename(folder);
  requireName(name);
  if (lang === undefined)
    throw new FileError(
      "file-invalid",
      `--lang is required for a new project: expected one of ${LANGUAGES.join(", ")}`,
    );
  const files = [...(await readTemplate(lang, name)), ...(await readSchemas())];
  await makeFolder(folder, path);
  await write(files, folder, path, [folder]);
  print(`${shown(path)} created with ${files.length} files`);
  process.stdout.write(`${cdCommand(folder)}./build
function-wasm module run out/${name}.wasm --xr xr.yaml --config '{greeting: hello}'
`);
}

async function addToFunction(
  { files, name, notes = [] }: Additions,
  folder: string,
  path: string,
  print: Print,
): Promise<void> {
  await write(files, folder, path, []);
  for (const file of files) print(`added ${file.path}`);
  if (files.length === 0) print("all files already exist");
  for (const note of notes) print(note);
  process.stdout.write(`${cdCommand(folder)}./build
function-wasm module run out/${name}.wasm
`);
}

/**
 * The name is used in file names, package names of four languages, DNS labels and OCI references.
 */
const NAME = /^[a-z](?:[a-z0-9-]{0,61}[a-z0-9])?$/u;

function requireName(name: string): void {
  if (!NAME.test(name))
    throw new FileError(
      "file-invalid",
      `<name>: expected at most 63 lowercase letters, digits and hyphens, starting with a letter and not ending with a hyphen, got ${quoted(name)}`,
    );
}

/** Creates the folder. Refuses an existing one, to avoid overwriting the user's work. */
async function makeFolder(folder: string, path: string): Promise<void> {
  try {
    await mkdir(dirname(folder), { recursive: true });
    await mkdir(folder);
  } catch (thrown) {
    const alreadyExists = errnoOf(thrown) === "EEXIST";
    throw new FileError(
      alreadyExists ? "file-invalid" : "file-unreadable",
      alreadyExists
        ? `${shown(path)} already exists: choose another name, or move it`
        : `cannot create ${shown(path)}: ${errorText(thrown)}`,
      { cause: thrown },
    );
  }
}

/**
 * Writes new files without overwriting any, and removes them all if one fails.
 * @param created further paths to remove on failure
 */
async function write(
  files: readonly NewFile[],
  folder: string,
  path: string,
  created: readonly string[],
): Promise<void> {
  const undo = [...created];
  try {
    for (const file of files) {
      const target = join(folder, file.path);
      await mkdir(dirname(target), { recursive: true });
      await writeFile(target, file.text, { mode: file.mode, flag: "wx" });
      undo.push(target);
    }
  } catch (thrown) {
    for (const each of undo) await rm(each, { recursive: true, force: true });
    throw new FileError(
      "file-unreadable",
      `cannot write to ${shown(path)}: ${errorText(thrown)}`,
      { cause: thrown },
    );
  }
}

/** The `cd` command for a folder, or "" if it is the current directory. */
function cdCommand(folder: string): string {
  const path = relative("", folder);
  if (path === "") return "";
  const isPlain = /^[\w./-]+$/u.test(path);
  return `cd ${isPlain ? path : `'${path.replaceAll("'", "'\\''")}'`}\n`;
}

function shown(path: string): string {
  return escaped(path, 1000);
}
