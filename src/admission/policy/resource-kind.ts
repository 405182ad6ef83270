import { isSecretKind } from "../../util/formats/secret-kind.js";
import type { ResourceKind } from "../cedar/actions.js";

/** A generous length limit: a valid group and kind total at most 316 characters. */
const maxChars = 512;

/**
 * Returns the `<group>/<Kind>` that policies use for a resource; null if `apiVersion` or `kind` is
 * invalid. As in Kubernetes, `/v1` also means the core group.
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

export function groupOf(kind: ResourceKind): string {
  return kind.slice(0, kind.indexOf("/"));
}

/** Whether a kind is a Secret or a list of Secrets, in any spelling. */
export function isSecret(kind: ResourceKind): boolean {
  return isSecretKind(kind.slice(kind.indexOf("/") + 1));
}

/**
 * Lists the kinds that must all be permitted for a module to use `stated`: the kind itself, and
 * each kind in the policy that a Kubernetes client may resolve it to. client-go also accepts the
 * lower-case form of a kind, and controller-runtime drops a `List` suffix. An alternative spelling
 * therefore never widens a `permit`.
 * @param literals the policy's kinds, keyed by their lower-case form
 * @param isList whether the client uses the kind in a list call. Otherwise a kind that the policy
 * names exactly is taken as a real kind, such as `ManagedPrefixList`.
 */
export function spellingsOf(
  stated: ResourceKind,
  literals: ReadonlyMap<string, readonly ResourceKind[]>,
  isList: boolean,
): ResourceKind[] {
  let folded = stated.toLowerCase();
  const inPolicy = literals.get(folded) ?? [];
  const isReal = !isList && inPolicy.includes(stated);
  const kinds = [stated, ...inPolicy];
  while (!isReal && folded.endsWith("list")) {
    folded = folded.slice(0, -"list".length);
    kinds.push(...(literals.get(folded) ?? []));
  }
  return kinds.length === 1 ? kinds : [...new Set(kinds)];
}
