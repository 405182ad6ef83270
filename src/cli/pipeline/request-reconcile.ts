/** Recovers Crossplane's state from a request that a command replays. */
import type { JsonObject } from "@bufbuild/protobuf";

import type { RunFunctionRequest } from "../../gen/run_function_pb.js";
import { requestGaps } from "../crossplane/observed.js";
import type { Reconcile } from "../crossplane/reconcile.js";
import { styleOf } from "../crossplane/xr/own-fields.js";
import { observedXr } from "../crossplane/xr/stored-xr.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import type { GivenRequest } from "../files/requests/request-file.js";
import type { RequestFiles } from "./request-files.js";

/** Warns if the request's observed resources are incomplete. */
export function reconcileOf(
  { isFromCluster, request }: GivenRequest,
  files: RequestFiles,
): Reconcile {
  const { diagnostics, resources } = files.pool;
  const reconcile = requestReconcile(request);
  // A reference in Crossplane's own request has no resource only if the object does not exist.
  const gaps = [
    ...files.gaps,
    ...(isFromCluster ? [] : requestGaps(reconcile, reconcile.observed)),
  ];
  gaps.forEach(diagnostics.warn);
  return { ...reconcile, gaps, objects: [...reconcile.objects, ...resources] };
}

/** The state that a request alone shows. */
export function requestReconcile(request: RunFunctionRequest): Reconcile {
  const composite = request.observed?.composite?.resource;
  const xr = objectOf(composite);
  const found = { xr, ...styleOf(xr.object) };
  const observed = new Map(
    Object.entries(request.observed?.resources ?? {}).map(
      ([name, { resource }]) => [name, objectOf(resource)],
    ),
  );
  return {
    ...found,
    observed,
    gaps: [],
    isOperation: composite === undefined && observed.size === 0,
    observedXr: observedXr({ ...found, composition: null, observed }),
    definition: null,
    objects: requiredObjects(request),
  };
}

function requiredObjects(request: RunFunctionRequest): KubernetesObject[] {
  // eslint-disable-next-line @typescript-eslint/no-deprecated -- functions still use extraResources
  return [request.requiredResources, request.extraResources]
    .flatMap((required) => Object.values(required))
    .flatMap(({ items }) => items)
    .map(({ resource }) => objectOf(resource));
}

/** Unlike a manifest, an object in a handwritten request may lack any field. */
function objectOf(object: JsonObject = {}): KubernetesObject {
  const metadata = objectOrEmpty(object["metadata"]);
  const stringMap = (field: string): Map<string, string> =>
    new Map(
      Object.entries(objectOrEmpty(metadata[field])).map(([key, value]) => [
        key,
        textOrEmpty(value),
      ]),
    );
  return {
    apiVersion: textOrEmpty(object["apiVersion"]),
    kind: textOrEmpty(object["kind"]),
    name: textOrEmpty(metadata["name"]),
    namespace: textOrEmpty(metadata["namespace"]),
    labels: stringMap("labels"),
    annotations: stringMap("annotations"),
    object,
    root: { value: object, where: "--request" },
    rounded: new Map(),
  };
}
