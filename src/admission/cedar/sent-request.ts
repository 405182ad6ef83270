/** The Cedar entity that describes a module's HTTP request to the rules of `rules/egress-rules.ts`. */
import { unescape } from "node:querystring";

import type { EntityJson } from "@cedar-policy/cedar-wasm";

import {
  hasDotSegment,
  hasEncodedSeparator,
} from "../../util/formats/ambiguous-path.js";
import type { AuthorizationRequest } from "./actions/requests.js";
import { hostAncestors } from "./entities.js";

/** The schema does not declare this type, so no policy can refer to it. */
export const sentRequestUid = { type: "SentRequest", id: "self" };

type GrantRequest = Extract<AuthorizationRequest, { action: "grantEgress" }>;

/**
 * The path attributes end with an added `/`, so that one pattern matches a path and those below it.
 * An ambiguous path has neither, so a `forbid` that tests it fails to evaluate, which denies.
 * @param granted the egress rule that admits the request
 */
export function sentRequestEntity(
  granted: GrantRequest,
  { host, path }: NonNullable<GrantRequest["sent"]>,
): EntityJson {
  const { method, port, scheme } = granted;
  const decoded = decodePath(path);
  const isAmbiguous =
    hasDotSegment(decoded) ||
    // The end of a parameter depends on whether the server decodes the separator first.
    (hasEncodedSeparator(path) && decoded.includes(";"));
  const attrs = {
    hostPatterns: patternsBetween(granted.host, host),
    pathPrefix: granted.path,
    grantedHost: granted.host,
    grantedResource: { __entity: { type: "HostPattern", id: granted.host } },
    grantedContext: { method, path: granted.path, scheme, port },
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

/** Also decodes repeated escapes such as `%2561`, because a proxy and its server may each decode. */
function decodePath(path: string): string {
  const escapedOnce = path.replace(/%(?:25)+(?=[\da-f]{2})/giu, "%");
  return unescape(escapedOnce).replaceAll("\\", "/");
}

/** Lists the patterns that match `host` and are no wider than the granted one. */
function patternsBetween(granted: string, host: string): string[] {
  if (!granted.startsWith("*.")) return [];
  return [host, ...(hostAncestors(host) ?? [])].filter(
    (name) => name.startsWith("*.") && name.endsWith(granted.slice(1)),
  );
}
