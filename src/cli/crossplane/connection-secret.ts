import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";

export function isSecret({ apiVersion, kind }: KubernetesObject): boolean {
  return apiVersion === "v1" && kind === "Secret";
}

/** `namespace/name` of the Secret from which Crossplane reads an object's connection details. */
export function connectionSecretOf({
  namespace,
  object,
}: Pick<KubernetesObject, "namespace" | "object">): string | null {
  const spec = objectOrEmpty(object["spec"]);
  const reference = objectOrEmpty(spec["writeConnectionSecretToRef"]);
  const name = textOrEmpty(reference["name"]);
  if (name === "") return null;
  return `${namespace || textOrEmpty(reference["namespace"])}/${name}`;
}
