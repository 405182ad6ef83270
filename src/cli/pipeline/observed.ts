import { escaped, quoted } from "../../common/errors.js";
import type { Say } from "../common/exit-code.js";
import { FileError } from "../files/error.js";
import { optionalText, path, text } from "../files/fields.js";
import {
  controllerOf,
  type KubernetesObject,
  namesOf,
  withNamespace,
} from "../files/kubernetes-object.js";
import { connectionSecretOf, isSecret } from "./secrets.js";

/** The annotation that says which composed resource of the pipeline an object is. */
export const RESOURCE_NAME_ANNOTATION =
  "crossplane.io/composition-resource-name";

/** What `render` itself prints beside resources: results and the context. */
export const RENDER_API = "render.crossplane.io/v1beta1";

/**
 * Without what else `render` or `kubectl get` prints: the XRs themselves, results, the context, and
 * connection Secrets that are not composed resources.
 */
export function composedOnly(
  objects: readonly KubernetesObject[],
  xrs: readonly KubernetesObject[],
): KubernetesObject[] {
  const idOf = (
    { apiVersion, kind, name }: KubernetesObject,
    namespace: string,
  ) => JSON.stringify([apiVersion, kind, namespace, name]);
  const ids = new Set(xrs.map((xr) => idOf(xr, xr.namespace)));
  const connectionSecrets = new Set(
    [...objects, ...xrs].map(connectionSecretOf),
  );
  return objects.filter((object) => {
    const { annotations, apiVersion, name, namespace } = object;
    // An XR's file may leave the namespace to kubectl.
    const isXr = ids.has(idOf(object, namespace)) || ids.has(idOf(object, ""));
    const isConnectionSecret =
      isSecret(object) &&
      !annotations.has(RESOURCE_NAME_ANNOTATION) &&
      connectionSecrets.has(`${namespace}/${name}`);
    return !isXr && !isConnectionSecret && apiVersion !== RENDER_API;
  });
}

/** The composed resources that Crossplane would observe for an XR. Warns about each other one. */
export function observedBy(
  xr: KubernetesObject,
  composed: readonly KubernetesObject[],
  say: Say,
): KubernetesObject[] {
  return composed.flatMap((object) => {
    const reason = whyIgnored(object, xr);
    if (reason === null)
      // A handwritten file may leave the namespace to Crossplane.
      return object.namespace === "" && xr.namespace !== ""
        ? withNamespace(object, xr.namespace)
        : object;
    say(
      `warning: ${object.root.where}: ignoring ${namesOf([object])}, as Crossplane would: ${reason}`,
    );
    return [];
  });
}

function whyIgnored(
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
 * Composed resources by their names in the pipeline.
 * @throws FileError file-invalid
 */
export function byResourceName(
  manifests: readonly KubernetesObject[],
): Map<string, KubernetesObject> {
  const observed = new Map<string, KubernetesObject>();
  for (const manifest of manifests) {
    const field = path(
      manifest.root,
      "metadata",
      "annotations",
      RESOURCE_NAME_ANNOTATION,
    );
    const name = text(field);
    if (observed.has(name)) {
      throw new FileError(
        "file-invalid",
        `${field.where}: two observed resources are named ${quoted(name)}`,
      );
    }
    observed.set(name, manifest);
  }
  return observed;
}
