import type { EntityUidJson, PolicyJson } from "@cedar-policy/cedar-wasm";

import { quoted } from "../../common/errors.js";
import { objectsIn } from "./rules/rule-parts.js";

const DOCKER_HUB_NAMES = new Set([
  "docker.io",
  "registry-1.docker.io",
  "registry.hub.docker.com",
]);

/**
 * Returns an error message if a rule names a non-canonical entity; otherwise null. Cedar compares
 * IDs exactly, so such a rule never matches: a `forbid` would forbid nothing, and a signature would
 * never be required.
 */
export function literalProblem(policy: PolicyJson): string | null {
  for (const { type, id } of entitiesIn(policy)) {
    const problem = problemOf(type, id);
    if (problem !== null) return `${type}::${quoted(id)}: ${problem}`;
  }
  return null;
}

export interface Entity {
  readonly type: string;
  readonly id: string;
}

function problemOf(type: string, id: string): string | null {
  switch (type) {
    case "Repository":
      return repositoryProblem(id);
    case "HostPattern":
      return hostProblem(id);
    case "Request":
      return id === "self" ? null : 'expected Request::"self", the only one';
    case "Module":
      return id === "module" ? null : 'expected Module::"module", the only one';
    case "Kind":
      return kindProblem(id);
    case "Group":
      return groupProblem(id);
    default:
      return null;
  }
}

function kindProblem(id: string): string | null {
  const [group = "", kind, ...more] = id.split("/");
  if (kind === undefined)
    return `expected a group first, such as ${quoted(`core/${id}`)}`;
  if (more.length > 0)
    return `omit the version: ${quoted(`${group}/${more.at(-1) ?? ""}`)}`;
  if (kind === "" || kind === "*")
    return `expected a kind after the group; for all of them write resource in Group::${quoted(group)}`;
  return groupProblem(group);
}

function groupProblem(id: string): string | null {
  if (id === "" || /^v\d+(?:(?:alpha|beta)\d+)?$/u.test(id))
    return 'the group of Secrets and ConfigMaps is "core"';
  if (id.includes("*")) return 'expected a whole group, without "*"';
  if (id.includes("/")) return "a group has no version";
  return id === id.toLowerCase() ? null : "a group must be lower case";
}

function repositoryProblem(id: string): string | null {
  if (id.includes("*"))
    return 'a location cannot contain "*": name its prefix instead';
  if (/[?#\s]|^[^/]*@|:\/\/.*@/u.test(id))
    return "expected registry/repository or scheme://host/path, without user, query or whitespace";
  const scheme = /^(?<scheme>[^/]*):\/\//u.exec(id)?.groups?.["scheme"];
  const rest = scheme === undefined ? id : id.slice(scheme.length + 3);
  const [host = ""] = rest.split("/", 1);
  if (scheme !== undefined && scheme !== "https" && scheme !== "http")
    return "expected https:// or http://, in lower case";
  const defaultPort = scheme === "http" ? ":80" : ":443";
  if (host.endsWith(defaultPort))
    return `omit the default port: ${quoted(host.slice(0, -defaultPort.length))}`;
  const name = nameProblem(host);
  if (name !== null) return name;
  if (scheme !== undefined) return null;
  if (!/[.:]/u.test(host) && host !== "localhost")
    return 'expected a registry first, such as "index.docker.io/library"';
  if (DOCKER_HUB_NAMES.has(host))
    return 'Docker Hub is "index.docker.io", and its own images are under "index.docker.io/library"';
  const untagged = host + rest.slice(host.length).replace(/[:@].*/u, "");
  if (untagged !== rest) return `omit the tag or digest: ${quoted(untagged)}`;
  return rest === rest.toLowerCase() ? null : "a repository must be lower case";
}

export function hostProblem(id: string): string | null {
  const name = id.startsWith("*.") ? id.slice(2) : id;
  if (name.includes("*"))
    return 'expected a host, or "*." and a domain, with no other "*"';
  if (/[/\s]/u.test(name)) return "expected a host without scheme and path";
  if (!name.startsWith("[") && /:\d+$/u.test(name) && !/:.*:/u.test(name))
    return "the port is context.port, not part of the host";
  return nameProblem(name);
}

function nameProblem(host: string): string | null {
  if (host === "" || host.startsWith(".")) return "expected a host";
  if (host !== host.toLowerCase()) return "a host must be lower case";
  if (/\.(?::\d+)?$/u.test(host)) return "a host must not end with a dot";
  return null;
}

/** Lists every entity in a rule's scope and conditions, except the actions in its scope. */
export function entitiesIn({
  principal,
  resource,
  conditions,
}: PolicyJson): Entity[] {
  const entities = [...objectsIn([principal, resource, conditions])]
    .map(entityOf)
    .filter((entity) => entity !== null);
  return entities.reverse();
}

/** Cedar's JSON writes an entity as `{type, id}`, wrapped in `__entity` inside conditions. */
function entityOf(value: object): Entity | null {
  const { type, id } = value as Partial<Extract<EntityUidJson, Entity>>;
  return typeof type === "string" && typeof id === "string"
    ? { type, id }
    : null;
}
