import { isIP } from "node:net";

import type {
  CedarValueJson,
  EntityJson,
  EntityUidJson,
} from "@cedar-policy/cedar-wasm";

/** A Cedar resource, with the entities that rules may read. */
export interface CedarResource {
  readonly resource: EntityUidJson;
  readonly entities: EntityJson[];
}

/** The context attributes of an authorization request. */
export type CedarContext = Record<string, CedarValueJson>;

/** The entity for a module's canonical location; null if it has too many path segments. */
export function repositoryEntity(location: string): CedarResource | null {
  return entityIn("Repository", location, repositoryAncestors(location), {});
}

/** The entity for a host or `*.domain`; null if it has too many labels. */
export function hostEntity(host: string): CedarResource | null {
  return entityIn("HostPattern", host, hostAncestors(host), { host });
}

/** The entity for `<group>/<Kind>`. Its parent is the group. */
export function kindEntity(kind: string): CedarResource {
  const group = kind.slice(0, kind.indexOf("/"));
  const uid = { type: "Kind", id: kind };
  const parents = [{ type: "Group", id: group }];
  return { resource: uid, entities: [{ uid, attrs: {}, parents }] };
}

/** A resource that has only an ID: no attributes or parents. */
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
 * The maximum number of segments in a location or labels in a host. No registry or DNS server
 * accepts that many, and each level adds an ancestor entity whose ID is nearly as long as the whole
 * name.
 */
export const maxLevels = 128;

/**
 * Lists a `Repository`'s ancestors: every prefix of its canonical location that ends at a `/`, with
 * and without that slash. `ghcr.io/example-evil` is therefore never under `ghcr.io/example`. A
 * URL's scheme is not an ancestor.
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
 * Lists a `HostPattern`'s ancestors: every parent domain, with and without `*.`. So `*.example.com`
 * is in `example.com`, but `example.com` is not in `*.example.com`. An IP address has no ancestors.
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
