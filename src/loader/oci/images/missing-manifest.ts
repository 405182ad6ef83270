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

/**
 * What a GET of a manifest by its digest was refused with, and where there is none what is at hand of
 * that digest: people pin a layer's, and a registry says only that it has no such manifest. Asks by
 * HEAD alone, which nobody counts as a pull. Never rejects.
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
  if (!(thrown instanceof LoaderError) || thrown.code !== "module-not-found")
    return thrown;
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
    tag === null ? null : claimed("manifests", tag),
  ]);
  const error = told(
    ...(blob === digest
      ? [
          `${digest} is there as a layer or a config: pin the digest of the manifest that names it`,
        ]
      : []),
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
