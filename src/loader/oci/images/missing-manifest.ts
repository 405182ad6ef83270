import type { Digest, RequestScope } from "../../../common/ports.js";
import { escaped } from "../../../common/errors.js";
import { LoaderError, refuse, withDetail } from "../../error.js";
import type { ManifestPart } from "./manifest-part.js";
import type { Puller, Registry } from "../registry.js";

/**
 * The manifest or index that contains a digest, and which of its contents (such as a layer) the
 * digest identifies.
 */
export interface Owner {
  readonly digest: Digest;
  readonly part: ManifestPart;
}

/** Matches the error for an HTTP status, as opposed to a connection failure. */
const HTTP_STATUS = /: HTTP \d{3}\b/u;

/**
 * Adds a hint to the error of a failed manifest GET, explaining what the digest identifies. Users
 * often pin a layer's digest, and registries respond to that with 404, 400 or 500, or with the
 * layer itself. Uses only HEAD requests, which do not count against pull rate limits. Never
 * rejects.
 * @param owner the cached manifest that contains the digest; null if none does
 */
export async function explainMissing(
  thrown: unknown,
  digest: Digest,
  owner: Owner | null,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<unknown> {
  if (!(thrown instanceof LoaderError)) return thrown;
  if (thrown.code !== "answer-too-large" && !HTTP_STATUS.test(thrown.message))
    return thrown;
  const isNotFound = thrown.code === "module-not-found";
  const withHints = (...hints: readonly string[]) =>
    hints.length === 0
      ? thrown
      : refuse(thrown.code, [thrown.message, ...hints].join("; "), thrown);
  const headDigest = async (kind: "manifests" | "blobs", reference: string) =>
    await registry.headDigest(kind, reference, puller, scope).catch(() => null);
  // Check the tag only if the reference pinned this digest. For a missing index entry, the tag is
  // already resolved.
  const tag = puller.at.digest === digest ? puller.at.tag : null;
  const [blob, tagged] = await Promise.all([
    headDigest("blobs", digest),
    tag === null || !isNotFound ? null : headDigest("manifests", tag),
  ]);
  const error = withHints(
    ...(blob === digest ? [blobHint(digest)] : []),
    ...(tagged === null
      ? []
      : [`the tag ${tag ?? ""} resolves to ${escaped(tagged)}`]),
  );
  if (owner === null) return error;
  // This hint goes in the error's detail, because only a replica that has cached the containing
  // manifest can produce it.
  const { name, whole } = owner.part;
  return withDetail(
    error,
    `${digest} is the digest of ${name} in the ${whole} ${owner.digest}: pin the ${whole}'s digest instead`,
  );
}

/** @throws LoaderError artifact-invalid when a registry has sent a module in place of a manifest */
export function refuseModuleAsManifest(
  bytes: Uint8Array,
  digest: Digest,
): void {
  if (Buffer.from(bytes.subarray(0, 4)).toString("latin1") === "\0asm")
    throw refuse("artifact-invalid", blobHint(digest));
}

function blobHint(digest: Digest): string {
  return `${digest} is a layer or config blob: pin the digest of the manifest that lists it`;
}
