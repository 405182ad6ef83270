/** The Cedar entity that describes a module's HTTP request to the rules of `rules/egress-rules.ts`. */
import { unescape } from "node:querystring";

import type { EntityJson } from "@cedar-policy/cedar-wasm";

import {
  hasDotSegment,
  hasEncodedSeparator,
} from "../../util/formats/ambiguous-path.js";
import { hostAncestors } from "./entities.js";

/** The schema does not declare this type, so no policy can refer to it. */
export const sentRequestUid = { type: "SentRequest", id: "self" };

interface HostAndPath {
  readonly host: string;
  readonly path: string;
}

/**
 * The path attributes end with an added `/`, so that one pattern matches a path and those below it.
 * An ambiguous path has neither, so a `forbid` that tests it fails to evaluate, which denies.
 * @param granted the host or pattern, and the path prefix, of the egress rule that admits the request
 */
export function sentRequestEntity(
  granted: HostAndPath,
  { host, path }: HostAndPath,
): EntityJson {
  const decoded = decodePath(path);
  const isAmbiguous =
    hasDotSegment(decoded) ||
    // The end of a parameter depends on whether the server decodes the separator first.
    (hasEncodedSeparator(path) && decoded.includes(";"));
  const attrs = {
    hostPatterns: patternsBetween(granted.host, host),
    pathPrefix: granted.path,
    ...(!isAmbiguous && {
      path: `${path}/`,
      normalizedPath: `${normalizePath(path)}/`,
    }),
  };
  return { uid: sentRequestUid, attrs, parents: [] };
}

/**
 * Returns a path as the most lenient server routes it: decoded, in lower case, and without
 * parameters (`;x`) or repeated slashes.
 */
export function normalizePath(path: string): string {
  return decodePath(path)
    .toLowerCase()
    .replace(/;[^/]*/gu, "")
    .replace(/\/{2,}/gu, "/");
}

function decodePath(path: string): string {
  return unescape(path).replaceAll("\\", "/");
}

/** Lists the patterns that match `host` and are no wider than the granted one. */
function patternsBetween(granted: string, host: string): string[] {
  if (!granted.startsWith("*.")) return [];
  return [host, ...(hostAncestors(host) ?? [])].filter(
    (name) => name.startsWith("*.") && name.endsWith(granted.slice(1)),
  );
}
