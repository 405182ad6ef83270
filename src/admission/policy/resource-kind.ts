import type { ResourceKind } from "../cedar/actions.js";

/** A group and a kind have 316 characters at most. */
const maxChars = 512;

/**
 * What policies call a resource of this `apiVersion` and `kind`; null when they say too little to
 * tell. As Kubernetes reads it, `/v1` is the core group, too.
 */
export function resourceKindOf(
  apiVersion: string,
  kind: string,
): ResourceKind | null {
  if (apiVersion.length + kind.length > maxChars) return null;
  const [group = "", version, ...more] = apiVersion.includes("/")
    ? apiVersion.split("/")
    : ["", apiVersion];
  if (!version || more.length > 0 || kind === "") return null;
  return `${group === "" ? "core" : group}/${kind}`;
}

/**
 * The kinds that must all be permitted for a module to use `stated`: itself, and each kind in the
 * policy that a Kubernetes client may take it for. client-go also maps the lower-case form of a kind,
 * and controller-runtime drops a `List` suffix. No spelling can widen a `permit` this way.
 * @param literals the policy's kinds, by their lower-case form
 * @param isList whether the client lists with it. Otherwise a kind that the policy names in full is a
 *   real one, such as `ManagedPrefixList`.
 */
export function spellingsOf(
  stated: ResourceKind,
  literals: ReadonlyMap<string, readonly ResourceKind[]>,
  isList: boolean,
): ResourceKind[] {
  let folded = stated.toLowerCase();
  const kinds = [stated, ...(literals.get(folded) ?? [])];
  const isReal = !isList && kinds.includes(stated, 1);
  while (!isReal && folded.endsWith("list")) {
    folded = folded.slice(0, -"list".length);
    kinds.push(...(literals.get(folded) ?? []));
  }
  return kinds.length === 1 ? kinds : [...new Set(kinds)];
}
