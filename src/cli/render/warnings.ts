/** Warns about output that renders, but fails or changes in a cluster. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, listed, printable, quoted } from "../../common/errors.js";
import type { State } from "../../gen/run_function_pb.js";
import type { Say } from "../common/exit-code.js";
import { objectOrEmpty, textOrEmpty } from "../files/fields.js";
import { undeclaredStatus } from "./definition.js";
import type { RenderInputs } from "./inputs.js";
import { compare } from "./requirements.js";

/** Well-known namespaced kinds, by API group. */
const NAMESPACED: Readonly<Record<string, readonly string[]>> = {
  "": [
    "ConfigMap",
    "Endpoints",
    "LimitRange",
    "PersistentVolumeClaim",
    "Pod",
    "ResourceQuota",
    "Secret",
    "Service",
    "ServiceAccount",
  ],
  apps: ["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"],
  autoscaling: ["HorizontalPodAutoscaler"],
  batch: ["CronJob", "Job"],
  "gateway.networking.k8s.io": ["Gateway", "GRPCRoute", "HTTPRoute"],
  "networking.k8s.io": ["Ingress", "NetworkPolicy"],
  policy: ["PodDisruptionBudget"],
  "protection.crossplane.io": ["Usage"],
  "rbac.authorization.k8s.io": ["Role", "RoleBinding"],
};
/** The groups of Crossplane 2's namespaced managed resources. */
const NAMESPACED_GROUP = /\.m\.(?:crossplane|upbound)\.io$/u;

/** @param resources as Crossplane would apply them, by their names in the pipeline */
export function warnAboutResources(
  resources: ReadonlyMap<string, JsonObject>,
  say: Say,
): void {
  const firstNames = new Map<string, string>();
  for (const [name, resource] of resources) {
    const metadata = objectOrEmpty(resource["metadata"]);
    const group = textOrEmpty(resource["apiVersion"]).replace(/\/?[^/]*$/u, "");
    const kind = textOrEmpty(resource["kind"]);
    const namespace = textOrEmpty(metadata["namespace"]);
    if (namespace === "" && isNamespaced(group, kind))
      say(
        `warning: the resource ${quoted(name)} is a ${escaped(kind)} without metadata.namespace, so Crossplane cannot apply it: set the namespace`,
      );
    const path = [namespace, textOrEmpty(metadata["name"])]
      .filter(Boolean)
      .join("/");
    const identity = JSON.stringify([group, kind, path]);
    const first = firstNames.get(identity);
    if (first === undefined) firstNames.set(identity, name);
    else
      say(
        `warning: the resources ${quoted(first)} and ${quoted(name)} are both ${escaped(`${kind} ${path}`, 600)}, and overwrite each other on every reconcile: give them different names`,
      );
  }
}

function isNamespaced(group: string, kind: string): boolean {
  if (NAMESPACED_GROUP.test(group)) return kind !== "ClusterProviderConfig";
  return (
    Object.hasOwn(NAMESPACED, group) &&
    NAMESPACED[group]?.includes(kind) === true
  );
}

/** About what the pipeline desires for a composite resource. */
export function warnAboutComposite(
  { composite, resources }: State,
  inputs: RenderInputs,
): void {
  const { definition, pool, xr } = inputs;
  for (const name of Object.keys(resources).toSorted(compare)) {
    const metadata = objectOrEmpty(resources[name]?.resource?.["metadata"]);
    sayWhatIsChanged(name, metadata, inputs);
  }
  const shown = (names: readonly string[]) =>
    listed(names.map((name) => printable(name, 200)));
  const status = objectOrEmpty(composite?.resource?.["status"]);
  const fields = definition ? undeclaredStatus(status, xr, definition) : [];
  if (fields.length > 0)
    pool.say(
      `warning: the XRD does not declare ${shown(fields)}, so the API server rejects the XR's status: add the missing fields to its schema`,
    );
  const keys = Object.keys(composite?.connectionDetails ?? {}).toSorted(
    compare,
  );
  if (keys.length > 0)
    pool.say(
      `the XR's connection details are not printed; their keys are ${shown(keys)}`,
    );
}

/** Says what a module wants in vain. */
function sayWhatIsChanged(
  name: string,
  { managedFields, namespace }: JsonObject,
  { xr, pool }: RenderInputs,
): void {
  if (managedFields !== undefined) {
    pool.say(
      `the composed resource ${quoted(name)} has metadata.managedFields, which the API server rejects: do not copy them from the observed resource`,
    );
  }
  const wanted = textOrEmpty(namespace);
  if (xr.namespace !== "" && wanted !== "" && wanted !== xr.namespace) {
    pool.say(
      `the composed resource ${quoted(name)} is desired in the namespace ${quoted(wanted)}, but is created in the namespace of the composite resource, ${quoted(xr.namespace)}`,
    );
  }
}
