/**
 * Whether `kind` names a Secret or a list of Secrets. Kubernetes clients accept a kind in lower case
 * and with a `List` suffix, and may return objects under the spelling that was requested, so the kind
 * does not distinguish a list from an item. The apiVersion is ignored: it has several spellings, too.
 */
export function isSecretKind(kind: unknown): boolean {
  return typeof kind === "string" && /^secret(?:list)*$/iu.test(kind);
}
