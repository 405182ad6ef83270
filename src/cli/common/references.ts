import { stat } from "node:fs/promises";

import { ConfigError } from "../../config/config.js";
import { quoted } from "../../common/errors.js";
import { createSourceParsers, type SchemeOptions } from "../../loader/index.js";
import type { OciReference } from "../../common/ports.js";
import { schemeOptions, type Settings } from "../../runtime/settings.js";

/**
 * The reference that an argument is.
 * @param form what messages say is expected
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
  // The parser repeats nothing of what may be a password.
  throw new ConfigError("flag-invalid", `reference: ${parsed.message}`);
}

const FULL_FORM = "registry/repository with a tag or a digest";

/**
 * A reference that leads to something.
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

/** The reference that an Input pins: its tag is for people. */
export function pinnedText(
  { location, tag }: OciReference,
  digest: string,
): string {
  return `${location}${tag === null ? "" : `:${tag}`}@${digest}`;
}

/** Whether an argument means a file and no reference. A directory may have the name of a repository. */
export async function isFile(subject: string): Promise<boolean> {
  if (/^\.{0,2}\//u.test(subject)) return true;
  return await stat(subject).then(
    (stats) => !stats.isDirectory(),
    () => false,
  );
}

/** The reference of an argument that is no file. Whoever misspells a file is told about files, too. */
export function readSubject(subject: string, config: Settings): OciReference {
  if (subject === "")
    throw new ConfigError(
      "flag-invalid",
      'expected the path of a file or a reference, got ""',
    );
  const scheme = schemeOptions(config);
  const parsed = createSourceParsers(scheme).parseReference(subject);
  if (parsed.kind === "ok" && !/[:@]/u.test(subject)) {
    throw new ConfigError(
      "flag-invalid",
      `${quoted(subject, 1000)} is no file here, and as a reference it has no tag and no digest`,
    );
  }
  return readFullReference(subject, scheme);
}
