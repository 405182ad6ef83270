import { quoted } from "../../common/errors.js";
import type {
  Digest,
  OciReference,
  SourceParsers,
} from "../../common/ports.js";
import { FileError } from "../files/error.js";
import {
  type Compositions,
  readCompositions,
  writeDigests,
} from "./compositions.js";
import { type NamedModule, placeText } from "./named-modules.js";
import {
  conflictText,
  findPatchedModules,
  isConflict,
} from "./overlay-conflicts.js";
import { requireReplaceable } from "./text-file.js";

type Parsers = Pick<SourceParsers, "parseReference">;

const FLAG = "--pin";

/**
 * Looks whether the files of `module push --pin` name what is to be published, and can be written: that
 * must not be known only when the module is there.
 * @param ref without digest
 * @throws FileError file-unreadable, file-invalid
 */
export async function requireNaming(
  locations: readonly string[],
  ref: OciReference,
  parsers: Parsers,
): Promise<void> {
  const found = await readAll(locations, parsers);
  const files = found.files.filter(({ modules }) =>
    modules.some((module) => names(module, ref)),
  );
  if (files.length === 0) throw namesNothing(found, ref);
  const conflict = (await findPatchedModules(found, locations)).find(
    (one) => names(one.module, ref) && isConflict(one, false),
  );
  if (conflict !== undefined)
    throw new FileError(
      "file-invalid",
      `${FLAG}: ${conflictText(conflict, "<digest>")}; nothing was published`,
    );
  await requireReplaceable(
    files.map(({ file }) => file),
    FLAG,
  );
}

/**
 * Writes the digest of what was published into the steps that name it.
 * @param ref without digest
 * @returns where
 * @throws FileError file-unreadable, file-invalid; then no file is changed
 */
export async function pinPublished(
  locations: readonly string[],
  ref: OciReference,
  digest: Digest,
  parsers: Parsers,
): Promise<readonly string[]> {
  const found = await readAll(locations, parsers);
  const digestOf = (module: NamedModule) =>
    names(module, ref) ? digest : null;
  await writeDigests(found, digestOf, parsers, FLAG);
  return found.modules
    .filter((module) => names(module, ref))
    .map(({ place }) => placeText(place));
}

async function readAll(
  locations: readonly string[],
  parsers: Parsers,
): Promise<Compositions> {
  const found = await readCompositions(locations, parsers);
  const [problem] = found.problems;
  if (problem === undefined) return found;
  const { cause, code, message } = problem;
  throw new FileError(code, `${FLAG}: ${message}`, { cause });
}

/** The digest of one tag is wrong beside another. */
function names({ ref }: NamedModule, published: OciReference): boolean {
  return ref.location === published.location && ref.tag === published.tag;
}

function namesNothing(
  { modules }: Compositions,
  { location, tag, text }: OciReference,
): FileError {
  const other = modules.find(({ ref }) => ref.location === location);
  const advice =
    other === undefined
      ? "write that into module.oci.ref of a step first"
      : `${placeText(other.place)} has ${quoted(other.ref.text, 1000)}: ${tag === null ? "publish it under that tag" : `write the tag ${tag} there first`}`;
  return new FileError(
    "file-invalid",
    `${FLAG}: no step names ${text}, and nothing was published; ${advice}`,
  );
}
