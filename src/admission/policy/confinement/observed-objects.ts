/** Refuses a call before its run, if the module would observe an object that is not its XR's. */
import { escaped, quoted } from "../../../common/errors.js";
import type { ResourceKind } from "../../cedar/actions.js";
import { AdmissionError } from "../../error.js";

/** An observed composed resource. */
export interface ObservedObject {
  /** The composition resource name. */
  readonly key: string;
  /** "" for a cluster-scoped object. */
  readonly namespace: string;
  /** Whether the XR is its controller. Most objects are accepted without decoding their owners. */
  readonly isControlled: () => boolean;
  /** For a refusal. `kind` is null if the object has no valid apiVersion and kind. */
  readonly header: () => { kind: ResourceKind | null; name: string };
}

/**
 * The author of a namespaced XR can list any cluster-scoped object in `resourceRefs`. If that has no
 * controller, Crossplane sends it, with its connection Secret. An object in the XR's namespace needs no
 * controller, because a restore drops it.
 * @param module the module's description in messages
 * @throws AdmissionError require-refused
 */
export function admitObserved(
  objects: Iterable<ObservedObject>,
  module: string,
  xrNamespace: string,
): void {
  let refused: ObservedObject | undefined;
  for (const object of objects) {
    if (object.namespace === xrNamespace || object.isControlled()) continue;
    // Crossplane sends maps in random order, and the reported refusal must be deterministic.
    if (refused === undefined || object.key < refused.key) refused = object;
  }
  if (refused === undefined) return;
  const { kind, name } = refused.header();
  // The tenant reads the message, so only the log names the object.
  throw new AdmissionError(
    "require-refused",
    `module ${module} would receive an observed ${escaped(kind ?? "resource", 512)} that is neither in the XR's namespace nor controlled by the XR, which no policy can permit: remove it from the XR's spec.crossplane.resourceRefs`,
    {
      detail: `the refused object is ${quoted(name, 253)} in observed.resources[${quoted(refused.key, 253)}]; in a handwritten file, set its metadata.namespace if its kind is namespaced`,
    },
  );
}
