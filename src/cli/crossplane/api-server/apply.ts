/** Predicts why the API server rejects a server-side apply. */
import type { JsonObject } from "@bufbuild/protobuf";

import { quoted } from "../../../common/errors.js";
import { isJsonObject } from "../../../util/formats/json.js";
import {
  fieldList,
  objectOrEmpty,
  textOrEmpty,
  without,
} from "../../files/fields.js";
import { isBuiltInGroup, type KindDefinition } from "../kinds.js";
import { valueAt } from "../overrides.js";
import { isResourceName, NAME_RULE } from "../xr/identity.js";
import {
  check,
  checkApplied,
  type Checked,
  mapSchema,
  withDefaults,
} from "./structural-schema.js";
import { builtInErrors } from "./built-in-kinds.js";
import {
  finalizerErrors,
  metadataErrors,
  metadataFieldErrors,
  preconditionErrors,
} from "./metadata.js";

/** The default request size limit of etcd. */
const MAX_OBJECT_BYTES = 1536 * 1024;
const API_VERSION = /^(?:[a-z0-9][a-z0-9.-]*\/)?[a-z][a-z0-9-]*$/u;
const KIND = /^[A-Za-z][A-Za-z0-9-]*$/u;

export interface Apply {
  readonly sent: JsonObject;
  /** The object in the cluster, if the files have it. */
  readonly existing: JsonObject | undefined;
  readonly definition: KindDefinition | null;
}

/**
 * Returns one error for each invalid field, starting with the field's path.
 * @param isPatch whether other writers own the existing object's fields, as for an Operation
 */
export function apiServerErrors(apply: Apply, isPatch: boolean): string[] {
  const { existing, sent } = apply;
  const apiVersion = textOrEmpty(sent["apiVersion"]);
  const kind = textOrEmpty(sent["kind"]);
  const metadata = objectOrEmpty(sent["metadata"]);
  const name = textOrEmpty(metadata["name"]);
  const errors = [
    ...metadataErrors(metadata),
    ...metadataFieldErrors(metadata),
    ...finalizerErrors(metadata, isBuiltInGroup(apiVersion)),
    ...preconditionErrors(metadata, objectOrEmpty(existing?.["metadata"])),
    ...builtInErrors(sent, existing, isPatch),
    ...schemaErrors(apply, isPatch),
  ];
  if (!API_VERSION.test(apiVersion))
    errors.push(
      `apiVersion: expected a version or group/version, got ${quoted(apiVersion)}`,
    );
  if (!KIND.test(kind))
    errors.push(`kind: expected letters and digits, got ${quoted(kind)}`);
  if (!isResourceName(name, apiVersion))
    errors.push(
      `metadata.name: expected ${NAME_RULE}, got ${quoted(name, 260)}`,
    );
  const bytes = Buffer.byteLength(JSON.stringify(sent));
  if (bytes > MAX_OBJECT_BYTES)
    errors.push(`expected at most ${MAX_OBJECT_BYTES} bytes, got ${bytes}`);
  return errors;
}

function schemaErrors(
  { definition, existing, sent }: Apply,
  isPatch: boolean,
): string[] {
  if (definition === null) return [];
  const { hasStatusSubresource, schema } = definition;
  const root = { ...schema, "x-kubernetes-embedded-resource": true };
  const validate = (value: JsonObject, stored: JsonObject | undefined) =>
    isBuiltInGroup(textOrEmpty(sent["apiVersion"]))
      ? check(withDefaults(value, root), root, "")
      : checkApplied(value, stored, root, "");
  const body = hasStatusSubresource ? without(sent, "status") : sent;
  const { errors, unknown } =
    isPatch && existing !== undefined
      ? validate(merged(without(existing, "status"), body), undefined)
      : validate(body, existing);
  const status = checkDiscardedStatus(sent, definition);
  const unknownFields = [...unknown, ...status.unknown];
  const maxNameChars = valueAt(schema, NAME_LIMIT_PATH);
  const { length } = textOrEmpty(valueAt(sent, ["metadata", "name"]));
  return [
    ...(unknownFields.length === 0
      ? []
      : [`its schema does not declare ${fieldList(unknownFields)}`]),
    ...errors.map((error) =>
      isPatch && existing === undefined
        ? `${error} (if the object exists, pass it with --required-resources)`
        : error,
    ),
    ...status.errors,
    ...(typeof maxNameChars === "number" && length > maxNameChars
      ? [
          `metadata.name: expected at most ${maxNameChars} characters, got ${length}`,
        ]
      : []),
  ];
}

/** The API server discards the status, but only after it has checked its field names and types. */
function checkDiscardedStatus(
  { status }: JsonObject,
  { hasStatusSubresource, schema }: KindDefinition,
): Omit<Checked, "pruned"> {
  if (!hasStatusSubresource || status === undefined)
    return { errors: [], unknown: [] };
  const properties = {
    status: valueAt(schema, ["properties", "status"]) ?? {
      additionalProperties: true,
    },
  };
  const types = mapSchema({ properties }, (part) =>
    Object.fromEntries(
      Object.entries(part).filter(([keyword]) => STRUCTURE.has(keyword)),
    ),
  );
  return check(withDefaults({ status }, types), types, "");
}

const STRUCTURE = new Set([
  "additionalProperties",
  "items",
  "properties",
  "type",
  "x-kubernetes-embedded-resource",
  "x-kubernetes-preserve-unknown-fields",
]);

const NAME_LIMIT_PATH = [
  "properties",
  "metadata",
  "properties",
  "name",
  "maxLength",
];

/** Merges objects recursively. Lists are replaced. */
function merged(existing: JsonObject, patch: JsonObject): JsonObject {
  const patched = Object.entries(patch).map(([name, value]) => {
    const stored = valueAt(existing, [name]);
    const isNested = isJsonObject(stored) && isJsonObject(value);
    return [name, isNested ? merged(stored, value) : value] as const;
  });
  return { ...existing, ...Object.fromEntries(patched) };
}
