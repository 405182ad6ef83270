import { quoted } from "../../../common/errors.js";
import type { Parsed } from "../../../common/ports.js";

const VARIABLE = "SOURCE_DATE_EPOCH";
/** The last second of the year 9999: RFC 3339 has four digits for it. */
const MAX_SECONDS = 253_402_300_799;

/**
 * When something that is published was made, by its own account: at SOURCE_DATE_EPOCH
 * (https://reproducible-builds.org/specs/source-date-epoch/), else in 1970, as ko and Bazel have it, so
 * that the same input makes the same bytes. An empty variable counts as unset.
 */
export function createdDate(
  env: Readonly<Record<string, string | undefined>>,
): Parsed<Date> {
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
