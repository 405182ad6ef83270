/** Predicts what the API server does with a server-side apply. */
import type { JsonObject } from "@bufbuild/protobuf";

import { listed, quoted } from "../../../common/errors.js";
import {
  fieldList,
  objectOrEmpty,
  textOrEmpty,
  without,
} from "../../files/objects/fields.js";
import { isBuiltInGroup, type KindDefinition } from "../kinds.js";
import { valueAt } from "../overrides.js";
import {
  builtInErrors,
  nameRuleOf,
  needsFinalizerPrefix,
  withoutEmptyEnums,
} from "./built-in-kinds.js";
import { allErrors } from "./embedded-resource.js";
import {
  type FieldError,
  fieldError,
  isAboutMissingField,
} from "./field-error.js";
import { applyTo, fieldsOfOthers } from "./field-ownership.js";
import {
  emptyVersionErrors,
  finalizerErrors,
  metadataErrors,
  metadataFieldErrors,
  nameErrors,
  preconditionErrors,
} from "./metadata.js";
import {
  check,
  checkApplied,
  type Checked,
  mapSchema,
  OPEN,
  withDefaults,
} from "./structural-schema.js";
import { pick } from "./value-validation.js";

/** The default request size limit of etcd. */
const MAX_OBJECT_BYTES = 1536 * 1024;
const API_VERSION = /^(?:[a-z0-9][a-z0-9.-]*\/)?[a-z][a-z0-9-]*$/u;
const KIND = /^[A-Za-z][A-Za-z0-9-]*$/u;

export interface Apply {
  /** The resource as Crossplane sends it to the API server. */
  readonly sent: JsonObject;
  /** The object in the cluster, if the files have it. */
  readonly existing: JsonObject | undefined;
  readonly definition: KindDefinition | null;
  /** Whether other writers own all fields of the existing object, as for an Operation. */
  readonly isPatch: boolean;
}

export interface Prediction {
  /** The API server rejects the resource for these. */
  readonly errors: readonly FieldError[];
  /** It rejects the resource for these too, unless the stored object has fields of other writers. */
  readonly possibleErrors: readonly FieldError[];
  /** The paths of unknown fields that it accepts, and does not store. */
  readonly dropped: readonly string[];
  /** The paths of fields with a rule that cannot be evaluated. */
  readonly unchecked: readonly string[];
}

export function predictApply(apply: Apply): Prediction {
  const alone = checkSchema(apply.sent, apply);
  const status = checkDiscardedStatus(apply);
  const unknown = [...alone.unknown, ...status.unknown];
  const { errors, possibleErrors } = contentErrors(apply, alone);
  return {
    errors: [
      ...requestErrors(apply),
      ...(unknown.length === 0
        ? []
        : [
            {
              fields: unknown,
              message: `its schema does not declare ${fieldList(unknown)}`,
            },
          ]),
      ...errors,
      ...status.errors,
    ],
    possibleErrors,
    dropped: alone.dropped,
    unchecked: alone.unchecked,
  };
}

/**
 * The API server validates the applied fields together with those of other writers, which can make
 * an incomplete resource valid.
 * @param alone the result of checking the applied fields alone
 */
function contentErrors(
  apply: Apply,
  alone: Checked,
): Pick<Prediction, "errors" | "possibleErrors"> {
  const { definition, existing, isPatch, sent } = apply;
  const own = [...builtInErrors(sent, existing), ...allErrors(alone)];
  if (existing === undefined) {
    const possibleErrors = isPatch ? own.filter(isAboutMissingField) : [];
    const errors = own.filter((error) => !possibleErrors.includes(error));
    return { errors, possibleErrors };
  }
  const errorsBeside = (remaining: JsonObject): FieldError[] => {
    const schema = definition?.schema ?? {};
    const merged = objectOrEmpty(applyTo(remaining, sent, schema));
    return [
      ...builtInErrors(merged, existing),
      ...allErrors(checkSchema(merged, apply)),
    ];
  };
  const isSameVersion = existing["apiVersion"] === sent["apiVersion"];
  if (isPatch && isSameVersion)
    return { errors: errorsBeside(existing), possibleErrors: [] };
  if (own.length === 0) return { errors: [], possibleErrors: [] };
  const others = isSameVersion ? fieldsOfOthers(existing) : null;
  const beside = new Set(
    errorsBeside(others ?? existing).map(({ message }) => message),
  );
  const persists = ({ message }: FieldError) => beside.has(message);
  return {
    errors: own.filter(persists),
    possibleErrors:
      others === null ? own.filter((error) => !persists(error)) : [],
  };
}

/** The errors that do not depend on the other fields of the stored object. */
function requestErrors({
  definition,
  existing,
  isPatch,
  sent,
}: Apply): FieldError[] {
  const apiVersion = textOrEmpty(sent["apiVersion"]);
  const kind = textOrEmpty(sent["kind"]);
  const metadata = objectOrEmpty(sent["metadata"]);
  const errors = [
    ...nameErrors(metadata, nameRuleOf(apiVersion)),
    ...metadataErrors(metadata),
    ...metadataFieldErrors(metadata),
    ...finalizerErrors(metadata, needsFinalizerPrefix(apiVersion)),
    ...preconditionErrors(metadata, objectOrEmpty(existing?.["metadata"])),
  ];
  // Crossplane updates a composed resource on every reconcile.
  const isUpdated = existing !== undefined || !isPatch;
  if (isUpdated && !isBuiltInGroup(apiVersion))
    errors.push(...emptyVersionErrors(metadata));
  if (definition?.otherVersions !== undefined)
    errors.push(
      fieldError(
        "apiVersion",
        `expected a version that the kind's CRD serves (${listed(definition.otherVersions) || "none"}), got ${quoted(apiVersion)}`,
      ),
    );
  if (!API_VERSION.test(apiVersion))
    errors.push(
      fieldError(
        "apiVersion",
        `expected a version or group/version, got ${quoted(apiVersion)}`,
      ),
    );
  if (!KIND.test(kind))
    errors.push(
      fieldError("kind", `expected letters and digits, got ${quoted(kind)}`),
    );
  const maxNameChars = valueAt(definition?.schema, NAME_LIMIT_PATH);
  const { length } = textOrEmpty(metadata["name"]);
  if (typeof maxNameChars === "number" && length > maxNameChars)
    errors.push(
      fieldError(
        "metadata.name",
        `expected at most ${maxNameChars} characters, got ${length}`,
      ),
    );
  const bytes = Buffer.byteLength(JSON.stringify(sent));
  if (bytes > MAX_OBJECT_BYTES)
    errors.push({
      fields: [""],
      message: `expected at most ${MAX_OBJECT_BYTES} bytes, got ${bytes}`,
    });
  return errors;
}

function checkSchema(
  object: JsonObject,
  { definition, existing }: Apply,
): Checked {
  const schema = definition?.schema ?? OPEN;
  const body = definition?.hasStatusSubresource
    ? without(object, "status")
    : object;
  if (isBuiltInGroup(textOrEmpty(object["apiVersion"])))
    return check(
      withDefaults(withoutEmptyEnums(body, schema), schema),
      schema,
      "",
    );
  // A handwritten object has no UID, and the API server has never accepted its values.
  const isAccepted = valueAt(existing, ["metadata", "uid"]) !== undefined;
  return checkApplied(body, { value: existing, isAccepted }, schema, "");
}

/** The API server discards the status, but only after it has checked its field names and types. */
function checkDiscardedStatus({
  definition,
  sent: { status },
}: Apply): Pick<Checked, "errors" | "unknown"> {
  if (!definition?.hasStatusSubresource || status === undefined)
    return { errors: [], unknown: [] };
  const types = statusTypesOf(definition);
  return check(withDefaults({ status }, types), types, "");
}

const statusTypes = new WeakMap<JsonObject, JsonObject>();

/** The schema of an object that has only a status, reduced to field names and types. */
function statusTypesOf({ schema }: KindDefinition): JsonObject {
  const status = valueAt(schema, ["properties", "status"]) ?? OPEN;
  const types =
    statusTypes.get(schema) ??
    mapSchema({ ...schema, properties: { status } }, (part) =>
      pick(part, STRUCTURE),
    );
  statusTypes.set(schema, types);
  return types;
}

const STRUCTURE = [
  "additionalProperties",
  "items",
  "properties",
  "type",
  "x-kubernetes-embedded-resource",
  "x-kubernetes-preserve-unknown-fields",
];

const NAME_LIMIT_PATH = [
  "properties",
  "metadata",
  "properties",
  "name",
  "maxLength",
];
