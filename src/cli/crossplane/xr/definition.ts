/** Applies an XRD to an XR, as kubectl, the API server and Crossplane do before the pipeline runs. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { printable, quoted } from "../../../common/errors.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import { FileError } from "../../files/error.js";
import {
  type Field,
  fieldList,
  list,
  member,
  objectOrEmpty,
  optionalObject,
  optionalText,
  path,
  text,
  without,
} from "../../files/objects/fields.js";
import {
  type KubernetesObject,
  type TypeMeta,
  withNamespace,
  withObject,
} from "../../files/objects/kubernetes-object.js";
import { allErrors } from "../api-server/embedded-resource.js";
import { pick } from "../api-server/value-validation.js";
import { storedUid } from "../kinds.js";
import { claimRefusal } from "./claim.js";
import {
  DEFAULT_UPDATE_POLICY,
  isLegacyDefinition,
  LEGACY_FIELDS,
  OWN_FIELDS,
  ownFieldsOf,
  scopeOf,
  withOwnFields,
} from "./own-fields.js";
import {
  check,
  checkApplied,
  type Checked,
  mapSchema,
  OPEN,
  uncheckedNote,
  withDefaults,
} from "../api-server/structural-schema.js";
import { type WriteError, writeErrors } from "./write-errors.js";

/** Crossplane stores the XR's name in a label value, which has this length limit. */
export const MAX_XR_NAME_CHARS = 63;

/**
 * Returns the XR as a cluster stores it: with defaults, a namespace if it needs one, and no unknown
 * fields.
 * @param namespace the namespace that kubectl would supply
 * @throws FileError file-invalid if the XRD defines another type
 */
export function applyDefinition(
  given: KubernetesObject,
  definition: KubernetesObject,
  namespace: string,
  diagnostics: Diagnostics,
): KubernetesObject {
  const version = versionOf(given, definition);
  const { spec: schema } = schemasOf(version, definition);
  requireReferencesInPlace(given, definition);
  const xr = inScope(given, definition, namespace, diagnostics);
  const { spec: givenSpec = null, status } = xr.object;
  const warn = (problem: string): void => {
    const message = `${xr.root.where}: ${problem}`;
    diagnostics.warn({ code: "xr-invalid", message });
  };
  if (givenSpec === null) warn("the API server rejects an XR without spec");
  const checked = check(withDefaults(givenSpec ?? {}, schema), schema, "spec");
  const unknown = [...checked.unknown, ...checked.dropped];
  if (unknown.length > 0)
    warn(
      `the XRD does not declare ${fieldList(unknown)}, so kubectl rejects the XR, and functions never see those fields`,
    );
  const isExported = storedUid(xr.object) !== "";
  const stored = withObject(xr, {
    ...xr.object,
    spec: withSelection(objectOrEmpty(checked.pruned), definition),
    ...(status !== undefined && {
      status: storedStatus(status, version, definition, isExported),
    }),
  });
  const stopping = storedXrErrors(stored, definition);
  for (const { message } of stopping) warn(message);
  const reported = new Set(stopping.flatMap(({ fields }) => fields));
  // An exported XR may predate a stricter XRD.
  const proviso = isExported ? ", unless that value is already stored" : "";
  for (const { fields, message } of allErrors(checked))
    if (!fields.some((one) => reported.has(one)))
      warn(`the API server rejects ${printable(message, 600)}${proviso}`);
  if (checked.unchecked.length > 0)
    diagnostics.note(uncheckedNote("the XR", checked.unchecked));
  return stored;
}

function storedStatus(
  status: JsonValue,
  version: Field,
  definition: KubernetesObject,
  isExported: boolean,
): JsonValue {
  const schema = storedStatusSchema(version, definition);
  const defaulted = withDefaults(status, schema);
  // The API server prunes a stored status whenever it reads the XR.
  return isExported
    ? check(defaulted, schema, "status", defaulted).pruned
    : defaulted;
}

/**
 * Returns the errors with which an XRD stops an XR from a cluster. An export in another version than
 * Crossplane's may have other fields, so those are not checked.
 * @param xr the result of {@link applyDefinition}
 */
export function storedXrErrors(
  xr: KubernetesObject,
  definition: KubernetesObject,
): WriteError[] {
  if (storedUid(xr.object) === "") return [];
  const reconciled = referenceableVersion(definition) ?? xr.apiVersion;
  const type = { apiVersion: reconciled, kind: xr.kind };
  if (objectOrEmpty(findVersion(type, definition)?.value)["served"] === false) {
    const message = `the XRD does not serve its referenceable version ${printable(reconciled, 400)}, so Crossplane cannot read the XR: set served: true`;
    return [{ isImmediate: true, fields: [], message }];
  }
  if (xr.apiVersion !== reconciled) return [];
  return writeErrors(xr.object, storedSchema(xr, definition) ?? {});
}

/** The apiVersion in which Crossplane reconciles an XRD's XRs, or undefined if it marks none. */
export function referenceableVersion({
  root,
}: KubernetesObject): string | undefined {
  const spec = member(root, "spec");
  const version = list(member(spec, "versions")).find(
    (one) => member(one, "referenceable").value === true,
  );
  return (
    version && `${text(member(spec, "group"))}/${text(member(version, "name"))}`
  );
}

/**
 * Validates the XR's desired status, excluding the fields that Crossplane sets.
 * @param stored the XR's status in the cluster
 */
export function checkStatus(
  status: JsonObject,
  stored: JsonObject,
  xr: KubernetesObject,
  definition: KubernetesObject,
): Checked {
  const own = ownStatusFields(definition);
  const schema = schemasOf(versionOf(xr, definition), definition).status;
  const before = { value: stored, isAccepted: storedUid(xr.object) !== "" };
  return checkApplied(own.reduce(without, status), before, schema, "status");
}

function ownStatusFields(definition: KubernetesObject): string[] {
  return isLegacyDefinition(definition)
    ? ["conditions", "connectionDetails", "claimConditionTypes"]
    : ["conditions"];
}

/** The schema of a stored XR's spec and status. Null if the XRD does not define the type. */
export function storedSchema(
  type: TypeMeta,
  definition: KubernetesObject,
): JsonObject | null {
  const version = findVersion(type, definition);
  if (version === undefined) return null;
  const { spec } = schemasOf(version, definition);
  return {
    properties: { spec, status: storedStatusSchema(version, definition) },
  };
}

function storedStatusSchema(
  version: Field,
  definition: KubernetesObject,
): JsonObject {
  const { status } = schemasOf(version, definition);
  const properties = {
    ...objectOrEmpty(status["properties"]),
    // Crossplane 2.5 adds status.crossplane.
    ...open([...ownStatusFields(definition), "crossplane"]),
  };
  return { ...status, properties };
}

/** The schema of the CRD that Crossplane generates for one version of an XRD. */
export function compositeSchema(
  version: Field,
  definition: KubernetesObject,
): JsonObject {
  const { spec } = schemasOf(version, definition);
  const metadata = { properties: { name: { maxLength: MAX_XR_NAME_CHARS } } };
  return { required: ["spec"], properties: { metadata, spec, status: OPEN } };
}

/** With the XRD of the other style, an exported XR would seem to have no references. */
function requireReferencesInPlace(
  xr: KubernetesObject,
  definition: KubernetesObject,
): void {
  const hasReferences = (isLegacy: boolean): boolean =>
    "resourceRefs" in ownFieldsOf(xr.object, { isLegacy });
  const isLegacy = isLegacyDefinition(definition);
  const isExported = storedUid(xr.object) !== "";
  if (!isExported || hasReferences(isLegacy) || !hasReferences(!isLegacy))
    return;
  const pathIn = (legacy: boolean): string =>
    legacy ? "spec.resourceRefs" : "spec.crossplane.resourceRefs";
  throw new FileError(
    "file-invalid",
    `${xr.root.where}: expected ${pathIn(isLegacy)} for an XRD of scope ${printable(scopeOf(definition), 60)}, got ${pathIn(!isLegacy)}: pass the XRD that the cluster has`,
  );
}

function inScope(
  xr: KubernetesObject,
  definition: KubernetesObject,
  namespace: string,
  diagnostics: Diagnostics,
): KubernetesObject {
  const isNamespaced = scopeOf(definition) === "Namespaced";
  if (isNamespaced === (xr.namespace !== "")) return xr;
  if (isNamespaced)
    diagnostics.note(
      `${xr.root.where}: the XR has no metadata.namespace, which kubectl supplies: using ${quoted(namespace)}`,
    );
  else
    diagnostics.warn({
      code: "xr-invalid",
      message: `${xr.root.where}: the XRD is cluster-scoped, so the API server ignores metadata.namespace`,
    });
  return withNamespace(xr, isNamespaced ? namespace : "");
}

/** Adds the XRD's enforced or default Composition, revision selector and update policy. */
function withSelection(
  spec: JsonObject,
  definition: KubernetesObject,
): JsonObject {
  const isLegacy = isLegacyDefinition(definition);
  const own = ownFieldsOf({ spec }, { isLegacy });
  const field = (name: string) => path(definition.root, "spec", name);
  const unless = (names: readonly string[], name: string) =>
    names.some((one) => one in own) ? null : optionalObject(field(name));
  const compositionRef =
    optionalObject(field("enforcedCompositionRef")) ??
    unless(["compositionRef", "compositionSelector"], "defaultCompositionRef");
  const compositionRevisionSelector = unless(
    ["compositionRevisionRef", "compositionRevisionSelector"],
    "defaultCompositionRevisionSelector",
  );
  return withOwnFields(spec, isLegacy, {
    compositionUpdatePolicy:
      own["compositionUpdatePolicy"] ??
      (optionalText(field("defaultCompositionUpdatePolicy")) ||
        DEFAULT_UPDATE_POLICY),
    ...(compositionRef && { compositionRef }),
    ...(compositionRevisionSelector && { compositionRevisionSelector }),
  });
}

/**
 * The spec and status schemas of the CRD that Crossplane generates, which keeps only some keywords
 * of the XRD's schema.
 */
function schemasOf(
  version: Field,
  definition: KubernetesObject,
): { spec: JsonObject; status: JsonObject } {
  const written = path(version, "schema", "openAPIV3Schema", "properties");
  const kept = (name: string, keywords: readonly string[]): JsonObject =>
    pick(withoutEmptyKeywords(objectOrEmpty(member(written, name).value)), [
      "properties",
      ...keywords,
    ]);
  const keywords = ["required", "oneOf", "x-kubernetes-validations"];
  const spec = kept("spec", [...keywords, ...Object.keys(OPEN)]);
  const properties = {
    ...objectOrEmpty(spec["properties"]),
    ...(isLegacyDefinition(definition)
      ? open([...OWN_FIELDS, ...LEGACY_FIELDS])
      : { crossplane: { properties: open(OWN_FIELDS) } }),
  };
  const status = kept("status", keywords);
  const statusProperties = {
    ...objectOrEmpty(status["properties"]),
    conditions: OPEN,
  };
  return {
    spec: { ...spec, properties },
    status: { ...status, properties: statusProperties },
  };
}

/** Validators are cached by schema object, so all XRs must get the same copy. */
const generatedSchemas = new WeakMap<JsonObject, JsonObject>();

/** Crossplane's Go types omit an empty keyword. Only a default may be an empty string or list. */
function withoutEmptyKeywords(schema: JsonObject): JsonObject {
  const isSet = ([keyword, value]: [string, JsonValue]): boolean => {
    const isEmpty =
      value === "" || (Array.isArray(value) && value.length === 0);
    return value !== null && (keyword === "default" || !isEmpty);
  };
  const generated =
    generatedSchemas.get(schema) ??
    mapSchema(schema, (part) =>
      Object.fromEntries(Object.entries(part).filter(isSet)),
    );
  generatedSchemas.set(schema, generated);
  return generated;
}

/** Declares fields that may have any content. */
function open(names: readonly string[]): JsonObject {
  return Object.fromEntries(names.map((name) => [name, OPEN]));
}

/** @throws FileError file-invalid if the object is not an XRD */
export function requireDefinition({
  apiVersion,
  kind,
  root,
}: KubernetesObject): void {
  if (
    !/^apiextensions\.crossplane\.io\/v[12]$/u.test(apiVersion) ||
    kind !== "CompositeResourceDefinition"
  )
    throw new FileError(
      "file-invalid",
      `${root.where}: expected an apiextensions.crossplane.io CompositeResourceDefinition, got ${apiVersion} ${kind}`,
    );
}

function findVersion(
  { apiVersion, kind }: TypeMeta,
  { root }: KubernetesObject,
): Field | undefined {
  const spec = member(root, "spec");
  if (text(path(spec, "names", "kind")) !== kind) return undefined;
  const group = text(member(spec, "group"));
  return list(member(spec, "versions")).find(
    (field) => `${group}/${text(member(field, "name"))}` === apiVersion,
  );
}

function versionOf(xr: KubernetesObject, definition: KubernetesObject): Field {
  requireDefinition(definition);
  const spec = member(definition.root, "spec");
  const group = text(member(spec, "group"));
  const wantedKind = text(path(spec, "names", "kind"));
  if (
    xr.kind === optionalText(path(spec, "claimNames", "kind")) &&
    xr.apiVersion.startsWith(`${group}/`)
  )
    throw claimRefusal(xr, wantedKind);
  const version = findVersion(xr, definition);
  if (version !== undefined) return version;
  throw new FileError(
    "file-invalid",
    `${spec.where}: expected the definition of the composite resource, ${xr.apiVersion} ${xr.kind}, got ${wantedKind} of ${group}`,
  );
}
