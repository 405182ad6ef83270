import { stat } from "node:fs/promises";

import { ConfigError } from "../../config/config.js";
import { quoted } from "../../common/errors.js";
import { createSourceParsers, type SchemeOptions } from "../../loader/index.js";
import type { OciReference } from "../../common/ports.js";
import { schemeOptions, type Settings } from "../../runtime/settings.js";

/**
 * Parses an argument as an OCI reference.
 * @param form the expected form, for error messages
 * @throws ConfigError flag-invalid
 */
export function readReference(
  text: string,
  scheme: SchemeOptions,
  form: string,
): OciReference {
  if (text === "")
    throw new ConfigError(
      "flag-invalid",
      `reference: expected ${form}, got ""`,
    );
  const parsed = createSourceParsers(scheme, form).parseReference(text);
  if (parsed.kind === "ok") return parsed.value;
  // The parser's message never quotes text that may be a password.
  throw new ConfigError("flag-invalid", `reference: ${parsed.message}`);
}

const FULL_FORM = "registry/repository with a tag or a digest";

/**
 * Parses a reference that must have a tag or a digest.
 * @throws ConfigError flag-invalid
 */
export function readFullReference(
  text: string,
  scheme: SchemeOptions,
): OciReference {
  const ref = readReference(text, scheme, FULL_FORM);
  if (ref.tag !== null || ref.digest !== null) return ref;
  throw new ConfigError(
    "flag-invalid",
    `reference: expected a tag or a digest, got ${quoted(ref.text, 1000)}`,
  );
}

/** Formats a pinned reference. The tag is kept for readability. */
export function pinnedText(
  { location, tag }: OciReference,
  digest: string,
): string {
  return `${location}${tag === null ? "" : `:${tag}`}@${digest}`;
}

/**
 * Whether an argument is a file path rather than a reference. A directory is not treated as a file,
 * because its name may also be a repository name.
 */
export async function isFile(argument: string): Promise<boolean> {
  if (/^\.{0,2}\//u.test(argument)) return true;
  return await stat(argument).then(
    (stats) => !stats.isDirectory(),
    () => false,
  );
}

/**
 * Parses an argument that is not a file as a reference. The error mentions files too, in case a
 * file name is misspelled.
 */
export function readReferenceArgument(
  argument: string,
  config: Settings,
): OciReference {
  if (argument === "")
    throw new ConfigError(
      "flag-invalid",
      'expected the path of a file or a reference, got ""',
    );
  const scheme = schemeOptions(config);
  const parsed = createSourceParsers(scheme).parseReference(argument);
  if (parsed.kind === "ok" && !/[:@]/u.test(argument)) {
    throw new ConfigError(
      "flag-invalid",
      `${quoted(argument, 1000)} is neither an existing file nor a reference with a tag or digest`,
    );
  }
  return readFullReference(argument, scheme);
}
