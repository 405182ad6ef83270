/** Warns about output that renders, but fails or changes in a cluster. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, printable, quoted } from "../../common/errors.js";
import type { State } from "../../gen/run_function_pb.js";
import type { Print } from "../common/exit-code.js";
import { fieldList, objectOrEmpty, textOrEmpty } from "../files/fields.js";
import { checkStatus } from "../pipeline/xr/definition.js";
import type { Checked } from "../pipeline/xr/structural-schema.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import { groupOf, scopeOfKind } from "../pipeline/kinds.js";
import { metadataErrors, nonStringKeys } from "./metadata.js";
import { compare } from "../pipeline/requirements.js";

/** @param resources as Crossplane would apply them, by their names in the pipeline */
export function warnAboutResources(
  resources: ReadonlyMap<string, JsonObject>,
  { definition, isOperation, pool: { print } }: RenderInputs,
): void {
  const firstNames = new Map<string, string>();
  for (const [name, resource] of resources) {
    const metadata = objectOrEmpty(resource["metadata"]);
    const apiVersion = textOrEmpty(resource["apiVersion"]);
    const kind = textOrEmpty(resource["kind"]);
    const namespace = textOrEmpty(metadata["namespace"]);
    if (namespace === "" && scopeOfKind(apiVersion, kind) === "namespaced")
      print(
        `warning: the resource ${quoted(name)} is a ${escaped(kind)} without metadata.namespace, so Crossplane cannot apply it: set the namespace${definition === null && !isOperation ? ", or pass --xrd if the XR is namespaced" : ""}`,
      );
    for (const error of [...metadataErrors(metadata), ...dataErrors(resource)])
      print(
        `warning: the API server rejects the resource ${quoted(name)}: ${error}`,
      );
    const path = [namespace, textOrEmpty(metadata["name"])]
      .filter(Boolean)
      .join("/");
    const identity = JSON.stringify([groupOf(apiVersion), kind, path]);
    const first = firstNames.get(identity);
    if (first === undefined) firstNames.set(identity, name);
    else
      print(
        `warning: the resources ${quoted(first)} and ${quoted(name)} are both ${escaped(`${kind} ${path}`, 600)}, and overwrite each other on every reconcile: give them different names`,
      );
  }
}

/**
 * Checks that the values of a ConfigMap or Secret are strings. Error messages never include the
 * values.
 */
function dataErrors(resource: JsonObject): string[] {
  const { apiVersion, kind } = resource;
  if (apiVersion !== "v1" || (kind !== "ConfigMap" && kind !== "Secret"))
    return [];
  return ["data", "stringData"].flatMap((field) =>
    nonStringKeys(resource[field]).map(
      (key) => `${field}[${quoted(key)}]: expected a string`,
    ),
  );
}

/** Warns about the desired state of an XR and its composed resources. */
export function warnAboutComposite(
  { composite, resources }: State,
  inputs: RenderInputs,
): void {
  const { definition, pool, xr } = inputs;
  for (const name of Object.keys(resources).toSorted(compare))
    warnAboutComposed(name, resources[name]?.resource ?? {}, inputs);
  const status = objectOrEmpty(composite?.resource?.["status"]);
  if (definition !== null)
    warnAboutStatus(checkStatus(status, xr, definition), pool.print);
  const keys = Object.keys(composite?.connectionDetails ?? {}).toSorted(
    compare,
  );
  if (keys.length > 0)
    pool.print(
      `the XR's connection details are not printed; their keys are ${fieldList(keys)}`,
    );
}

function warnAboutStatus({ errors, unknown }: Checked, print: Print): void {
  if (unknown.length > 0)
    print(
      `warning: the XRD does not declare ${fieldList(unknown)}, so the API server rejects the XR's status: add the missing fields to its schema`,
    );
  for (const error of errors)
    print(`warning: the API server rejects the XR's ${printable(error, 600)}`);
}

/** @param desired the resource as the pipeline returned it */
function warnAboutComposed(
  name: string,
  desired: JsonObject,
  { xr, pool }: RenderInputs,
): void {
  const metadata = objectOrEmpty(desired["metadata"]);
  const { managedFields, namespace } = metadata;
  for (const field of ["labels", "annotations"])
    for (const key of nonStringKeys(metadata[field]))
      pool.print(
        `warning: Crossplane discards all ${field} of the resource ${quoted(name)}, because the value of ${quoted(key)} is not a string`,
      );
  if (managedFields !== undefined) {
    pool.print(
      `the composed resource ${quoted(name)} has metadata.managedFields, which the API server rejects: do not copy them from the observed resource`,
    );
  }
  if (xr.namespace === "") return;
  const kind = textOrEmpty(desired["kind"]);
  const wanted = textOrEmpty(namespace);
  if (scopeOfKind(textOrEmpty(desired["apiVersion"]), kind) === "cluster")
    pool.print(
      `warning: the resource ${quoted(name)} is a cluster-scoped ${escaped(kind)}, which a namespaced XR cannot compose`,
    );
  else if (wanted !== "" && wanted !== xr.namespace)
    pool.print(
      `the composed resource ${quoted(name)} is desired in the namespace ${quoted(wanted)}, but is created in the namespace of the composite resource, ${quoted(xr.namespace)}`,
    );
}
