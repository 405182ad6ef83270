/**
 * The identity in a GitHub certificate is the workflow that signs, even if another repository calls it.
 * Anyone can call a public reusable workflow. Fulcio records the caller in extensions: see
 * https://github.com/sigstore/fulcio/blob/e594bbfa/docs/oid-info.md
 */

/** Certificate extensions, as the Sigstore library returns them. */
type Extensions = readonly {
  readonly oid?: { readonly id: readonly number[] } | undefined;
  readonly value: Buffer;
}[];

const FULCIO = "1.3.6.1.4.1.57264.1";
/** Only `owner/repository`, without DER encoding. The oldest certificates have no other. */
const GITHUB_REPOSITORY = `${FULCIO}.5`;
const SOURCE_REPOSITORY_URI = `${FULCIO}.12`;
const BUILD_CONFIG_URI = `${FULCIO}.18`;

const OWNER = /^(?<server>https:\/\/[^/]+\/)(?<owner>[^/]+)\//u;

/** Returns the identity of the calling workflow if it has another owner than the signing one; otherwise null. */
export function foreignCallerOf(
  identity: string,
  extensions: Extensions,
): string | null {
  const valueOf = (id: string) =>
    extensions.find(({ oid }) => oid?.id.join(".") === id)?.value;
  const signing = OWNER.exec(identity.toLowerCase())?.groups;
  if (signing === undefined) return null;
  const legacyName = valueOf(GITHUB_REPOSITORY)?.toString();
  const repository =
    derText(valueOf(SOURCE_REPOSITORY_URI)) ??
    (legacyName && `${signing["server"]}${legacyName}`);
  if (!repository) return null;
  const calling = OWNER.exec(repository.toLowerCase())?.groups;
  // Other CI services build a repository of another server, under an identity of their own.
  if (
    calling?.["server"] !== signing["server"] ||
    calling?.["owner"] === signing["owner"]
  )
    return null;
  return derText(valueOf(BUILD_CONFIG_URI)) ?? `${repository}/`;
}

/** The content of a DER string, whose length has one byte, or a byte that counts the following ones. */
function derText(value: Buffer | undefined): string | undefined {
  const length = value?.[1] ?? 0;
  return value?.toString("utf8", length < 0x80 ? 2 : 2 + length - 0x80);
}
