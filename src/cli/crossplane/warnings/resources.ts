/** Warns about the parts of desired resources that Crossplane ignores or the API server rejects. */

import { escaped, listed, printable, quoted } from "../../../common/errors.js";
import {
  Ready,
  type Resource,
  type State,
} from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import {
  type Diagnostics,
  type Warning,
  withCode,
} from "../../common/diagnostics.js";
import { withSortedKeys } from "../../common/rearrange-keys.js";
import {
  fieldList,
  objectOrEmpty,
  textOrEmpty,
} from "../../files/objects/fields.js";
import {
  controllerOf,
  type KubernetesObject,
} from "../../files/objects/kubernetes-object.js";
import { type Apply, predictApply } from "../api-server/apply.js";
import type { FieldError } from "../api-server/field-error.js";
import { nonStringKeys } from "../api-server/metadata.js";
import { uncheckedNote } from "../api-server/structural-schema.js";
import {
  describeReference,
  describeResource,
  identityOf,
  type Kinds,
  scopeOfKind,
  storedUid,
} from "../kinds.js";
import {
  crossplaneOverrides,
  pathText,
  serverOverrides,
  unmetPaths,
  valueAt,
} from "../overrides.js";
import { isControllableBy } from "../ownership.js";
import type { Reconcile, ResourcesByName } from "../reconcile.js";

/** One desired resource, and what is known about it. */
interface Subject extends Apply {
  /** The name in the pipeline. */
  readonly name: string;
  /** As the pipeline returned it. */
  readonly returned: Resource | undefined;
}

/** @param sent the desired resources as Crossplane sends them to the API server */
export function warnAboutResources(
  desired: State,
  sent: ResourcesByName,
  reconcile: Reconcile,
  kinds: Kinds,
  diagnostics: Diagnostics,
): void {
  const { isOperation, objects, observed, observedXr } = reconcile;
  const stored = new Map(
    [...objects, ...observed.values()].map((one) => [
      identityOf(one.object),
      one,
    ]),
  );
  const uids = new Set(
    [...stored.values()].map(({ object }) => storedUid(object)),
  ).add(storedUid(observedXr));
  const firstNames = new Map<string, string>();
  for (const [name, resource] of sent) {
    const identity = identityOf(resource);
    const existing = stored.get(identity);
    const subject: Subject = {
      name,
      returned: withSortedKeys(desired.resources[name]),
      sent: withSortedKeys(resource),
      existing: existing?.object,
      definition: kinds.find(resource),
      isPatch: isOperation,
    };
    const warnings = [
      ...withCode("field-ignored", ignoredFieldWarnings(subject, reconcile)),
      ...(isOperation ? [] : composedWarnings(subject, existing, reconcile)),
      ...scopeWarnings(subject, reconcile),
      ...withCode("owner-unknown", ownerWarnings(subject, uids)),
    ];
    const first = firstNames.get(identity);
    if (first === undefined) firstNames.set(identity, name);
    else
      warnings.push(
        invalid(
          [first, name],
          "metadata.name",
          `the resources ${quoted(first)} and ${quoted(name)} are both ${describeResource(resource)}, and overwrite each other on every reconcile: give them different names`,
        ),
      );
    warnings.forEach(diagnostics.warn);
    warnAboutApply(subject, diagnostics);
  }
}

function warnAboutApply(subject: Subject, { note, warn }: Diagnostics): void {
  const { dropped, errors, possibleErrors, unchecked } = predictApply(subject);
  const resource = `the resource ${quoted(subject.name)}`;
  for (const error of errors) warn(rejection(subject, error));
  for (const error of possibleErrors.map((one) =>
    printable(one.message, 1_000),
  )) {
    if (subject.existing === undefined)
      warn({
        code: "resource-missing",
        message: `${resource} is valid only as a patch of an existing object, which the files lack: ${error} (if the object exists, pass it with --required-resources)`,
      });
    else
      note(
        `unchecked: ${resource} is valid only if another controller owns some of its fields, which an export with --show-managed-fields tells: ${error}`,
      );
  }
  if (dropped.length > 0)
    warn({
      code: "field-pruned",
      message: `the API server does not store ${fieldList(dropped)} of ${resource}, which its schema does not declare`,
    });
  if (unchecked.length > 0) note(uncheckedNote(resource, unchecked));
}

function rejection(
  { name }: Subject,
  { fields, message }: FieldError,
): Warning {
  return {
    code: "resource-rejected",
    message: `the API server rejects the resource ${quoted(name)}: ${printable(message, 1_000)}`,
    failure: { resources: [name], fields, isBeforeApply: false },
  };
}

function invalid(
  resources: readonly string[],
  field: string,
  message: string,
): Warning {
  const failure = { resources, fields: [field], isBeforeApply: false };
  return { code: "resource-invalid", message, failure };
}

/** The warnings that do not apply to an Operation's resources. */
function composedWarnings(
  subject: Subject,
  existing: KubernetesObject | undefined,
  { xr }: Reconcile,
): Warning[] {
  const warnings = [
    ...metadataWarnings(subject),
    ...connectionSecretWarnings(subject),
  ];
  if (existing === undefined || isControllableBy(existing, xr)) return warnings;
  const controller = describeReference({ ...controllerOf(existing) });
  const message = `${describeResource(subject.sent)} exists, and its controller is ${controller}`;
  const fields = ["metadata.ownerReferences"];
  return [...warnings, rejection(subject, { fields, message })];
}

function ignoredFieldWarnings(
  { definition, existing, name, returned }: Subject,
  { isOperation, observed, observedXr }: Reconcile,
): string[] {
  const warnings: string[] = [];
  const ignores = (field: string, reason: string): void => {
    warnings.push(
      `Crossplane ignores ${field} of the resource ${quoted(name)}: ${reason}`,
    );
  };
  const current = observed.get(name)?.object;
  const overrides = [
    ...(isOperation ? [] : crossplaneOverrides(name, observedXr, current)),
    ...serverOverrides(existing),
  ];
  const currentName = textOrEmpty(valueAt(current, ["metadata", "name"]));
  for (const { actual, path, reason } of overrides) {
    const field = pathText(path);
    const value = valueAt(returned?.resource, path);
    const isSet = unmetPaths(value, undefined, field).length > 0;
    if (!isSet || unmetPaths(value, actual, field).length === 0) continue;
    if (field === "status" && definition?.hasStatusSubresource === false)
      continue;
    // A handwritten observed resource usually has no generateName.
    if (field === "metadata.generateName" && typeof value === "string")
      if (currentName.startsWith(value)) continue;
    const shown = typeof value === "string" ? ` ${quoted(value, 260)}` : "";
    ignores(field + shown, reason);
  }
  const keys = Object.keys(returned?.connectionDetails ?? {});
  if (keys.length > 0)
    ignores(
      `the connection details ${fieldList(keys)}`,
      "only the resource's controller writes them",
    );
  if (isOperation && (returned?.ready ?? 0) !== Ready.UNSPECIFIED)
    ignores("the readiness", "an Operation has none");
  return warnings;
}

/** Crossplane reads a composed resource's metadata leniently, and replaces what it cannot read. */
function metadataWarnings({ name, returned }: Subject): Warning[] {
  const warnings: Warning[] = [];
  const discards = (what: string, reason: string): void => {
    warnings.push({
      code: "field-ignored",
      message: `Crossplane discards ${what} of the resource ${quoted(name)}, because ${reason}`,
    });
  };
  if (name === "")
    warnings.push(
      invalid(
        [name],
        "",
        "a resource has an empty name in the pipeline, so every reconcile after its creation fails",
      ),
    );
  const metadata = returned?.resource?.["metadata"];
  if (metadata === undefined) return warnings;
  if (!isJsonObject(metadata)) {
    const message = `Crossplane cannot set the metadata of the resource ${quoted(name)}, because it is not an object`;
    return [...warnings, invalid([name], "metadata", message)];
  }
  for (const field of ["name", "namespace", "generateName"])
    if (typeof (metadata[field] ?? "") !== "string")
      discards(`metadata.${field}`, "it is not a string");
  for (const field of ["labels", "annotations"]) {
    if (!isJsonObject(metadata[field] ?? {}))
      discards(`all ${field}`, "they are not an object");
    for (const key of nonStringKeys(metadata[field]))
      discards(`all ${field}`, `the value of ${quoted(key)} is not a string`);
  }
  const owners = metadata["ownerReferences"] ?? [];
  if (!Array.isArray(owners) || !owners.every(isJsonObject))
    discards("metadata.ownerReferences", "it is not a list of objects");
  return warnings;
}

/** Crossplane reads the connection Secret of every composed resource that refers to one. */
function connectionSecretWarnings({ name, sent }: Subject): Warning[] {
  const reference = valueAt(sent, ["spec", "writeConnectionSecretToRef"]);
  if (reference !== null && !isJsonObject(reference)) return [];
  const needed = valueAt(sent, ["metadata", "namespace"])
    ? ["name"]
    : ["name", "namespace"];
  const missing = needed.filter((field) => !valueAt(reference, [field]));
  if (missing.length === 0) return [];
  const message = `spec.writeConnectionSecretToRef of the resource ${quoted(name)} has no ${missing.join(" or ")}, so every reconcile after its creation fails: complete or omit it`;
  return [invalid([name], "spec.writeConnectionSecretToRef", message)];
}

function scopeWarnings(
  { definition, name, sent }: Subject,
  { definition: xrd, isOperation, xr }: Reconcile,
): Warning[] {
  const code = "scope-mismatch";
  const kind = textOrEmpty(sent["kind"]);
  const scope = scopeOfKind(textOrEmpty(sent["apiVersion"]), kind, definition);
  const namespace = textOrEmpty(valueAt(sent, ["metadata", "namespace"]));
  const subject = `the resource ${quoted(name)}`;
  const failure = {
    resources: [name],
    fields: ["metadata.namespace"],
    isBeforeApply: true,
  };
  if (scope === "namespaced" && namespace === "") {
    const isGuess = xrd === null && !isOperation;
    const message = `${subject} is a ${escaped(kind)} without metadata.namespace, so Crossplane cannot apply it: set the namespace${isGuess ? ", or pass --xrd if the XR is namespaced" : ""}`;
    // Only a handwritten XR may omit its namespace.
    const isFailure = !isGuess || storedUid(xr.object) !== "";
    return [{ code, message, ...(isFailure && { failure }) }];
  }
  if (scope !== "cluster" || namespace === "") return [];
  const isFailure = xr.namespace !== "" && !isOperation;
  const message = isFailure
    ? `${subject} is a cluster-scoped ${escaped(kind)}, which a namespaced XR cannot compose`
    : `${subject} is a cluster-scoped ${escaped(kind)}, so the API server ignores its metadata.namespace`;
  return [{ code, message, ...(isFailure && { failure }) }];
}

/** @param uids those of all objects in the files */
function ownerWarnings(
  { name, sent }: Subject,
  uids: ReadonlySet<string>,
): string[] {
  const owners = valueAt(sent, ["metadata", "ownerReferences"]);
  const unknown = (Array.isArray(owners) ? owners : [])
    .map(objectOrEmpty)
    .filter(({ uid }) => !uid || !uids.has(textOrEmpty(uid)))
    .map(describeReference);
  return unknown.length === 0
    ? []
    : [
        `no object in the files has the UID of ${listed(unknown)}, an owner of the resource ${quoted(name)}: Kubernetes removes a reference to a missing owner, and deletes an object whose owners are all missing`,
      ];
}
