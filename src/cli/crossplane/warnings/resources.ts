/** Warns about the parts of desired resources that Crossplane ignores or the API server rejects. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, listed, printable, quoted } from "../../../common/errors.js";
import { Ready, type Resource, type State } from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { fieldList, objectOrEmpty, textOrEmpty } from "../../files/fields.js";
import { controllerOf } from "../../files/kubernetes-object.js";
import type { RenderInputs } from "../../pipeline/inputs.js";
import {
  groupOf,
  type KindDefinition,
  scopeOfKind,
} from "../kinds.js";
import {
  crossplaneOverrides,
  pathText,
  serverOverrides,
  unmetPaths,
  valueAt,
} from "../overrides.js";
import {
  describeReference,
  describeResource,
  type ResourcesByName,
} from "../plan.js";
import { apiServerErrors } from "../api-server/apply.js";
import type { Kinds } from "../../pipeline/known-kinds.js";
import { nonStringKeys } from "../api-server/metadata.js";

/** One desired resource, and what is known about it. */
interface Subject {
  /** The name in the pipeline. */
  readonly name: string;
  /** As the pipeline returned it. */
  readonly returned: Resource | undefined;
  /** As Crossplane sends it to the API server. */
  readonly sent: JsonObject;
  /** The object in the files that has the same identity. */
  readonly existing: JsonObject | undefined;
  readonly definition: KindDefinition | null;
}

/** @param sent the desired resources as Crossplane sends them to the API server */
export function warnAboutResources(
  desired: State,
  sent: ResourcesByName,
  inputs: RenderInputs,
  kinds: Kinds,
): void {
  const { isOperation, observed, pool } = inputs;
  const stored = new Map(
    [...pool.resources, ...observed.values()].map((one) => [
      identityOf(one.object),
      one,
    ]),
  );
  const uids = new Set(
    [...pool.resources.map(({ object }) => object), inputs.observedXr].map(
      (object) => valueAt(object, ["metadata", "uid"]),
    ),
  );
  const own = new Set([...observed.values()]);
  const firstNames = new Map<string, string>();
  for (const [name, resource] of sent) {
    const identity = identityOf(resource);
    const existing = stored.get(identity);
    const subject: Subject = {
      name,
      returned: desired.resources[name],
      sent: resource,
      existing: existing?.object,
      definition: kinds.find(resource),
    };
    const warnings = [
      ...ignoredFieldWarnings(subject, inputs),
      ...(isOperation ? [] : discardedMetadataWarnings(subject)),
      ...(isOperation ? [] : connectionSecretWarnings(subject)),
      ...scopeWarnings(subject, inputs),
      ...ownerWarnings(subject, uids),
      ...apiServerErrors(subject, isOperation).map(
        (error) =>
          `the API server rejects the resource ${quoted(name)}: ${printable(error, 1_000)}`,
      ),
    ];
    const controller = existing && !own.has(existing) && controllerOf(existing);
    if (controller && !isOperation && !uidMatches(controller.uid, inputs))
      warnings.push(
        `the API server rejects the resource ${quoted(name)}: ${describeResource(resource)} exists, and its controller is ${escaped(`${controller.kind} ${controller.name}`)}`,
      );
    const first = firstNames.get(identity);
    if (first === undefined) firstNames.set(identity, name);
    else
      warnings.push(
        `the resources ${quoted(first)} and ${quoted(name)} are both ${describeResource(resource)}, and overwrite each other on every reconcile: give them different names`,
      );
    for (const warning of warnings) pool.print(`warning: ${warning}`);
  }
}

function identityOf({ apiVersion, kind, metadata }: JsonObject): string {
  const { name, namespace } = objectOrEmpty(metadata);
  const group = groupOf(textOrEmpty(apiVersion));
  return JSON.stringify([group, kind, textOrEmpty(namespace), name]);
}

function uidMatches(uid: string, { observedXr }: RenderInputs): boolean {
  return uid === valueAt(observedXr, ["metadata", "uid"]);
}

function ignoredFieldWarnings(
  { definition, existing, name, returned }: Subject,
  { isOperation, observed, observedXr }: RenderInputs,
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
  const keys = Object.keys(returned?.connectionDetails ?? {}).sort();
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
function discardedMetadataWarnings({ name, returned }: Subject): string[] {
  const warnings: string[] = [];
  const discards = (what: string, reason: string): void => {
    warnings.push(
      `Crossplane discards ${what} of the resource ${quoted(name)}, because ${reason}`,
    );
  };
  if (name === "")
    warnings.push(
      "a resource has an empty name in the pipeline, so every reconcile after its creation fails",
    );
  const metadata = returned?.resource?.["metadata"];
  if (metadata === undefined) return warnings;
  if (!isJsonObject(metadata))
    return [
      ...warnings,
      `Crossplane cannot set the metadata of the resource ${quoted(name)}, because it is not an object`,
    ];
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
function connectionSecretWarnings({ name, sent }: Subject): string[] {
  const reference = valueAt(sent, ["spec", "writeConnectionSecretToRef"]);
  if (reference !== null && !isJsonObject(reference)) return [];
  const needed = valueAt(sent, ["metadata", "namespace"])
    ? ["name"]
    : ["name", "namespace"];
  const missing = needed.filter((field) => !valueAt(reference, [field]));
  return missing.length === 0
    ? []
    : [
        `spec.writeConnectionSecretToRef of the resource ${quoted(name)} has no ${missing.join(" or ")}, so every reconcile after its creation fails: complete or omit it`,
      ];
}

function scopeWarnings(
  { definition, name, sent }: Subject,
  { definition: xrd, isOperation, xr }: RenderInputs,
): string[] {
  const kind = textOrEmpty(sent["kind"]);
  const scope = scopeOfKind(textOrEmpty(sent["apiVersion"]), kind, definition);
  const namespace = textOrEmpty(valueAt(sent, ["metadata", "namespace"]));
  const subject = `the resource ${quoted(name)}`;
  if (scope === "namespaced" && namespace === "") {
    const isGuess = xrd === null && !isOperation;
    return [
      `${subject} is a ${escaped(kind)} without metadata.namespace, so Crossplane cannot apply it: set the namespace${isGuess ? ", or pass --xrd if the XR is namespaced" : ""}`,
    ];
  }
  if (scope !== "cluster" || namespace === "") return [];
  return [
    xr.namespace === "" || isOperation
      ? `${subject} is a cluster-scoped ${escaped(kind)}, so the API server ignores its metadata.namespace`
      : `${subject} is a cluster-scoped ${escaped(kind)}, which a namespaced XR cannot compose`,
  ];
}

/** @param uids those of all objects in the files */
function ownerWarnings(
  { name, sent }: Subject,
  uids: ReadonlySet<unknown>,
): string[] {
  const owners = valueAt(sent, ["metadata", "ownerReferences"]);
  const unknown = (Array.isArray(owners) ? owners : [])
    .map(objectOrEmpty)
    .filter(({ uid }) => !uids.has(uid))
    .map(describeReference);
  return unknown.length === 0
    ? []
    : [
        `no object in the files has the UID of ${listed(unknown)}, an owner of the resource ${quoted(name)}: Kubernetes removes a reference to a missing owner, and deletes an object whose owners are all missing`,
      ];
}
