import { quoted } from "../../../common/errors.js";
import type { Parsed } from "../../../common/ports.js";
import type { Environment } from "../../../config/config.js";

const VARIABLE = "SOURCE_DATE_EPOCH";
/** The last second of the year 9999, because RFC 3339 years have four digits. */
const MAX_SECONDS = 253_402_300_799;

/**
 * An artifact's creation time: SOURCE_DATE_EPOCH
 * (https://reproducible-builds.org/specs/source-date-epoch/), or else the Unix epoch as in ko and
 * Bazel, so that builds are reproducible. An empty variable is treated as unset.
 */
export function createdDate(env: Environment): Parsed<Date> {
  const text = env[VARIABLE] ?? "";
  if (text === "") return { kind: "ok", value: new Date(0) };
  const seconds = /^[0-9]{1,12}$/u.test(text) ? Number(text) : NaN;
  if (seconds <= MAX_SECONDS)
    return { kind: "ok", value: new Date(seconds * 1000) };
  return {
    kind: "error",
    message: `${VARIABLE}: expected a Unix timestamp in seconds, from 0 to ${MAX_SECONDS}, got ${quoted(text)}`,
  };
}
