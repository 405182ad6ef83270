/** Function-controlled deletion, an alpha feature of Crossplane 2.5. */
import type { JsonObject } from "@bufbuild/protobuf";

import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import type { KubernetesObject } from "../../files/objects/kubernetes-object.js";
import type { XrStyle } from "./own-fields.js";

/** With one of these, which `kubectl delete --cascade` adds, Crossplane leaves the deletion to Kubernetes. */
const CASCADE_FINALIZERS = ["foregroundDeletion", "orphan"];

export function isDeleting(object: JsonObject): boolean {
  const { deletionTimestamp = null } = objectOrEmpty(object["metadata"]);
  return deletionTimestamp !== null;
}

/**
 * Whether Crossplane runs an XR's pipeline during its deletion. The XR's status records the policy
 * from before the deletion, and the Composition must still have it.
 * @param composition null if unknown
 */
export function hasPipelineDeletion(
  xr: JsonObject,
  composition: KubernetesObject | null,
  { isLegacy }: XrStyle,
): boolean {
  const { finalizers } = objectOrEmpty(xr["metadata"]);
  const isCascading =
    Array.isArray(finalizers) &&
    finalizers.some((one) => CASCADE_FINALIZERS.includes(textOrEmpty(one)));
  if (isLegacy || isCascading) return false;

  const { crossplane } = objectOrEmpty(xr["status"]);
  const recorded = objectOrEmpty(crossplane)["deletionPolicy"];
  if (composition === null) return recorded === "Pipeline";
  const current = objectOrEmpty(composition.object["spec"])["deletionPolicy"];
  // A handwritten XR has no recorded policy.
  return current === "Pipeline" && (recorded ?? current) === "Pipeline";
}
