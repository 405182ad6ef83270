import { isIP } from "node:net";

import type {
  CedarValueJson,
  EntityJson,
  EntityUidJson,
} from "@cedar-policy/cedar-wasm";

/** A resource in Cedar's terms, with the entities that its rules may look at. */
export interface CedarResource {
  readonly resource: EntityUidJson;
  readonly entities: EntityJson[];
}

/** The attributes of a question's context. */
export type CedarContext = Record<string, CedarValueJson>;

/** A module's canonical location; null when it has too many levels. */
export function repositoryEntity(location: string): CedarResource | null {
  return entityIn("Repository", location, repositoryAncestors(location), {});
}

/** A host, or `*.domain`; null when it has too many levels. */
export function hostEntity(host: string): CedarResource | null {
  return entityIn("HostPattern", host, hostAncestors(host), { host });
}

/** `<group>/<Kind>`, which is in its group. */
export function kindEntity(kind: string): CedarResource {
  const group = kind.slice(0, kind.indexOf("/"));
  const uid = { type: "Kind", id: kind };
  const parents = [{ type: "Group", id: group }];
  return { resource: uid, entities: [{ uid, attrs: {}, parents }] };
}

/** A resource of which rules know the id alone. */
export function bareEntity(
  type: "Capability" | "Credential",
  id: string,
): CedarResource {
  return { resource: { type, id }, entities: [] };
}

/** A resource whose id is also an attribute, because `like` cannot match an id. */
export function namedEntity(
  type: "Condition" | "ContextKey",
  attribute: string,
  id: string,
): CedarResource | null {
  return entityIn(type, id, [], { [attribute]: id });
}

function entityIn(
  type: string,
  id: string,
  ancestors: readonly string[] | null,
  attrs: EntityJson["attrs"],
): CedarResource | null {
  if (ancestors === null) return null;
  const uid = { type, id };
  const parents = ancestors.map((ancestor) => ({ type, id: ancestor }));
  return { resource: uid, entities: [{ uid, attrs, parents }] };
}

/**
 * How many segments a location, or labels a host, may have. No registry or name server takes as
 * many; a longer one would give Cedar an entity for each, every one nearly as long as the whole.
 */
export const maxLevels = 128;

/**
 * What a `Repository` is in, besides itself: every prefix of its canonical location that ends at a
 * `/`, written with and without that slash, so that `ghcr.io/example-evil` is never under
 * `ghcr.io/example`. The scheme of a URL is no such prefix.
 * @returns null when the location has more than {@link maxLevels} segments
 */
export function repositoryAncestors(location: string): string[] | null {
  const ancestors = new Set<string>();
  const schemeEnd = location.indexOf("://");
  let slash = location.indexOf("/", schemeEnd === -1 ? 0 : schemeEnd + 3);
  for (let level = 1; slash !== -1; level++) {
    if (level > maxLevels) return null;
    ancestors.add(location.slice(0, slash));
    ancestors.add(location.slice(0, slash + 1));
    slash = location.indexOf("/", slash + 1);
  }
  if (!location.endsWith("/")) ancestors.add(`${location}/`);
  ancestors.delete(location);
  return [...ancestors];
}

/**
 * What a `HostPattern` is in, besides itself: every domain above it, and `*.` of each of those,
 * which stands for the names under it. `*.example.com` is in `example.com`; `example.com` is not in
 * `*.example.com`. An IP address is in nothing.
 * @returns null when the host has more than {@link maxLevels} labels
 */
export function hostAncestors(host: string): string[] | null {
  if (isAddress(host)) return [];
  const ancestors = new Set<string>();
  let dot = host.indexOf(".");
  for (let level = 1; dot !== -1; level++) {
    if (level > maxLevels) return null;
    const domain = host.slice(dot + 1);
    ancestors.add(domain);
    ancestors.add(`*.${domain}`);
    dot = host.indexOf(".", dot + 1);
  }
  ancestors.delete(host);
  return [...ancestors];
}

function isAddress(host: string): boolean {
  return host.startsWith("[") || isIP(host) !== 0;
}
