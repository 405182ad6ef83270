import {
  hasDotSegment,
  hasEncodedSeparator,
} from "../../util/formats/ambiguous-path.js";
import { quoted } from "../../common/errors.js";
import type { Parsed } from "../../common/ports.js";

/** Unescaped URL path characters, and percent escapes. */
const PATH = /^\/(?:[\w\-.~!$&'()*+,;=:@/]|%[0-9a-f]{2})*$/iu;

/**
 * Parses a URL path prefix, which must be in normalized form. Refuses anything that a server could
 * interpret as a different path: dot segments with or without parameters (`..;x`), backslashes, and
 * percent-encoded slashes and dots.
 */
export function parsePathPrefix(text: string): Parsed<string> {
  const problem = problemOf(text);
  if (problem === undefined) return { kind: "ok", value: text };
  return {
    kind: "error",
    message: `expected a path such as "/v1/", got ${quoted(text)}: ${problem}`,
  };
}

function problemOf(text: string): string | undefined {
  if (!text.startsWith("/")) return 'it does not start with "/"';
  if (/[?#]/u.test(text)) return "it has a query or a fragment";
  if (text.includes("\\")) return "it has a backslash";
  if (hasDotSegment(text)) return 'it has a segment "." or ".."';
  if (hasEncodedSeparator(text))
    return "it has an escaped slash, backslash or dot";
  if (!PATH.test(text) || new URL(`http://h${text}`).pathname !== text)
    return "it has characters that a URL escapes";
  return undefined;
}
