import type { Digest, SourceParsers } from "../../common/ports.js";
import { FileError } from "../files/error.js";
import { yamlFilesBelow } from "../files/text.js";
import { createPassedOver } from "../files/skipped.js";
import { chooseByInput, type StepChoice } from "../files/steps.js";
import { applyEdits, digestEdits } from "./digest-edits.js";
import {
  findModules,
  type Found,
  type NamedModule,
  placeText,
  readCompositionText,
  type ReadText,
} from "./named-modules.js";
import {
  readStdin,
  readTextFile,
  realPathOf,
  replaceTexts,
  type TextFile,
} from "./text-file.js";

type Parsers = Pick<SourceParsers, "parseReference">;

/** What files have that name modules. */
export interface Compositions extends Found {
  readonly files: readonly CompositionFile[];
  readonly choice: StepChoice;
  /** Documents and steps that are not ours; "" = none. */
  readonly passedOver: string;
  /** Why some are missing here. */
  readonly problems: readonly FileError[];
}

/** A file, and the modules that its steps name. */
export interface CompositionFile {
  readonly file: TextFile;
  readonly modules: readonly NamedModule[];
}

/**
 * Reads files, and the YAML files in directories, as `validate` does.
 * @param stdin what the location `-` stands for
 * @throws nothing that is about one of the files
 */
export async function readCompositions(
  locations: readonly string[],
  parsers: Parsers,
  stdin?: () => AsyncIterable<Uint8Array>,
): Promise<Compositions> {
  const problems: FileError[] = [];
  const attempt = async <T>(work: () => T[] | Promise<T[]>): Promise<T[]> => {
    try {
      return await work();
    } catch (thrown) {
      if (!(thrown instanceof FileError)) throw thrown;
      problems.push(thrown);
      return [];
    }
  };
  const passedOver = createPassedOver();
  const read: { file: TextFile; content: ReadText }[] = [];
  const seen = new Set<string>();
  for (const location of locations) {
    const stream = location === "-" ? stdin?.() : undefined;
    for (const name of stream
      ? [location]
      : await attempt(() => yamlFilesBelow(location))) {
      const path = await realPathOf(name);
      // A file that is named twice has one text.
      if (seen.has(path)) continue;
      seen.add(path);
      read.push(
        ...(await attempt(async () => {
          const file = await (stream ? readStdin(stream) : readTextFile(name));
          const content = readCompositionText(file.name, file.text, passedOver);
          return [{ file, content }];
        })),
      );
    }
  }
  const choice = chooseByInput(read.flatMap(({ content }) => content.holders));
  const found: (Found & CompositionFile)[] = [];
  for (const { content, file } of read)
    found.push(
      ...(await attempt(() => [
        { file, ...findModules(content, choice, passedOver, parsers) },
      ])),
    );
  return {
    files: found,
    modules: found.flatMap(({ modules }) => modules),
    others: found.flatMap(({ others }) => others),
    ...{ choice, problems },
    passedOver: passedOver.text(),
  };
}

/**
 * Writes digests into the files, and changes nothing else in them.
 * @param digestOf null = the module stays as it is
 * @param flag what messages call the files
 * @param inRef whether a module without a digest gets it in `ref` rather than `expectedDigest`
 * @throws FileError file-unreadable, file-invalid; then no file is changed
 */
export async function writeDigests(
  { choice, files }: Compositions,
  digestOf: (module: NamedModule) => Digest | null,
  parsers: Parsers,
  flag: string,
  inRef = false,
): Promise<void> {
  const changes = files
    .map(({ file, modules }) => {
      const wanted = modules.map((module) => digestOf(module));
      const text = withDigests(file, modules, wanted, choice, parsers, inRef);
      return { file, text };
    })
    .filter(({ file, text }) => text !== file.text);
  if (changes.length > 0) await replaceTexts(changes, flag);
}

/**
 * A text in which modules have these digests.
 * @throws FileError file-invalid when that cannot be written there
 */
export function withDigests(
  { name, text }: Pick<TextFile, "name" | "text">,
  modules: readonly NamedModule[],
  digests: readonly (Digest | null)[],
  choice: StepChoice,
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
  // Aliases and merge keys can have a change reach further than its place, or not as far.
  const written = readAgain(name, result, choice, parsers);
  for (const [i, module] of modules.entries()) {
    const digest = digests[i] ?? null;
    const wanted = new Set(digest === null ? module.digests : [digest]);
    const got = new Set(written[i]?.digests);
    if (got.size === wanted.size && [...got].every((each) => wanted.has(each)))
      continue;
    throw new FileError(
      "file-invalid",
      `${placeText(module.place)}: its digest cannot be changed by itself, because an anchor or a merge key (<<) shares it: write module.oci with a ref of its own into the step`,
    );
  }
  return result;
}

function readAgain(
  name: string,
  text: string,
  choice: StepChoice,
  parsers: Parsers,
): readonly NamedModule[] {
  const passedOver = createPassedOver();
  try {
    const read = readCompositionText(name, text, passedOver);
    return findModules(read, choice, passedOver, parsers).modules;
  } catch (thrown) {
    if (thrown instanceof FileError) return [];
    throw thrown;
  }
}
