import { createHash } from "node:crypto";

import type { Digest } from "../../common/ports.js";
import {
  type Authority,
  type Frontend,
  operations,
  type SignedManifest,
  type Surface,
} from "./manifest.js";

/** A value to encode. Fields that are undefined or empty lists are omitted. */
type Json =
  | string
  | bigint
  | boolean
  | undefined
  | readonly Json[]
  | { readonly [name: string]: Json };

/**
 * Returns the canonical encoding that a signature covers. It changes only when the manifest's
 * content does.
 */
export function canonicalBytes(manifest: SignedManifest): Buffer {
  return Buffer.from(encode(objectOf(manifest)));
}

/** SHA-256 of canonical bytes. */
export function digestOf(canonical: Uint8Array): Digest {
  return `sha256:${createHash("sha256").update(canonical).digest("hex")}`;
}

/** Returns the size of the canonical encoding of a manifest's `frontend` section, in bytes. */
export function frontendSize(frontend: Frontend): number {
  return Buffer.byteLength(encode(frontendObject(frontend)));
}

function objectOf(manifest: SignedManifest): Json {
  const { authority, endpoints, frontend, group, removed, workloads } =
    manifest;
  return {
    schema: "codefly/module-manifest/v1",
    binding: manifest.binding,
    alias: manifest.alias,
    kind: manifest.kind,
    generation: manifest.generation,
    removed: removed || undefined,
    host: { ...manifest.host },
    release: { ...manifest.release },
    workloads: sorted(workloads, ({ service }) => [service]).map(
      (workload) => ({
        ...workload,
      }),
    ),
    endpoints: sorted(endpoints, ({ name, service }) => [service, name]).map(
      (endpoint) => ({ ...endpoint }),
    ),
    frontend: frontend === null ? undefined : frontendObject(frontend),
    group: group === null ? undefined : { ...group },
    authority: authority === null ? undefined : authorityObject(authority),
  };
}

function frontendObject(frontend: Frontend): Json {
  const { payload, surfaces } = frontend;
  return {
    title: frontend.title,
    order: frontend.order,
    exposed_module: frontend.exposedModule,
    host_contract: frontend.hostContract,
    payload:
      payload === null
        ? undefined
        : {
            artifact: payload.artifact,
            digest: payload.digest,
            media_type: payload.mediaType,
          },
    surfaces: sorted(surfaces, ({ client, id }) => [client, id]).map(
      surfaceObject,
    ),
  };
}

function surfaceObject(surface: Surface): Json {
  return {
    ...surface,
    description: surface.description || undefined,
    events: sortedTexts(surface.events),
  };
}

function authorityObject(authority: Authority): Json {
  return {
    principal: authority.principal,
    bindings: sorted(authority.bindings, ({ id }) => [id]).map((binding) => ({
      id: binding.id,
      audience: binding.audience,
      operations: Object.fromEntries(
        operations.map((name) => [
          name,
          sortedTexts(binding.operations[name] ?? []),
        ]),
      ),
    })),
    queues: sortedTexts(authority.queues),
    namespaces: sortedTexts(authority.namespaces),
    resource_kinds: sortedTexts(authority.resourceKinds),
    installation_role: authority.installationRole || undefined,
    edge_dependencies: authority.edgeDependencies.map((dependency) => ({
      ...dependency,
    })),
  };
}

/** Sorts by UTF-8 bytes; JavaScript's default order compares UTF-16 code units. */
function sorted<T>(
  items: readonly T[],
  keysOf: (item: T) => readonly string[],
): T[] {
  return items
    .map((item) => ({
      item,
      keys: keysOf(item).map((key) => Buffer.from(key)),
    }))
    .sort((a, b) => compareAll(a.keys, b.keys))
    .map(({ item }) => item);
}

function sortedTexts(texts: readonly string[]): string[] {
  return sorted(texts, (text) => [text]);
}

function compareAll(a: readonly Buffer[], b: readonly Buffer[]): number {
  for (const [index, key] of a.entries()) {
    const order = Buffer.compare(key, b[index] ?? Buffer.alloc(0));
    if (order !== 0) return order;
  }
  return 0;
}

function encode(value: Json): string {
  if (typeof value === "string") return encodeText(value);
  if (typeof value === "object" && !isList(value)) {
    const fields = Object.entries(value)
      .filter(([, field]) => !isAbsent(field))
      // All field names are ASCII, so the default string order equals byte order.
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, field]) => `"${name}":${encode(field)}`);
    return `{${fields.join()}}`;
  }
  return isList(value) ? `[${value.map(encode).join()}]` : String(value);
}

function isAbsent(value: Json): boolean {
  return value === undefined || (isList(value) && value.length === 0);
}

function isList(value: Json): value is readonly Json[] {
  return Array.isArray(value);
}

/** Escapes the same characters as Go's encoding/json. */
function encodeText(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029]/gu,
    (character) =>
      `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
