/** Derives from an egress rule's literals the manifests that may get around its exceptions. */
import { hostAncestors, maxLevels } from "../entities.js";
import type { Literal } from "./comparisons.js";

export type Literals = Readonly<Record<"hosts" | "paths", readonly Literal[]>>;

/** The host or host pattern, and the path prefix, of a manifest's egress rule. */
type Target = Readonly<Record<"host" | "path", string>>;

/** An egress rule that an exception matches, and a wider one that covers its requests. */
export type Bypass = Readonly<Record<"narrow" | "wide", Target>>;

/**
 * Yields the candidates. Whether a policy admits them is not checked.
 * @param excepted the literals of an exception
 * @param selected the literals by which its rule applies
 */
export function* bypassesOf(
  excepted: Literals,
  selected: Literals,
): Generator<Bypass> {
  const hosts = [...selected.hosts.map(hostOf), "example.com"];
  const paths = [...selected.paths.map(pathOf), ""];
  for (const literal of excepted.hosts)
    for (const host of hostsMatching(literal, hosts))
      for (const pattern of patternsCovering(host))
        for (const path of [...paths, ...excepted.paths.map(pathOf)])
          yield { narrow: { host, path }, wide: { host: pattern, path } };
  for (const literal of excepted.paths)
    for (const path of pathsMatching(literal, paths))
      for (const prefix of prefixesCovering(path))
        for (const host of [...hosts, ...excepted.hosts.map(hostOf)])
          yield { narrow: { host, path }, wide: { host, path: prefix } };
}

/** Returns a host that a manifest's host or pattern covers. */
export function hostIn(pattern: string): string {
  return pattern.replace(/^\*\./u, "any.");
}

function hostOf(literal: Literal): string {
  return literal.join("any");
}

function hostsMatching(literal: Literal, domains: readonly string[]): string[] {
  // No pattern covers an address, and "\*.*" excludes every pattern.
  if (/^[\d.*]*$/u.test(literal.join(""))) return [];
  const host = hostOf(literal);
  if (literal.at(-1) !== "") return [host];
  const start = host.replace(/\.?any$/u, "");
  return domains.map((domain) => `${start}.${domain.replace(/^\*\./u, "")}`);
}

function patternsCovering(host: string): string[] {
  return (hostAncestors(host) ?? []).filter((name) => name.startsWith("*."));
}

function pathOf(literal: Literal): string {
  const path = literal.join("").replaceAll("//", "/any/");
  return path === "" || path.startsWith("/") ? path : `/${path}`;
}

function pathsMatching(
  literal: Literal,
  prefixes: readonly string[],
): string[] {
  const path = pathOf(literal);
  // An exception for "" or "/" demands a narrower prefix.
  if (path.length <= 1) return [];
  if (literal[0] !== "") return [path];
  return prefixes.map((prefix) => prefix.replace(/\/$/u, "") + path);
}

/** Lists each prefix with and without its last slash. */
function prefixesCovering(path: string): string[] {
  return [...path.matchAll(/\//gu)]
    .slice(0, maxLevels)
    .flatMap(({ index }) => [path.slice(0, index), path.slice(0, index + 1)])
    .filter((prefix) => prefix !== path);
}
