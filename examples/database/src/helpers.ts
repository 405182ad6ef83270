/** Reads the observed state. `resourceName` is a composed resource's key in the desired state. */
import {
  getCondition,
  Ready,
  type RunFunctionRequest,
} from "@crossplane-org/function-sdk-typescript";

import type { Database } from "./models.ts";

/** The XR, with the metadata and the defaults that the API server always sets. */
export interface ObservedDatabase extends Database {
  metadata: { name: string; namespace: string; uid: string };
  spec: Required<Database["spec"]>;
}

/** The API server has validated the XR against xrd.yaml. */
export function getDatabase(request: RunFunctionRequest): ObservedDatabase {
  return request.observed?.composite?.resource as ObservedDatabase;
}

/** A composed resource, or undefined if it does not exist yet. */
export function getObserved<Model>(
  request: RunFunctionRequest,
  resourceName: string,
): Model | undefined {
  return request.observed?.resources[resourceName]?.resource as Model;
}

/** Ready once the composed resource is observed with the condition `Ready=True`. */
export function readiness(
  request: RunFunctionRequest,
  resourceName: string,
): Ready {
  const ready = getCondition(getObserved(request, resourceName), "Ready");
  return ready.status === "True" ? Ready.READY_TRUE : Ready.READY_FALSE;
}

/** Ready once the composed resource is observed. Use it for kinds without conditions, such as Secret. */
export function readyIfObserved(
  request: RunFunctionRequest,
  resourceName: string,
): Ready {
  return getObserved(request, resourceName) === undefined
    ? Ready.READY_FALSE
    : Ready.READY_TRUE;
}
