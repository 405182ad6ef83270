import { quoted } from "../../common/errors.js";
import type { Digest, OciReference } from "../../common/ports.js";
import { FileError } from "../files/error.js";
import { refuseStdin } from "../files/stdin.js";
import {
  type Compositions,
  readCompositions,
  writeDigests,
} from "./compositions.js";
import { findConflicts } from "./conflicts.js";
import { messagesOf, printWarning } from "./findings.js";
import {
  locationText,
  type NamedModule,
  type Parsers,
} from "./named-modules.js";
import { requireReplaceable } from "./text-file.js";

const FLAG = "--pin";

/**
 * Checks that the files of `module push --pin` reference the module and are writable. Runs before
 * the push, so that a failure publishes nothing. Prints suspected conflicts as warnings.
 * @param ref without a digest
 * @throws FileError file-unreadable, file-invalid
 */
export async function requirePinnable(
  locations: readonly string[],
  ref: OciReference,
  parsers: Parsers,
  exclude: readonly string[] = [],
): Promise<void> {
  const found = await readAll(locations, parsers, exclude, printWarning);
  const files = found.files.filter(({ modules }) =>
    modules.some((module) => references(module, ref)),
  );
  if (files.length === 0) throw notReferencedError(found, ref);
  const findings = await findConflicts(found, locations, {
    exclude,
    inRef: false,
    digestOf: () => null,
  });
  const { conflicts, warnings } = messagesOf(
    findings.filter(({ module }) => references(module, ref)),
  );
  for (const warning of warnings) printWarning(warning);
  const [conflict] = conflicts;
  if (conflict !== undefined)
    throw new FileError(
      "file-invalid",
      `${FLAG}: ${conflict}; nothing was published`,
    );
  await requireReplaceable(
    files.map(({ file }) => file),
    FLAG,
  );
}

/**
 * Writes the published digest into the steps that reference the module.
 * @param ref without a digest
 * @returns the locations of those steps
 * @throws FileError file-unreadable, file-invalid; no file is changed in that case
 */
export async function pinPublished(
  locations: readonly string[],
  ref: OciReference,
  digest: Digest,
  parsers: Parsers,
  exclude: readonly string[] = [],
): Promise<readonly string[]> {
  // `requirePinnable` has printed the warnings.
  const found = await readAll(locations, parsers, exclude, () => undefined);
  const digestOf = (module: NamedModule) =>
    references(module, ref) ? digest : null;
  await writeDigests(found, digestOf, parsers, FLAG);
  return found.modules
    .filter((module) => references(module, ref))
    .map((module) => locationText(module.location));
}

async function readAll(
  locations: readonly string[],
  parsers: Parsers,
  exclude: readonly string[],
  warn: (text: string) => void,
): Promise<Compositions> {
  refuseStdin(FLAG, locations);
  const found = await readCompositions(locations, parsers, exclude, warn);
  const [problem] = found.problems;
  if (problem === undefined) return found;
  const { cause, code, message } = problem;
  throw new FileError(code, `${FLAG}: ${message}`, { cause });
}

/** The tag must match too, because the digest would be wrong for any other tag. */
function references({ ref }: NamedModule, published: OciReference): boolean {
  return ref.location === published.location && ref.tag === published.tag;
}

function notReferencedError(
  { modules }: Compositions,
  { location, tag, text }: OciReference,
): FileError {
  const other = modules.find(({ ref }) => ref.location === location);
  const advice =
    other === undefined
      ? "set module.oci.ref of a step to that reference first"
      : `${locationText(other.location)} has ${quoted(other.ref.text, 1000)}: ${tag === null ? "publish it under that tag" : `write the tag ${tag} there first`}`;
  return new FileError(
    "file-invalid",
    `${FLAG}: no step names ${text}, and nothing was published; ${advice}`,
  );
}
