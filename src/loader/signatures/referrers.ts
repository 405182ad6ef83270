import type { Digest } from "../../common/ports.js";
import { collect, digestOf } from "../chunks.js";
import { LoaderError, type LoaderErrorCode, refuse } from "../error.js";
import type { Descriptor } from "../oci/images/descriptor.js";
import { readImageManifest } from "../oci/images/image-manifest.js";
import {
  isNothingThere,
  listReferrers,
  listTagged,
  type Place,
  readReferrer,
  type Referrer,
  tagFor,
} from "../oci/referrers.js";
import {
  type Evidence,
  SIGNATURE_PREDICATE,
  UNREADABLE,
  UNREADABLE_SIG_TAG,
} from "./evidence.js";

/** What was found in a repository. */
export type Found =
  | {
      readonly kind: "evidence";
      /** For the log. */
      readonly where: string;
      readonly evidence: Evidence;
    }
  /** What should be evidence and is none. */
  | { readonly kind: "useless"; readonly reason: string }
  /** The registry did not answer, or not this puller: there may be more. */
  | { readonly kind: "unanswered"; readonly error: LoaderError };

/** A hundred may lie beside the one that counts. */
const MAX_BUNDLES = 101;
const MAX_EVIDENCE_BYTES = 256 * 1024;
const AT_ONCE = 8;
/** Cosign appends the new signature to those of the .sig tag, so the last ones are read. */
const MAX_PAYLOADS_PER_REFERRER = 8;

const BUNDLE = "application/vnd.dev.sigstore.bundle.v0.3+json";
/** What some registries call whatever has no configuration, bundles too. */
const EMPTY = "application/vnd.oci.empty.v1+json";
/** With `--registry-referrers-mode oci-1-1`, the layers of a .sig tag are in a referrer of this type. */
const COSIGN_SIGNATURE = "application/vnd.dev.cosign.artifact.sig.v1+json";
const SIMPLE_SIGNING = "application/vnd.dev.cosign.simplesigning.v1+json";

/**
 * Everything in a repository that may show that a digest is signed, the likeliest first: the bundles
 * that refer to it, by the registry's list and then by the tag that stands in for one, and what lies
 * under a .sig tag. Whoever has found what he looks for stops, and the rest is not asked for.
 */
export async function* findEvidence(
  place: Place,
  digest: Digest,
): AsyncGenerator<Found, void, undefined> {
  const seen = new Set<Digest>();
  for (const list of [listReferrers, listTagged]) {
    // Pages overlap where something was added meanwhile.
    const listed = new Map<Digest, Referrer>();
    yield* await attempt(null, async () => {
      for await (const page of list(place, digest))
        for (const referrer of page) listed.set(referrer.digest, referrer);
      return [];
    });
    const news = [...listed.values()]
      .filter((referrer) => !seen.has(referrer.digest))
      .sort((a, b) => rankOf(a) - rankOf(b));
    const looked = news.slice(0, MAX_BUNDLES - seen.size);
    for (const referrer of looked) seen.add(referrer.digest);
    yield* inTurn(looked, (referrer) => signaturesIn(place, referrer));
    if (looked.length < news.length)
      yield useless(`it has more referrers than the ${MAX_BUNDLES} looked at`);
  }
  yield* underSigTag(place, digest);
}

/** The first by itself, for mostly that is it; then some at once. */
async function* inTurn<T>(
  items: readonly T[],
  look: (item: T) => Promise<readonly Found[]>,
): AsyncGenerator<Found, void, undefined> {
  let end = 1;
  for (let at = 0; at < items.length; at = end, end += AT_ONCE) {
    const found = await Promise.all(items.slice(at, end).map(look));
    yield* found.flat();
  }
}

/** When a referrer is looked at, the likeliest signature first; what a list says decides nothing else. */
function rankOf({ annotations, artifactType }: Referrer): number {
  const predicate = annotations.get("dev.sigstore.bundle.predicateType");
  if (predicate === SIGNATURE_PREDICATE || artifactType === COSIGN_SIGNATURE)
    return 0;
  if (predicate !== undefined) return 2;
  return [BUNDLE, EMPTY, null].includes(artifactType) ? 1 : 3;
}

async function signaturesIn(
  place: Place,
  { digest }: Referrer,
): Promise<readonly Found[]> {
  return await attempt(UNREADABLE, async () => {
    const manifest = await readReferrer(place, digest);
    if (manifest === null) return [useless(UNREADABLE)];
    // There is one; whoever puts more there has no need to have them read.
    const layer = manifest.layers.find(({ mediaType }) => mediaType === BUNDLE);
    if (layer === undefined) {
      const payloads = manifest.layers
        .filter(({ mediaType }) => mediaType === SIMPLE_SIGNING)
        .slice(-MAX_PAYLOADS_PER_REFERRER)
        .map((payload) =>
          attempt(UNREADABLE, () =>
            payloadIn(place, payload, "a signature that refers to the module"),
          ),
        );
      return (await Promise.all(payloads)).flat();
    }
    const text = await readLayer(place, layer);
    const where = "a bundle that refers to the module";
    return [{ kind: "evidence", where, evidence: { kind: "bundle", text } }];
  });
}

async function* underSigTag(
  place: Place,
  digest: Digest,
): AsyncGenerator<Found, void, undefined> {
  const { puller, registry, scope } = place;
  const layers: Descriptor[] = [];
  yield* await attempt(UNREADABLE_SIG_TAG, async () => {
    const tag = `${tagFor(digest)}.sig`;
    const { bytes, contentType } = await registry.manifest(tag, puller, scope);
    layers.push(...readImageManifest(bytes, contentType).layers);
    return [];
  });
  yield* inTurn(layers.slice(0, MAX_BUNDLES), (layer) =>
    attempt(UNREADABLE_SIG_TAG, () => payloadIn(place, layer, "the .sig tag")),
  );
}

async function payloadIn(
  place: Place,
  layer: Descriptor,
  where: string,
): Promise<readonly Found[]> {
  const { annotations } = layer;
  const signature = annotations.get("dev.cosignproject.cosign/signature");
  if (signature === undefined) return [useless(UNREADABLE_SIG_TAG)];
  const evidence: Evidence = {
    kind: "payload",
    text: await readLayer(place, layer),
    signature,
    isKeyless: annotations.has("dev.sigstore.cosign/certificate"),
  };
  return [{ kind: "evidence", where, evidence }];
}

/** @throws LoaderError also when its bytes are others */
async function readLayer(
  { puller, registry, scope }: Place,
  { digest }: Descriptor,
): Promise<string> {
  const { chunks } = await registry.blob(
    digest,
    MAX_EVIDENCE_BYTES,
    puller,
    scope,
  );
  const bytes = await collect(chunks);
  if (digestOf(bytes) !== digest)
    throw refuse("digest-mismatch", "its content does not match its digest");
  return Buffer.from(bytes).toString();
}

/**
 * What `work` finds, or what its failure is worth. What is not there is nothing.
 * @param unreadable what is said of something that is there and no good; null = nothing
 */
async function attempt(
  unreadable: string | null,
  work: () => Promise<readonly Found[]>,
): Promise<readonly Found[]> {
  try {
    return await work();
  } catch (thrown) {
    if (!(thrown instanceof LoaderError)) throw thrown;
    if (isNothingThere(thrown)) return [];

    return unreadable !== null && NO_GOOD.includes(thrown.code)
      ? [useless(unreadable)]
      : [{ kind: "unanswered", error: thrown }];
  }
}

const NO_GOOD: readonly LoaderErrorCode[] = [
  "answer-too-large",
  "artifact-invalid",
  "digest-mismatch",
];

function useless(reason: string): Found {
  return { kind: "useless", reason };
}
