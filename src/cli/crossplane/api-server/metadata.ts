/** The API server's rules for every object's metadata. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../../common/errors.js";
import {
  fieldList,
  objectOrEmpty,
  textOrEmpty,
} from "../../files/objects/fields.js";
import { isName, NAME_RULE } from "../xr/identity.js";
import { type FieldError, fieldError } from "./field-error.js";
import { check, OPEN, withDefaults } from "./structural-schema.js";

const LABEL = /^(?=.{1,63}$)[a-z0-9](?:[\w.-]*[a-z0-9])?$/iu;
const LABEL_RULE =
  'at most 63 letters, digits, "-", "_" and ".", starting and ending with a letter or digit';
const DNS_LABEL = /^(?=.{1,63}$)[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/u;
const MAX_ANNOTATION_BYTES = 256 * 1024;

const STANDARD_FINALIZERS = ["kubernetes", "orphan", "foregroundDeletion"];

const STRING = { type: "string" };
const IDENTIFIER = { type: "string", minLength: 1 };
const STRING_MAP = { type: "object", ...OPEN };
const OBJECT_META = {
  properties: {
    annotations: STRING_MAP,
    creationTimestamp: STRING,
    deletionGracePeriodSeconds: { type: "integer" },
    deletionTimestamp: STRING,
    finalizers: {
      type: "array",
      items: STRING,
      "x-kubernetes-list-type": "set",
    },
    generateName: STRING,
    generation: { type: "integer", minimum: 0 },
    labels: STRING_MAP,
    managedFields: OPEN,
    name: STRING,
    namespace: STRING,
    ownerReferences: {
      type: "array",
      "x-kubernetes-list-map-keys": ["uid"],
      items: {
        type: "object",
        required: ["apiVersion", "kind", "name", "uid"],
        properties: {
          apiVersion: IDENTIFIER,
          blockOwnerDeletion: { type: "boolean" },
          controller: { type: "boolean" },
          kind: IDENTIFIER,
          name: IDENTIFIER,
          uid: IDENTIFIER,
        },
      },
    },
    resourceVersion: STRING,
    selfLink: STRING,
    uid: STRING,
  },
};

/** The names that a kind allows. */
export interface NameRule {
  readonly isValid: (name: string) => boolean;
  /** Describes the rule in error messages. */
  readonly expected: string;
}

export const DNS_SUBDOMAIN: NameRule = { isValid: isName, expected: NAME_RULE };
/** The rule that the names of all kinds follow. */
export const PATH_SEGMENT: NameRule = {
  isValid: (name) => !/^\.\.?$|[/%]/u.test(name),
  expected: 'a name without "/" and "%", other than "." and ".."',
};

/** Returns the errors for `name` and `generateName`, if they are set. */
export function nameErrors(
  metadata: JsonObject,
  { expected, isValid }: NameRule,
): FieldError[] {
  const errors: FieldError[] = [];
  const name = textOrEmpty(metadata["name"]);
  if (name !== "" && !isValid(name))
    errors.push(
      fieldError(
        "metadata.name",
        `expected ${expected}, got ${quoted(name, 260)}`,
      ),
    );
  const prefix = textOrEmpty(metadata["generateName"]);
  if (prefix !== "" && !isValid(prefix.replace(/-$/u, "a")))
    errors.push(
      fieldError(
        "metadata.generateName",
        `expected the start of a valid name, got ${quoted(prefix)}`,
      ),
    );
  return errors;
}

/** Returns the errors for unknown fields and for values of the wrong type. */
export function metadataFieldErrors(metadata: JsonObject): FieldError[] {
  const filled = withDefaults(metadata, OBJECT_META);
  const { errors, unknown } = check(filled, OBJECT_META, "metadata");
  return unknown.length === 0
    ? [...errors]
    : [
        { fields: unknown, message: `${fieldList(unknown)}: unknown field` },
        ...errors,
      ];
}

/**
 * Returns the errors for fields that the API server owns, which an applied object must omit or
 * leave unchanged.
 * @param stored the metadata of the object in the cluster; empty if there is none
 */
export function preconditionErrors(
  metadata: JsonObject,
  stored: JsonObject,
): FieldError[] {
  const changed = [
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "resourceVersion",
    "uid",
  ].filter((field) => {
    const value = metadata[field] ?? "";
    return value !== "" && value !== stored[field];
  });
  if ((metadata["managedFields"] ?? null) !== null)
    changed.push("managedFields");
  return changed.map((field) =>
    fieldError(
      `metadata.${field}`,
      "only the API server sets it; do not copy it from an observed resource",
    ),
  );
}

/** Returns the error for an update of a custom resource, which needs a version if it has the key. */
export function emptyVersionErrors({
  resourceVersion,
}: JsonObject): FieldError[] {
  return resourceVersion === "" || resourceVersion === null
    ? [
        fieldError(
          "metadata.resourceVersion",
          "an empty value fails every update; omit the field",
        ),
      ]
    : [];
}

/** @param needsPrefix most built-in kinds accept only the standard finalizers without a DNS prefix */
export function finalizerErrors(
  { finalizers }: JsonObject,
  needsPrefix: boolean,
): FieldError[] {
  const names = Array.isArray(finalizers) ? finalizers.map(textOrEmpty) : [];
  const errors = names
    .filter(
      (name) =>
        !isKey(name) ||
        (needsPrefix &&
          !name.includes("/") &&
          !STANDARD_FINALIZERS.includes(name)),
    )
    .map((name) =>
      fieldError(
        "metadata.finalizers",
        `expected a name such as example.org/cleanup, got ${quoted(name)}`,
      ),
    );
  if (names.includes("orphan") && names.includes("foregroundDeletion"))
    errors.push(
      fieldError(
        "metadata.finalizers",
        "expected orphan or foregroundDeletion, got both",
      ),
    );
  return errors;
}

/**
 * Returns one error for each invalid namespace, label and annotation. The values of the last
 * two are omitted, because they may be secret.
 */
export function metadataErrors(metadata: JsonObject): FieldError[] {
  const errors: FieldError[] = [];
  const namespace = textOrEmpty(metadata["namespace"]);
  if (namespace !== "" && !isDnsLabel(namespace))
    errors.push(
      fieldError(
        "metadata.namespace",
        `expected at most 63 lowercase letters, digits and hyphens, got ${quoted(namespace)}`,
      ),
    );
  let annotationBytes = 0;
  for (const field of ["labels", "annotations"]) {
    const isLabel = field === "labels";
    for (const [key, value] of Object.entries(objectOrEmpty(metadata[field]))) {
      const at = `metadata.${field}[${quoted(key)}]`;
      const text = textOrEmpty(value);
      if (!isKey(isLabel ? key : key.toLowerCase()))
        errors.push(
          fieldError(
            at,
            `expected a key with an optional DNS prefix and ${LABEL_RULE}`,
          ),
        );
      if (!isStringOrNull(value))
        errors.push(fieldError(at, "expected a string"));
      else if (isLabel && text !== "" && !LABEL.test(text))
        errors.push(fieldError(at, `expected ${LABEL_RULE}`));
      if (!isLabel) annotationBytes += Buffer.byteLength(key + text);
    }
  }
  if (annotationBytes > MAX_ANNOTATION_BYTES)
    errors.push(
      fieldError(
        "metadata.annotations",
        `expected at most ${MAX_ANNOTATION_BYTES} bytes, got ${annotationBytes}`,
      ),
    );
  return errors;
}

export function isDnsLabel(text: string): boolean {
  return DNS_LABEL.test(text);
}

/** Returns the keys whose values are not strings. */
export function nonStringKeys(map: JsonValue | undefined): string[] {
  return Object.entries(objectOrEmpty(map))
    .filter(([, value]) => !isStringOrNull(value))
    .map(([key]) => key);
}

/** The API server treats null as an empty string. */
function isStringOrNull(value: JsonValue): boolean {
  return value === null || typeof value === "string";
}

function isKey(key: string): boolean {
  const slash = key.indexOf("/");
  return (
    (slash === -1 || isName(key.slice(0, slash))) &&
    LABEL.test(key.slice(slash + 1))
  );
}
