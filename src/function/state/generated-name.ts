import { hash } from "node:crypto";

/** Crossplane uses this label to find the resources that belong to a composite resource. */
export const COMPOSITE_LABEL = "crossplane.io/composite";

/** The Kubernetes length limit for a name that may become a label value or a hostname. */
const MAX_NAME_LENGTH = 63;
const HASH_LENGTH = 12;

/**
 * The name that Crossplane 2.0.2 and later gives a composed resource (`names.ChildName`).
 * @param prefix the resource's `generateName`, truncated if the name would be too long
 * @param ownerUid the UID of the composite resource
 * @param resourceName the composition resource name
 */
export function generatedName(
  prefix: string,
  ownerUid: string,
  resourceName: string,
): string {
  const suffix = hash("sha256", ownerUid + resourceName).slice(0, HASH_LENGTH);
  const head = prefix.slice(0, MAX_NAME_LENGTH - HASH_LENGTH);
  if (head.endsWith("-")) return head + suffix;
  return `${prefix.slice(0, MAX_NAME_LENGTH - HASH_LENGTH - 1)}-${suffix}`;
}

/** Kubernetes' `rand.String(5)`, which has no vowels and no 0, 1 or 3. */
const RANDOM_SUFFIX = /^[bcdfghjklmnpqrstvwxz24-9]{5}$/u;

/** Whether a name has the form that Crossplane 1 generates: the prefix and five random characters. */
export function isRandomName(name: string, prefix: string): boolean {
  const head = prefix.slice(0, MAX_NAME_LENGTH - 5);
  return name.startsWith(head) && RANDOM_SUFFIX.test(name.slice(head.length));
}
