import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import type { Print } from "../common/exit-code.js";
import { FileError } from "../files/error.js";
import { optionalText, path, text } from "../files/fields.js";
import {
  controllerOf,
  type KubernetesObject,
  namesOf,
  withNamespace,
} from "../files/kubernetes-object.js";
import { identityOf } from "../pipeline/object-store.js";
import { connectionSecretOf, isSecret } from "../pipeline/secrets.js";
import { isReferenceTo } from "./xr/identity.js";

/** The annotation that holds a composed resource's name in the pipeline. */
export const RESOURCE_NAME_ANNOTATION =
  "crossplane.io/composition-resource-name";

/** The apiVersion of the results and context that `render` prints. */
export const RENDER_API = "render.crossplane.io/v1beta1";

/**
 * Filters out the other objects that `render` or `kubectl get` prints: the XRs themselves, results,
 * the context, and connection Secrets that are not composed resources.
 */
export function composedOnly(
  objects: readonly KubernetesObject[],
  xrs: readonly KubernetesObject[],
): KubernetesObject[] {
  const ids = new Set(xrs.map(identityOf));
  const connectionSecrets = new Set(
    [...objects, ...xrs].map(connectionSecretOf),
  );
  return objects.filter((object) => {
    const { annotations, apiVersion, name, namespace } = object;
    // An XR's file may omit the namespace, which kubectl supplies.
    const isXr =
      ids.has(identityOf(object)) ||
      ids.has(identityOf({ ...object, namespace: "" }));
    const isConnectionSecret =
      isSecret(object) &&
      !annotations.has(RESOURCE_NAME_ANNOTATION) &&
      connectionSecrets.has(`${namespace}/${name}`);
    return !isXr && !isConnectionSecret && apiVersion !== RENDER_API;
  });
}

/**
 * Returns the composed resources that Crossplane would observe for an XR, and warns about those it
 * would not.
 */
export function observedBy(
  xr: KubernetesObject,
  composed: readonly KubernetesObject[],
  print: Print,
): KubernetesObject[] {
  return composed.flatMap((object) => {
    const reason = ignoreReason(object, xr);
    if (reason === null)
      // A handwritten file may omit the namespace, which Crossplane sets.
      return object.namespace === "" && xr.namespace !== ""
        ? withNamespace(object, xr.namespace)
        : object;
    print(
      `warning: ${object.root.where}: ignoring ${namesOf([object])}, as Crossplane would: ${reason}`,
    );
    return [];
  });
}

function ignoreReason(
  object: KubernetesObject,
  xr: KubernetesObject,
): string | null {
  if (xr.namespace !== "" && !["", xr.namespace].includes(object.namespace))
    return `it is not in the XR's namespace, ${quoted(xr.namespace)}`;
  const controller = controllerOf(object);
  if (controller === null) return null;
  // An XR from Git has no UID.
  const uid = optionalText(path(xr.root, "metadata", "uid"));
  const isNamed = controller.kind === xr.kind && controller.name === xr.name;
  if (uid === "" ? isNamed : controller.uid === uid) return null;
  return isNamed
    ? `its controller has the UID ${quoted(controller.uid)}, and the XR has ${quoted(uid)}`
    : `its controller is ${escaped(`${controller.kind} ${controller.name}`)}, not the XR`;
}

/**
 * Indexes composed resources by their names in the pipeline. A resource that was left behind still
 * has its name, so of two with one name, the one that the XR references is used.
 * @throws FileError file-invalid
 */
export function byResourceName(
  manifests: readonly KubernetesObject[],
  references: readonly JsonObject[],
): Map<string, KubernetesObject> {
  const isReferenced = ({ object }: KubernetesObject): boolean =>
    references.some((reference) => isReferenceTo(reference, object));
  const observed = new Map<string, KubernetesObject>();
  for (const manifest of manifests) {
    const field = path(
      manifest.root,
      "metadata",
      "annotations",
      RESOURCE_NAME_ANNOTATION,
    );
    const name = text(field);
    const other = observed.get(name);
    if (other !== undefined && isReferenced(other) === isReferenced(manifest)) {
      throw new FileError(
        "file-invalid",
        `${field.where}: two observed resources are named ${quoted(name)}`,
      );
    }
    if (other === undefined || isReferenced(manifest))
      observed.set(name, manifest);
  }
  return observed;
}
