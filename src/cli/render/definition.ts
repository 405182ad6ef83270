import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { pathBelow } from "../../function/recording/index.js";
import { FileError } from "../files/error.js";
import {
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
  text,
  without,
} from "../files/fields.js";
import type { KubernetesObject } from "../files/kubernetes-object.js";
import { isJsonObject } from "../../util/json.js";
import { claimRefusal } from "./claim.js";

/**
 * A composite resource as the cluster would store it: with the defaults that its definition (XRD) has for
 * what its file leaves out.
 * @throws FileError file-invalid for a definition of something else
 */
export function withDefaults(
  xr: KubernetesObject,
  definition: KubernetesObject,
): KubernetesObject {
  const { apiVersion, kind, root } = definition;
  const isDefinition =
    /^apiextensions\.crossplane\.io\/v[12]$/.test(apiVersion) &&
    kind === "CompositeResourceDefinition";
  if (!isDefinition) {
    throw new FileError(
      "file-invalid",
      `${root.where}: expected an apiextensions.crossplane.io CompositeResourceDefinition, got ${apiVersion} ${kind}`,
    );
  }
  const object = fillIn(xr.object, schemaOf(xr, definition)) as JsonObject;
  return { ...xr, object, root: { ...xr.root, value: object } };
}

/** Whether a definition makes composite resources as Crossplane 1 had them, which may have claims. */
export function isLegacyDefinition({
  apiVersion,
  root,
}: KubernetesObject): boolean {
  const scope = optionalText(path(root, "spec", "scope"));
  return (
    scope === "LegacyCluster" || (scope === "" && apiVersion.endsWith("/v1"))
  );
}

/** What counts of a structural schema here: Kubernetes allows defaults nowhere else. */
interface Schema {
  readonly default?: JsonValue;
  readonly nullable?: JsonValue;
  readonly properties?: JsonValue;
  readonly additionalProperties?: JsonValue;
  readonly items?: JsonValue;
  readonly "x-kubernetes-preserve-unknown-fields"?: JsonValue;
  readonly "x-kubernetes-embedded-resource"?: JsonValue;
}

/**
 * The paths of the status fields that the XRD does not declare. Crossplane keeps only the `properties`
 * of an XRD's status, so `x-kubernetes-preserve-unknown-fields` has no effect at the top.
 */
export function undeclaredStatus(
  status: JsonObject,
  xr: KubernetesObject,
  definition: KubernetesObject,
): string[] {
  const { status: schema } = objectOrEmpty(schemaOf(xr, definition).properties);
  const own = isLegacyDefinition(definition)
    ? ["conditions", "connectionDetails", "claimConditionTypes"]
    : ["conditions"];
  return undeclared(
    own.reduce(without, status),
    objectOrEmpty(schema),
    "status",
  );
}

function undeclared(value: JsonValue, schema: Schema, at: string): string[] {
  if (Array.isArray(value)) {
    const items = schemaOrNone(schema.items);
    if (items === null) return [];
    return value.flatMap((item) => undeclared(item, items, `${at}[]`));
  }
  if (!isJsonObject(value)) return [];
  const properties = objectOrEmpty(schema.properties);
  const isOpen =
    schema["x-kubernetes-preserve-unknown-fields"] === true ||
    schema.additionalProperties === true;
  const isEmbedded = schema["x-kubernetes-embedded-resource"] === true;
  return Object.entries(value).flatMap(([name, member]) => {
    if (isEmbedded && ["apiVersion", "kind", "metadata"].includes(name))
      return [];
    const inner = Object.hasOwn(properties, name)
      ? objectOrEmpty(properties[name])
      : schemaOrNone(schema.additionalProperties);
    if (inner !== null) return undeclared(member, inner, pathBelow(at, name));
    return isOpen ? [] : [pathBelow(at, name)];
  });
}

function schemaOf(xr: KubernetesObject, definition: KubernetesObject): Schema {
  const { root } = definition;
  const spec = member(root, "spec");
  const group = text(member(spec, "group"));
  const wantedKind = text(path(spec, "names", "kind"));
  if (
    xr.kind === optionalText(path(spec, "claimNames", "kind")) &&
    xr.apiVersion.startsWith(`${group}/`)
  )
    throw claimRefusal(xr, wantedKind);
  const version = list(member(spec, "versions")).find(
    (field) => `${group}/${text(member(field, "name"))}` === xr.apiVersion,
  );
  if (version === undefined || wantedKind !== xr.kind) {
    throw new FileError(
      "file-invalid",
      `${spec.where}: expected the definition of ${xr.apiVersion} ${xr.kind}, which the composite resource is, got ${wantedKind} of ${group}`,
    );
  }
  const written = path(version, "schema", "openAPIV3Schema", "properties");
  const propertiesOf = (name: string) =>
    objectOrEmpty(path(written, name, "properties").value);

  // Crossplane has fields of its own in every composite resource, and one has a default.
  const policy = optionalText(member(spec, "defaultCompositionUpdatePolicy"));
  const own = {
    compositionUpdatePolicy: { default: policy === "" ? "Automatic" : policy },
  };
  return {
    properties: {
      spec: {
        properties: {
          ...propertiesOf("spec"),
          ...(isLegacyDefinition(definition)
            ? own
            : { crossplane: { properties: own } }),
        },
      },
      status: { properties: propertiesOf("status") },
    },
  };
}

/** As the API server does it: from the outside in, so that a default may have defaults inside. */
function fillIn(value: JsonValue, schema: Schema): JsonValue {
  if (Array.isArray(value)) {
    const items = schemaOrNone(schema.items);
    if (items === null) return value;
    return value.map((item) => fillIn(valueOr(item, items) ?? null, items));
  }
  if (!isJsonObject(value)) return value;
  const properties = objectOrEmpty(schema.properties);
  const others = schemaOrNone(schema.additionalProperties);
  const filled: JsonObject = {};
  const names = [...Object.keys(value), ...Object.keys(properties)];
  for (const name of new Set(names)) {
    const given = Object.hasOwn(value, name) ? value[name] : undefined;
    const inner = Object.hasOwn(properties, name)
      ? objectOrEmpty(properties[name])
      : others;
    const found = inner === null ? given : valueOr(given, inner);
    if (found !== undefined) filled[name] = fillIn(found, inner ?? {});
  }
  return filled;
}

function schemaOrNone(schema: JsonValue | undefined): Schema | null {
  return isJsonObject(schema) ? schema : null;
}

/** A value, or the default where there is none. Null is none, unless the schema allows it. */
function valueOr(
  value: JsonValue | undefined,
  schema: Schema,
): JsonValue | undefined {
  const isNone =
    value === undefined || (value === null && schema.nullable !== true);
  return isNone ? schema.default : value;
}
