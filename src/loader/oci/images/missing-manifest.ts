import type { Digest, RequestScope } from "../../../common/ports.js";
import { escaped } from "../../../common/errors.js";
import { LoaderError, refuse, withDetail } from "../../error.js";
import type { NamedPart } from "./named-part.js";
import type { Puller, Registry } from "../registry.js";

/** A manifest or an index, and what in it has a digest. */
export interface Owner {
  readonly digest: Digest;
  readonly part: NamedPart;
}

/** An error status, as opposed to a connection that failed. */
const HTTP_STATUS = /: HTTP \d{3}\b/u;

/**
 * Adds what the digest is to the error of a manifest GET. People pin a layer's digest, and registries
 * respond to that with 404, 400 or 500, or with the layer itself. Uses only HEAD requests, which do not
 * count as pulls. Never rejects.
 * @param owner what is known to have the digest in it; null = nothing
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
  const told = (...words: readonly string[]) =>
    words.length === 0
      ? thrown
      : refuse(thrown.code, [thrown.message, ...words].join("; "), thrown);
  const claimed = async (what: "manifests" | "blobs", reference: string) =>
    await registry.check(what, reference, puller, scope).then(
      ({ claimedDigest }) => claimedDigest,
      () => null,
    );
  // An index may name what is not there: where the tag leads is known then.
  const tag = puller.at.digest === digest ? puller.at.tag : null;
  const [blob, tagged] = await Promise.all([
    claimed("blobs", digest),
    tag === null || !isNotFound ? null : claimed("manifests", tag),
  ]);
  const error = told(
    ...(blob === digest ? [blobHint(digest)] : []),
    ...(tagged === null
      ? []
      : [`the tag ${tag ?? ""} leads to ${escaped(tagged)}`]),
  );
  if (owner === null) return error;
  // Only a replica that has the owner in its cache knows this.
  const { name, whole } = owner.part;
  return withDetail(
    error,
    `${digest} is the digest of ${name} in the ${whole} ${owner.digest}: pin that one's`,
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
  return `${digest} is there as a layer or a config: pin the digest of the manifest that names it`;
}
