import { existsSync } from "node:fs";

import type { OciReference } from "../../../common/ports.js";
import { createSourceParsers } from "../../../loader/index.js";
import { schemeOptions, type Settings } from "../../../runtime/settings.js";
import { failureText } from "../../common/error-text.js";
import type { Print } from "../../common/exit-code.js";
import { pinnedText, readFullReference } from "../../common/references.js";
import { FileError } from "../../files/error.js";
import { refuseSecondStdin } from "../../files/stdin.js";
import { readCompositions } from "../../pin/compositions.js";
import {
  locationText,
  type NamedModule,
  type Parsers,
} from "../../pin/named-modules.js";

/** A module to precompile. */
export interface Target {
  readonly ref: OciReference;
  /**
   * The location of the first step that uses the module; null for a reference on the command line.
   */
  readonly usedAt: string | null;
}

/**
 * Returns the distinct modules in the arguments: OCI references, files or directories with
 * Compositions, or `-` for stdin. Skips and prints steps without a literal OCI reference.
 * @throws ConfigError flag-invalid; FileError if a file is invalid or no module is found
 */
export async function readTargets(
  args: readonly string[],
  config: Settings,
  print: Print,
  exclude: readonly string[] = [],
): Promise<readonly Target[]> {
  const scheme = schemeOptions(config);
  const parsers = createSourceParsers(scheme, "registry/repository:tag");
  const locations = args.filter((arg) => isLocation(arg, parsers));
  const targets: Target[] = args
    .filter((arg) => !locations.includes(arg))
    .map((arg) => ({ ref: readFullReference(arg, scheme), usedAt: null }));
  refuseSecondStdin(locations);
  const found = await readCompositions(locations, parsers, exclude);
  for (const problem of found.problems.slice(0, -1))
    print(failureText(problem));
  const lastProblem = found.problems.at(-1);
  if (lastProblem !== undefined) throw lastProblem;
  for (const { location, reason } of found.others)
    print(`${locationText(location)}: skipped: ${reason}`);
  for (const module of found.modules)
    targets.push({
      ref: pinnedReference(module, parsers),
      usedAt: locationText(module.location),
    });
  // Finding no module is an error, so that an empty check cannot pass.
  if (targets.length === 0)
    throw new FileError(
      "file-invalid",
      `nothing to compile: expected a pipeline step or Input with module.oci.ref, got none${found.skipped && `; skipped: ${found.skipped}`}`,
    );
  if (found.skipped !== "") print(`skipped: ${found.skipped}`);
  const unique = new Map<string, Target>();
  for (const target of targets) {
    const { digest, location, tag } = target.ref;
    const key = `${location} ${digest ?? tag ?? ""}`;
    if (!unique.has(key)) unique.set(key, target);
  }
  return [...unique.values()];
}

/** A reference with a tag or digest is never a path. A missing file is still reported as a file. */
function isLocation(arg: string, parsers: Parsers): boolean {
  const parsed = parsers.parseReference(arg);
  if (
    parsed.kind === "ok" &&
    (parsed.value.tag ?? parsed.value.digest) !== null
  )
    return false;
  return existsSync(arg) || /^-$|^\.{0,2}\/|\/$|\.(?:ya?ml|json)$/u.test(arg);
}

/** The module that the runtime would run: a step's digest takes precedence over its tag. */
function pinnedReference(
  { digests, location, ref }: NamedModule,
  parsers: Parsers,
): OciReference {
  const [digest, other = digest] = digests;
  if (digest === undefined) return ref;
  const refuse = (problem: string) =>
    new FileError(
      "file-invalid",
      `${locationText(location)}: module.oci.expectedDigest: ${problem}`,
    );
  if (other !== digest) throw refuse(`expected the digest of ref, ${digest}`);
  const parsed = parsers.parseReference(pinnedText(ref, digest));
  if (parsed.kind === "error") throw refuse(parsed.message);
  return parsed.value;
}
