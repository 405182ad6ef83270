/** The API server's rules for the most often composed built-in kinds, where no schema states them. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../../common/errors.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import type { TypeMeta } from "../../files/objects/kubernetes-object.js";
import { groupOf, isBuiltInGroup, type KindDefinition } from "../kinds.js";
import { pathText, unmetPaths, valueAt } from "../overrides.js";
import { type FieldError, fieldError } from "./field-error.js";
import {
  DNS_SUBDOMAIN,
  isDnsLabel,
  type NameRule,
  nonStringKeys,
  PATH_SEGMENT,
} from "./metadata.js";
import { fieldSchema, OPEN } from "./structural-schema.js";

const MAX_DATA_BYTES = 1024 * 1024;
const DATA_KEY = /^(?!\.$|\.\.)[\w.-]{1,253}$/u;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/u;

/** The encoding of each field that holds data. For a Secret, the later field takes precedence. */
const DATA_FIELDS = new Map<string, Record<string, "base64" | "utf8">>([
  ["ConfigMap", { data: "utf8", binaryData: "base64" }],
  ["Secret", { data: "base64", stringData: "utf8" }],
]);

/** The keys that a Secret of each type must have. */
const REQUIRED_KEYS = new Map([
  ["kubernetes.io/dockercfg", [".dockercfg"]],
  ["kubernetes.io/dockerconfigjson", [".dockerconfigjson"]],
  ["kubernetes.io/ssh-auth", ["ssh-privatekey"]],
  ["kubernetes.io/tls", ["tls.crt", "tls.key"]],
]);

/** By API group and kind. */
const IMMUTABLE_FIELDS = new Map([
  ["/PersistentVolumeClaim", ["spec", "storageClassName"]],
  ["/Secret", ["type"]],
  ["apps/DaemonSet", ["spec", "selector"]],
  ["apps/Deployment", ["spec", "selector"]],
  ["apps/StatefulSet", ["spec", "selector"]],
  ["rbac.authorization.k8s.io/ClusterRoleBinding", ["roleRef"]],
  ["rbac.authorization.k8s.io/RoleBinding", ["roleRef"]],
]);

const CORE_GROUPS = ["", "apps", "batch"];

/** Other built-in groups have kinds that allow more, such as any name for a Role. */
export function nameRuleOf(apiVersion: string): NameRule {
  const isStrict =
    !isBuiltInGroup(apiVersion) || CORE_GROUPS.includes(groupOf(apiVersion));
  return isStrict ? DNS_SUBDOMAIN : PATH_SEGMENT;
}

export function needsFinalizerPrefix(apiVersion: string): boolean {
  return [
    ...CORE_GROUPS,
    "networking.k8s.io",
    "rbac.authorization.k8s.io",
  ].includes(groupOf(apiVersion));
}

/** The definition of a ConfigMap or Secret, which are checked without a schema file. */
export function builtInDefinition({
  apiVersion,
  kind,
}: TypeMeta): KindDefinition | null {
  const dataFields = apiVersion === "v1" ? DATA_FIELDS.get(kind) : undefined;
  if (dataFields === undefined) return null;
  const properties: JsonObject = { immutable: { type: "boolean" } };
  if (kind === "Secret") properties["type"] = { type: "string" };
  for (const field of Object.keys(dataFields))
    properties[field] = { type: "object", ...OPEN };
  return {
    schema: { properties },
    scope: "namespaced",
    hasStatusSubresource: false,
  };
}

/**
 * The API server decodes a built-in kind into a Go struct, in which an empty string is an unset field.
 * The few optional enums that are pointers reject it, but their schema does not show that.
 */
export function withoutEmptyEnums(
  value: JsonValue,
  schema: JsonObject,
): JsonValue {
  if (Array.isArray(value))
    return value.map((item) =>
      withoutEmptyEnums(item, objectOrEmpty(schema["items"])),
    );
  if (!isJsonObject(value)) return value;
  const required = Array.isArray(schema["required"]) ? schema["required"] : [];
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, field]) => {
      const inner = fieldSchema(schema, name);
      if (inner === null) return [[name, field]];
      const isUnset =
        field === "" && "enum" in inner && !required.includes(name);
      return isUnset ? [] : [[name, withoutEmptyEnums(field, inner)]];
    }),
  );
}

/**
 * Returns one error for each invalid field. Errors never include the values of data.
 * @param resource the object after the apply
 * @param existing the object before it, if there is one
 */
export function builtInErrors(
  resource: JsonObject,
  existing: JsonObject | undefined,
): FieldError[] {
  const group = groupOf(textOrEmpty(resource["apiVersion"]));
  const kind = textOrEmpty(resource["kind"]);
  const errors = group === "" ? dataErrors(resource, existing) : [];
  const name = textOrEmpty(valueAt(resource, ["metadata", "name"]));
  if (group === "" && ["Namespace", "Service"].includes(kind))
    if (!isDnsLabel(name))
      errors.push(
        fieldError(
          "metadata.name",
          `expected at most 63 lowercase letters, digits and hyphens, got ${quoted(name)}`,
        ),
      );
  const path = IMMUTABLE_FIELDS.get(`${group}/${kind}`);
  const stored = path && valueAt(existing, path);
  if (path && stored !== undefined)
    if (
      unmetPaths(valueAt(withImmutableDefaults(resource), path), stored, "")
        .length > 0
    )
      errors.push(fieldError(pathText(path), "the field is immutable"));
  return errors;
}

/** The API server defaults these empty fields before it compares them with the stored object. */
function withImmutableDefaults(resource: JsonObject): JsonObject {
  if (resource["kind"] === "Secret" && !resource["type"])
    return { ...resource, type: "Opaque" };
  const roleRef = objectOrEmpty(resource["roleRef"]);
  if (roleRef["apiGroup"] !== "") return resource;
  return {
    ...resource,
    roleRef: { ...roleRef, apiGroup: "rbac.authorization.k8s.io" },
  };
}

export function dataKeyErrors(key: string): string[] {
  return DATA_KEY.test(key)
    ? []
    : ['expected a key of at most 253 letters, digits, "-", "_" and "."'];
}

function dataErrors(
  resource: JsonObject,
  existing: JsonObject | undefined,
): FieldError[] {
  const fields = DATA_FIELDS.get(textOrEmpty(resource["kind"]));
  if (fields === undefined) return [];
  const errors: FieldError[] = [];
  for (const [field, encoding] of Object.entries(fields)) {
    const at = (key: string): string => `${field}[${quoted(key)}]`;
    for (const key of nonStringKeys(resource[field]))
      errors.push(fieldError(at(key), "expected a string"));
    for (const [key, value] of Object.entries(objectOrEmpty(resource[field]))) {
      errors.push(...dataKeyErrors(key).map((one) => fieldError(at(key), one)));
      if (encoding === "base64" && !isBase64(textOrEmpty(value)))
        errors.push(fieldError(at(key), "expected base64"));
      if (field === "binaryData" && valueAt(resource, ["data", key]))
        errors.push(fieldError(at(key), "the key is in data too"));
    }
  }

  const stored = decodedData(existing ?? {}, fields);
  const data = decodedData(resource, fields);
  const bytes = [...data.values()].reduce((sum, one) => sum + one.length, 0);
  if (bytes > MAX_DATA_BYTES)
    errors.push(
      fieldError(
        "data",
        `expected at most ${MAX_DATA_BYTES} bytes, got ${bytes}`,
      ),
    );
  const type = textOrEmpty(resource["type"]);
  for (const key of REQUIRED_KEYS.get(type) ?? [])
    if (!data.has(key))
      errors.push(
        fieldError(
          "data",
          `expected the key ${quoted(key)} for the type ${type}`,
        ),
      );
  const isChanged =
    resource["immutable"] !== true || !isDeepStrictEqual(data, stored);
  if (existing?.["immutable"] === true && isChanged)
    errors.push(fieldError("data", "the existing object is immutable"));
  return errors;
}

function decodedData(
  resource: JsonObject,
  fields: Record<string, "base64" | "utf8">,
): Map<string, Buffer> {
  const data = new Map<string, Buffer>();
  for (const [field, encoding] of Object.entries(fields))
    for (const [key, value] of Object.entries(objectOrEmpty(resource[field])))
      data.set(key, Buffer.from(textOrEmpty(value), encoding));
  return data;
}

/** Go's decoder needs padding, and ignores line breaks. */
function isBase64(text: string): boolean {
  const joined = text.replace(/[\r\n]/gu, "");
  return joined.length % 4 === 0 && BASE64.test(joined);
}
