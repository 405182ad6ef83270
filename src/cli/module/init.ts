import { mkdir, rm } from "node:fs/promises";
import { basename, dirname, relative, resolve } from "node:path";

import { type Command, Option } from "commander";

import { errnoOf, errorText, escaped, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { addition, applyChanges, type Change } from "./init/changes.js";
import { convert, detectLanguage, manifestNameOf } from "./init/convert.js";
import LANGUAGES from "./init/languages.json" with { type: "json" };
import { type NewFile, readSchemas, readTemplate } from "./init/template.js";
import { hasAdapter, planUpgrade } from "./init/upgrade.js";
import { exists } from "./shared/manifest-file.js";
import { withExitCode, type Print } from "../common/exit-code.js";

interface InitOptions {
  readonly lang?: string;
  readonly example?: string;
}

/** Adds `module init`, which creates, converts or upgrades a module project. */
export function addInitCommand(group: Command): void {
  group
    .command("init")
    .summary("create or upgrade a module project, or convert a function")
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
        "language of the module; detected in an existing project",
      ).choices(LANGUAGES),
    )
    .addOption(
      new Option(
        "--example <example>",
        "copy a complete example, which keeps its own module name",
      )
        .choices(["database"])
        .conflicts("lang"),
    )
    .addHelpText("after", HELP)
    .action(async (path: string, options: InitOptions) => {
      process.exitCode = await withExitCode("module init", (print) =>
        init(path, options, print),
      );
    });
}

const HELP = `
In the directory of a function that uses Crossplane's Go, Python or TypeScript SDK, the command
adds the files needed to build the function as a module. It does not modify the function's files.

In a module project, the command upgrades the adapter: wasmfn/ (in Rust, src/wasmfn.rs, src/wasmfn/
and src/fnv1.rs), build and .schemas/. It first copies adapter files that you edited to
.wasmfn-backup/, and never downgrades.

Examples:
  function-wasm module init greeter --lang go
  function-wasm module init database --example database
  function-wasm module init .

Exit codes:
  0  success
  2  error`;

async function init(
  path: string,
  { lang, example }: InitOptions,
  print: Print,
): Promise<void> {
  // `resolve` would turn an unset shell variable into the current directory.
  if (path === "") requireName(path);
  const folder = resolve(path);
  // An example has no adapter, so its copy is then converted like any other function.
  if (example !== undefined)
    await createProject(await readTemplate(example), folder, path);
  if (await exists(folder)) {
    await initExisting(folder, path, lang, print);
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
  await createProject(files, folder, path);
  print(`${shown(path)} created with ${files.length} files`);
  process.stdout.write(`${cdCommand(folder)}./build
function-wasm module run out/${name}.wasm --xr xr.yaml --config '{greeting: hello}'
`);
}

/** Writes the files to a new folder, and removes the folder on failure. */
async function createProject(
  files: readonly NewFile[],
  folder: string,
  path: string,
): Promise<void> {
  await makeFolder(folder, path);
  try {
    await applyChanges(files.map(addition), folder, shown(path));
  } catch (thrown) {
    await rm(folder, { recursive: true, force: true });
    throw thrown;
  }
}

/** Adds the files that a project lacks, and installs or upgrades its adapter. */
async function initExisting(
  folder: string,
  path: string,
  lang: string | undefined,
  print: Print,
): Promise<void> {
  const language = await detectLanguage(folder, shown(path), lang);
  const hadAdapter = await hasAdapter(folder, language);
  const additions = await convert(folder, language);
  const { files, name, notes = [] } = additions;
  const manifestName = await manifestNameOf(additions, folder);
  const upgrade = await planUpgrade(folder, language, manifestName);
  const changes = [...files.map(addition), ...upgrade.changes];
  await applyChanges(changes, folder, shown(path));

  for (const change of changes) print(`${verbOf(change)} ${change.path}`);
  const adapter = `the ${language} adapter`;
  if (changes.length === 0)
    print(
      `all files already exist, and ${adapter} is up to date (version ${upgrade.version})`,
    );
  if (hadAdapter && upgrade.changes.length > 0)
    print(`${adapter} is now version ${upgrade.version}; rebuild the module`);
  for (const warning of upgrade.warnings) print(`warning: ${warning}`);
  for (const note of notes) print(note);
  process.stdout.write(`${cdCommand(folder)}./build
function-wasm module run out/${upgrade.name ?? manifestName ?? name}.wasm
`);
}

function verbOf({ before, after }: Change): string {
  if (before === null) return "added";
  return after === null ? "removed" : "updated";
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
