import { mkdir, rm } from "node:fs/promises";
import { basename, dirname, relative, resolve } from "node:path";

import { type Command, Option } from "commander";

import { errnoOf, errorText, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { BUILD_SCRIPT } from "./init/build-script.js";
import {
  addition,
  applyChanges,
  type Change,
  readContent,
} from "./init/changes.js";
import { BUILD_ADVICE, IncompleteEntryError } from "./init/conversion.js";
import { convert, detectLanguage } from "./init/convert.js";
import LANGUAGES from "./init/languages.json" with { type: "json" };
import { manifestNameOf } from "./init/manifest-name.js";
import { fixForChecks } from "./init/project-checks.js";
import { type NewFile, readSchemas, readTemplate } from "./init/template.js";
import { hasAdapter, planUpgrade } from "./init/upgrade.js";
import { exists, shownPath } from "./shared/project-files.js";
import { shellWord } from "./shared/shell-word.js";
import { withExitCode, type Print } from "../common/exit-code.js";
import { warningText } from "../common/diagnostics.js";

interface InitOptions {
  readonly lang?: string;
  readonly example?: string;
  readonly minimal?: boolean;
}

/** Adds `module init`, which creates, converts or upgrades a module project. */
export function addInitCommand(group: Command): void {
  group
    .command("init")
    .summary("create or upgrade a module project, or convert a function")
    .description(
      "Create a directory with a working module: source, unit test and sample inputs.",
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
    .option(
      "--minimal",
      "write an ordinary SDK function for `module build`, without the adapter and ./build",
    )
    .addHelpText("after", HELP)
    .action(async (path: string, options: InitOptions) => {
      process.exitCode = await withExitCode("module init", (print) =>
        init(path, options, print),
      );
    });
}

const HELP = `
Without --minimal, the project gets a copy of the adapter, and a ./build script that needs no CLI.
In the directory of a function that uses Crossplane's Go, Python or TypeScript SDK, the command
adds those files, and modifies no other. "module build" builds such a function without them.

If there is a copy, the command upgrades the adapter: wasmfn/ (in Rust, src/wasmfn.rs, src/wasmfn/
and src/fnv1.rs), build and .schemas/. It first copies adapter files that you edited to
.wasmfn-backup/, and never downgrades.

Examples:
  function-wasm module init greeter --lang go --minimal
  function-wasm module init database --example database --minimal
  function-wasm module init .

Exit codes:
  0  success
  2  error`;

async function init(
  path: string,
  { lang, example, minimal = false }: InitOptions,
  print: Print,
): Promise<void> {
  // `resolve` would turn an unset shell variable into the current directory.
  if (path === "") requireName(path);
  const folder = resolve(path);
  if (example !== undefined) {
    const files = await readTemplate(minimal ? `${example}-minimal` : example);
    await createProject(files, folder, path);
    if (minimal) {
      print(`${shownPath(path)} created with ${files.length} files`);
      printNextSteps(folder, MODULE_BUILD, example, " --xr xr.yaml");
      return;
    }
  }
  // An example has no adapter, so its copy is converted like any other function.
  if (await exists(folder)) {
    if (minimal)
      throw new FileError(
        "file-invalid",
        `--minimal: expected a new directory, but ${shownPath(path)} already exists: for an existing function, ${BUILD_ADVICE}`,
      );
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
  if (minimal && lang === "rust")
    throw new FileError(
      "file-invalid",
      "--minimal: expected --lang go, python or typescript, got rust: a Rust function uses the adapter as its SDK, so omit --minimal",
    );
  const files = minimal
    ? await readTemplate(`${lang}-minimal`, name)
    : [...(await readTemplate(lang, name)), ...(await readSchemas())];
  await createProject(files, folder, path);
  print(`${shownPath(path)} created with ${files.length} files`);
  const flags = " --xr xr.yaml --config '{greeting: hello}'";
  printNextSteps(folder, minimal ? MODULE_BUILD : "./build", name, flags);
}

const MODULE_BUILD = "function-wasm module build .";

function printNextSteps(
  folder: string,
  build: string,
  name: string,
  runFlags = "",
): void {
  process.stdout.write(`${cdCommand(folder)}${build}
function-wasm module run out/${name}.wasm${runFlags}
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
    await applyChanges(files.map(addition), folder, shownPath(path));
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
  const language = await detectLanguage(folder, shownPath(path), lang);
  const hadAdapter = await hasAdapter(folder, language);
  const additions = await convert(folder, language).catch((thrown: unknown) => {
    if (thrown instanceof IncompleteEntryError) print(thrown.remedy);
    throw thrown;
  });
  const { files, name, notes = [] } = additions;
  const found = await manifestNameOf(additions, folder);
  const plainName = found?.isPlain ? found.name : null;
  const upgrade = await planUpgrade(folder, language, plainName);
  const changes = [...files.map(addition), ...upgrade.changes];
  await applyChanges(changes, folder, shownPath(path));

  for (const change of changes) print(`${verbOf(change)} ${change.path}`);
  const adapter = `the ${language} adapter`;
  if (changes.length === 0)
    print(
      `all files already exist, and ${adapter} is up to date (version ${upgrade.version})`,
    );
  if (hadAdapter && upgrade.changes.length > 0)
    print(`${adapter} is now version ${upgrade.version}; rebuild the module`);
  for (const warning of upgrade.warnings) print(warningText(warning));
  for (const note of notes) print(note);
  const fix = changes.length > 0 ? await fixForChecks(folder, language) : null;
  if (fix !== null) print(`to keep the project's checks passing, run: ${fix}`);
  // The project may have a directory of that name.
  const hasScript = (await readContent(folder, BUILD_SCRIPT)) !== null;
  const build = hasScript ? "./build" : MODULE_BUILD;
  printNextSteps(folder, build, upgrade.name ?? found?.name ?? name);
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
        ? `${shownPath(path)} already exists: choose another name, or move it`
        : `cannot create ${shownPath(path)}: ${errorText(thrown)}`,
      { cause: thrown },
    );
  }
}

/** The `cd` command for a folder, or "" if it is the current directory. */
function cdCommand(folder: string): string {
  const path = relative("", folder);
  return path === "" ? "" : `cd ${shellWord(path)}\n`;
}
