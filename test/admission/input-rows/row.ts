import type { InputCeilings } from "../../../src/admission/index.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../../src/util/formats/json.js";

/** A test Input. */
export interface InputRow {
  readonly name: string;
  /** Omits apiVersion and kind, unless the row tests them. */
  readonly fields: JsonObject;
  /** Whether the runtime has --allow-unpinned-tags; default false. */
  readonly allowUnpinnedTags?: boolean;
}

export interface RefusedRow extends InputRow {
  /**
   * Part of the expected error message, which proves that the row is refused for the intended
   * reason.
   */
  readonly wantMessage: string;
}

/** Operator limits that no test Input exceeds. */
export const CEILINGS: InputCeilings = {
  timeoutMs: Infinity,
  timeoutText: "unlimited",
  memoryBytes: Infinity,
  memoryText: "everything",
  moduleDirSet: true,
  allowUnpinnedTags: false,
};

export const HEX = "0123456789abcdef".repeat(4);
export const DIGEST = `sha256:${HEX}`;
export const OTHER_DIGEST = `sha256:${"f".repeat(64)}`;
export const POLICY = "permit (principal, action, resource);";
export const MODULE_URL = "https://example.com/fn.wasm";
export const TYPES = ["OCI", "HTTP", "Path"] as const;

const OBJECT_OF_TYPE: Readonly<Record<(typeof TYPES)[number], JsonObject>> = {
  OCI: { oci: { ref: `ghcr.io/example/greeter:v1@${DIGEST}` } },
  HTTP: { http: { url: MODULE_URL, digest: DIGEST } },
  Path: { path: "greeter.wasm" },
};

/** The source field of `module` for a type. */
export function objectOf(type: (typeof TYPES)[number]): JsonObject {
  return OBJECT_OF_TYPE[type];
}

export function pathModule(extra: JsonObject = {}): JsonObject {
  return { module: { type: "Path", ...objectOf("Path"), ...extra } };
}

export function ociModule(extra: JsonObject = {}): JsonObject {
  return within("oci", { module: { type: "OCI", ...objectOf("OCI") } }, extra);
}

/** An OCI module whose reference has no digest. */
export function taggedModule(extra: JsonObject = {}): JsonObject {
  return ociModule({ ref: "ghcr.io/example/greeter:v1", ...extra });
}

export function httpModule(extra: JsonObject = {}): JsonObject {
  const module = { type: "HTTP", ...objectOf("HTTP") };
  return within("http", { module }, extra);
}

/** A `module.from` step, with the compositionPolicy that it requires. */
export function fromModule(
  type: (typeof TYPES)[number],
  extra: JsonObject = {},
): JsonObject {
  const module = { type, from: "status.module", ...extra };
  return { module, compositionPolicy: POLICY };
}

export function withLimits(limits: JsonValue): JsonObject {
  return { ...pathModule(), limits };
}

export function withEnv(env: JsonValue): JsonObject {
  return { ...pathModule(), env };
}

/** A step with the restricted profile. */
export function restricted(fields: JsonObject = {}): JsonObject {
  return { ...pathModule(), profile: "restricted", ...fields };
}

/** Creates a row for each value of one field. The error message must name that field. */
export function rowsOf<V extends JsonValue>(
  field: string,
  values: readonly V[],
  fieldsWith: (value: V) => JsonObject,
): RefusedRow[] {
  return values.map((value) => ({
    name: `${field} ${abbreviate(value)}`,
    fields: fieldsWith(value),
    wantMessage: field,
  }));
}

function abbreviate(value: JsonValue): string {
  const text = JSON.stringify(value);
  if (text.length <= 80) return text;
  return `${text.slice(0, 40)}… of ${String(text.length)} characters`;
}

function within(
  name: string,
  { module }: { module: JsonObject },
  extra: JsonObject,
): JsonObject {
  const object = module[name];
  const base = isJsonObject(object) ? object : {};
  return { module: { ...module, [name]: { ...base, ...extra } } };
}
