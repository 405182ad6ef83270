import { createReadStream } from "node:fs";
import { resolve } from "node:path";
import { createInterface } from "node:readline";

import type { Digest } from "../../common/ports.js";
import { FileError, unlessInvalid } from "../files/error.js";
import {
  inputFilesAt,
  readUnlessUnrelated,
  reportUnread,
} from "../files/directories/input-files.js";
import { createSkipCounter } from "../files/directories/skipped.js";
import { selectByInput, type StepSelector } from "../files/objects/steps.js";
import { INPUTS } from "../files/directories/wanted.js";
import { realPathOf } from "../files/directories/list-files.js";
import { fileLabel, STDIN } from "../files/stdin.js";
import { applyEdits } from "../files/yaml/text-edits.js";
import { applyWarnings } from "./apply-warnings.js";
import { digestEdits } from "./digest-edits.js";
import {
  commandLine,
  exportEdit,
  overwriteWarning,
  type PatchFile,
  pinPatches,
} from "./export-patches.js";
import { isExport, withoutServerFields } from "./exports.js";
import { excludeFlag, printError, printWarning } from "./findings.js";
import {
  findModules,
  type FoundModules,
  locationText,
  type NamedModule,
  type ParsedFile,
  type Parsers,
  readCompositionText,
} from "./named-modules.js";
import {
  readStdin,
  readTextFile,
  replaceTexts,
  type TextFile,
} from "./text-file.js";

/** A line that has the API version of an Input outside a comment. */
const INPUT_API_VERSION = /^[^#]*wasm\.fn\.crossplane\.io\\?\/v\d/u;

/** The modules referenced in a set of files. */
export interface Compositions extends FoundModules {
  readonly files: readonly CompositionFile[];
  readonly selector: StepSelector;
  /** A summary of the skipped documents and steps, or "" if there are none. */
  readonly skipped: string;
  /** Errors for the files that could not be read. */
  readonly problems: readonly FileError[];
}

/** A file, and the modules that its steps name. */
export interface CompositionFile {
  readonly file: TextFile;
  readonly modules: readonly NamedModule[];
}

/**
 * Reads files and the YAML files in directories, as `validate` does. File errors are returned in
 * `problems`, not thrown.
 * @param warn if set, an invalid file in a directory is only a warning, unless it has an Input
 */
export async function readCompositions(
  locations: readonly string[],
  parsers: Parsers,
  exclude: readonly string[] = [],
  warn?: (text: string) => void,
): Promise<Compositions> {
  const problems: FileError[] = [];
  const filesInDirectories = new Set<string>();
  const collectErrors = async <T>(
    name: string,
    work: () => T[] | Promise<T[]>,
  ): Promise<T[]> => {
    try {
      return await work();
    } catch (thrown) {
      if (!(thrown instanceof FileError)) throw thrown;
      if (warn === undefined || !filesInDirectories.has(name)) {
        problems.push(thrown);
      } else if (
        thrown.code === "file-invalid" &&
        !(await namesInputApi(name))
      ) {
        warn(
          `${thrown.message}; the file was skipped, because it has no Input of wasm.fn.crossplane.io: silence this warning with ${excludeFlag(resolve(name))}`,
        );
      } else {
        problems.push(withExcludeAdvice(thrown, name));
      }
      return [];
    }
  };
  const skipped = createSkipCounter();
  const read: { file: TextFile; content: ParsedFile }[] = [];
  const seen = new Set<string>();
  for (const location of locations) {
    for (const name of await collectErrors(location, () =>
      inputFilesAt(location, INPUTS, { exclude }, skipped),
    )) {
      if (!locations.includes(name)) filesInDirectories.add(name);
      const path = await realPathOf(name);
      // Read a file only once, even if several arguments name it.
      if (seen.has(path)) continue;
      seen.add(path);
      const parse = async () => {
        const file = await (name === STDIN ? readStdin() : readTextFile(name));
        const content = readCompositionText(file.name, file.text, skipped);
        return [{ file, content }];
      };
      read.push(
        ...(await collectErrors(name, () =>
          readUnlessUnrelated(name, location, INPUTS, skipped, parse),
        )),
      );
    }
  }
  await reportUnread(locations, INPUTS, { exclude }, skipped);
  const selector = selectByInput(
    read.flatMap(({ content }) => content.containers),
  );
  const found: (FoundModules & CompositionFile)[] = [];
  for (const { content, file } of read)
    found.push(
      ...(await collectErrors(file.name, () => [
        { file, ...findModules(content, selector, skipped, parsers) },
      ])),
    );
  return {
    files: found,
    modules: found.flatMap(({ modules }) => modules),
    others: found.flatMap(({ others }) => others),
    selector,
    problems,
    skipped: skipped.text(),
  };
}

function withExcludeAdvice(error: FileError, file: string): FileError {
  if (error.message.includes("--exclude")) return error;
  return new FileError(
    error.code,
    `${error.message}; or skip the file with ${excludeFlag(resolve(file))}`,
    { cause: error.cause },
  );
}

/** Searches a file of any size and encoding. Removing NUL bytes makes UTF-16 searchable. */
async function namesInputApi(file: string): Promise<boolean> {
  const input = createReadStream(file, "latin1");
  try {
    for await (const line of createInterface({ input }))
      if (INPUT_API_VERSION.test(line.replaceAll("\0", ""))) return true;
    return false;
  } finally {
    input.destroy();
  }
}

/**
 * Writes digests into the files and preserves everything else, except the server's fields of an export.
 * For an export, also writes patches, and prints the command that applies them.
 * @param digestOf returns null to leave a module unchanged
 * @param flag the files' label in error messages
 * @param inRef whether a module without a digest gets it in `ref` rather than `expectedDigest`
 * @throws FileError file-unreadable, file-invalid; no file is changed in that case
 */
export async function writeDigests(
  { selector, files }: Compositions,
  digestOf: (module: NamedModule) => Digest | null,
  parsers: Parsers,
  flag: string,
  inRef = false,
): Promise<void> {
  const changes: { file: TextFile; text: string }[] = [];
  const warnings: string[] = [];
  const patches: PatchFile[] = [];
  for (const { file, modules } of files) {
    const wanted = modules.map((module) => digestOf(module));
    const objects = modules
      .filter((_, index) => wanted[index] !== null)
      .map(({ container }) => container);
    const pinned = withDigests(file, modules, wanted, selector, parsers, inRef);
    if (pinned === file.text) continue;
    const text = withoutServerFields(file.name, pinned);
    changes.push({ file, text });
    warnings.push(...applyWarnings(file.name, objects));
    if (!(await isExport(file.name, file.text))) continue;
    const edit = exportEdit(file, pinned);
    if (edit.changed.length === 0) continue;
    patches.push(...(await pinPatches(edit)));
    warnings.push(overwriteWarning(edit));
    if (text === pinned)
      warnings.push(
        `${fileLabel(file.name)} was rewritten before, so its patch cannot include your own edits, such as a new tag: make those in a new export`,
      );
  }
  if (changes.length > 0) await replaceTexts(changes, flag, patches);
  for (const warning of warnings) printWarning(warning);
  if (patches.length > 0)
    printError(`to apply the export's new pins, run: ${commandLine(patches)}`);
}

/**
 * Returns the file's text with the modules pinned to the given digests.
 * @throws FileError file-invalid if an anchor or merge key prevents the edit
 */
export function withDigests(
  { name, text }: Pick<TextFile, "name" | "text">,
  modules: readonly NamedModule[],
  digests: readonly (Digest | null)[],
  selector: StepSelector,
  parsers: Parsers,
  inRef = false,
): string {
  const byObject = new Map(
    modules.map(({ oci }, i) => [oci, digests[i] ?? null]),
  );
  const edits = [...byObject].flatMap(([oci, digest]) =>
    digest === null ? [] : digestEdits(text, oci, digest, inRef),
  );
  const result = applyEdits(text, edits);
  // Parse the result again: with aliases and merge keys, an edit can affect other modules or miss
  // the intended module.
  const written = unlessInvalid(() => {
    const skipped = createSkipCounter();
    const read = readCompositionText(name, result, skipped);
    return findModules(read, selector, skipped, parsers).modules;
  });
  for (const [i, module] of modules.entries()) {
    const digest = digests[i] ?? null;
    const wanted = new Set(digest === null ? module.digests : [digest]);
    const got = new Set(written?.[i]?.digests);
    if (got.size === wanted.size && [...got].every((each) => wanted.has(each)))
      continue;
    throw new FileError(
      "file-invalid",
      `${locationText(module.location)}: cannot change this digest alone, because an anchor or a merge key (<<) shares it: give the step its own module.oci with a ref`,
    );
  }
  return result;
}
