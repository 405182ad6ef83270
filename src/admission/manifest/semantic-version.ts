import semver from "semver";

import { quoted } from "../../common/errors.js";
import type { Parsed } from "../../common/ports.js";

/** Parses a semantic version and strips an optional leading `v`. */
export function parseVersion(text: string): Parsed<string> {
  const version = text.replace(/^v/u, "");
  // semver also accepts whitespace and `=` around a version.
  if (/^\d.*[\dA-Za-z-]$/u.test(version) && semver.valid(version) !== null)
    return { kind: "ok", value: version };
  return {
    kind: "error",
    message: `expected a semantic version such as "1.2.3", got ${quoted(text)}`,
  };
}

/** Like {@link parseVersion}, but also accepts short forms: `v1` is 1.0.0, and `0.2` is 0.2.0. */
export function parseShortVersion(text: string): Parsed<string> {
  const isShort = /^v?\d+(?:\.\d+)?$/u.test(text);
  const whole = isShort ? `${text}${text.includes(".") ? ".0" : ".0.0"}` : text;
  const version = parseVersion(whole);
  return version.kind === "ok" ? version : parseVersion(text);
}
