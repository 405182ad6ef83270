/** Merges the objects of all input files, as a cluster would store them. */
import { isDeepStrictEqual } from "node:util";

import type { Diagnostics } from "../common/diagnostics.js";
import { isSecret } from "../crossplane/connection-secret.js";
import { objectOrEmpty, without } from "../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
} from "../files/objects/kubernetes-object.js";

/**
 * Keeps one copy of each object. A later copy replaces an earlier one, with a warning if they
 * differ.
 */
export function withoutDuplicates(
  objects: readonly KubernetesObject[],
  { warn }: Diagnostics,
): KubernetesObject[] {
  const stored = new Map<string, KubernetesObject>();
  for (const [index, object] of objects.entries()) {
    const key = object.name === "" ? String(index) : copyKeyOf(object);
    const earlier = stored.get(key);
    if (earlier && !isDeepStrictEqual(earlier.object, object.object))
      warn({
        code: "object-duplicate",
        message: `${object.root.where}: ${namesOf([object])} replaces the different copy in ${earlier.root.where}`,
      });
    stored.set(key, object);
  }
  return [...stored.values()];
}

/** Adds an object to a list, replacing any copy of it. */
export function upsert(
  objects: readonly KubernetesObject[],
  object: KubernetesObject,
): KubernetesObject[] {
  const others = objects.filter(
    (one) => one.name !== object.name || copyKeyOf(one) !== copyKeyOf(object),
  );
  return [...others, object];
}

/**
 * Merges a Secret's `stringData` into `data`, as the API server does. `root` keeps the file's
 * original fields for error messages.
 */
export function asStored(given: KubernetesObject): KubernetesObject {
  const { data, stringData } = given.object;
  if (!isSecret(given) || stringData === undefined) return given;
  const encoded = Object.entries(objectOrEmpty(stringData)).map(
    ([key, value]) =>
      [
        key,
        typeof value === "string"
          ? Buffer.from(value).toString("base64")
          : value,
      ] as const,
  );
  return {
    ...given,
    object: {
      ...without(given.object, "stringData"),
      data: { ...objectOrEmpty(data), ...Object.fromEntries(encoded) },
    },
  };
}

/** A key that is equal for two copies of the same object in the same API version. */
function copyKeyOf({
  apiVersion,
  kind,
  name,
  namespace,
}: KubernetesObject): string {
  return JSON.stringify([apiVersion, kind, namespace, name]);
}
