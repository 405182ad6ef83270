import type { Digest } from "../../common/ports.js";
import { collect, digestOf } from "../chunks.js";
import { LoaderError, type LoaderErrorCode, refuse } from "../error.js";
import type { Descriptor } from "../oci/images/descriptor.js";
import { readImageManifest } from "../oci/images/image-manifest.js";
import {
  isNotFound,
  listReferrers,
  listReferrersByTag,
  type RepositoryContext,
  readReferrer,
  type Referrer,
  referrersTag,
} from "../oci/referrers.js";
import {
  type Evidence,
  SIGNATURE_PREDICATE,
  UNREADABLE,
  UNREADABLE_SIG_TAG,
} from "./evidence.js";

/** One result of searching a repository for signatures. */
export type SearchResult =
  | {
      readonly kind: "evidence";
      /** Where the signature was found, for logging. */
      readonly where: string;
      readonly evidence: Evidence;
    }
  /** A signature that is malformed or cannot be read. */
  | { readonly kind: "invalid"; readonly reason: string }
  /** The registry was unavailable or denied access, so more signatures may exist. */
  | { readonly kind: "unavailable"; readonly error: LoaderError };

/** Enough for a valid signature plus 100 other referrers. */
const MAX_BUNDLES = 101;
const MAX_EVIDENCE_BYTES = 256 * 1024;
const CONCURRENCY = 8;
/**
 * Cosign appends a new signature after the existing ones from the .sig tag, so only this many of a
 * referrer's last layers are read.
 */
const MAX_PAYLOADS_PER_REFERRER = 8;

const BUNDLE = "application/vnd.dev.sigstore.bundle.v0.3+json";
/** Some registries report this type for every artifact with an empty config, including bundles. */
const EMPTY = "application/vnd.oci.empty.v1+json";
/**
 * With `--registry-referrers-mode oci-1-1`, cosign stores .sig-format layers in a referrer of this
 * type.
 */
const COSIGN_SIGNATURE = "application/vnd.dev.cosign.artifact.sig.v1+json";
const SIMPLE_SIGNING = "application/vnd.dev.cosign.simplesigning.v1+json";

/**
 * Yields the candidate signatures of a digest, most likely first: bundles from the referrers API,
 * then from the referrers tag, then the layers of the .sig tag. Candidates are fetched lazily, so
 * the caller can stop at the first valid one.
 */
export async function* findEvidence(
  repo: RepositoryContext,
  digest: Digest,
): AsyncGenerator<SearchResult, void, undefined> {
  const seen = new Set<Digest>();
  for (const list of [listReferrers, listReferrersByTag]) {
    // Deduplicate, because pages overlap if a referrer is added during pagination.
    const listed = new Map<Digest, Referrer>();
    yield* await attempt(null, async () => {
      for await (const page of list(repo, digest))
        for (const referrer of page) listed.set(referrer.digest, referrer);
      return [];
    });
    const unseen = [...listed.values()]
      .filter((referrer) => !seen.has(referrer.digest))
      .sort((a, b) => rankOf(a) - rankOf(b));
    const selected = unseen.slice(0, MAX_BUNDLES - seen.size);
    for (const referrer of selected) seen.add(referrer.digest);
    yield* inBatches(selected, (referrer) => signaturesIn(repo, referrer));
    if (selected.length < unseen.length)
      yield invalid(`only its first ${MAX_BUNDLES} referrers were checked`);
  }
  yield* underSigTag(repo, digest);
}

/**
 * Fetches the first item on its own, because it is usually the valid signature, and the rest in
 * concurrent batches.
 */
async function* inBatches<T>(
  items: readonly T[],
  fetchItem: (item: T) => Promise<readonly SearchResult[]>,
): AsyncGenerator<SearchResult, void, undefined> {
  let end = 1;
  for (let at = 0; at < items.length; at = end, end += CONCURRENCY) {
    const found = await Promise.all(items.slice(at, end).map(fetchItem));
    yield* found.flat();
  }
}

/**
 * Sort order for referrers, most likely signature first. Metadata from the referrers list affects
 * only the order.
 */
function rankOf({ annotations, artifactType }: Referrer): number {
  const predicate = annotations.get("dev.sigstore.bundle.predicateType");
  if (predicate === SIGNATURE_PREDICATE || artifactType === COSIGN_SIGNATURE)
    return 0;
  if (predicate !== undefined) return 2;
  return [BUNDLE, EMPTY, null].includes(artifactType) ? 1 : 3;
}

async function signaturesIn(
  repo: RepositoryContext,
  { digest }: Referrer,
): Promise<readonly SearchResult[]> {
  return await attempt(UNREADABLE, async () => {
    const manifest = await readReferrer(repo, digest);
    if (manifest === null) return [invalid(UNREADABLE)];
    // A signature has one bundle layer, so any further layers are ignored.
    const layer = manifest.layers.find(({ mediaType }) => mediaType === BUNDLE);
    if (layer === undefined) {
      const payloads = manifest.layers
        .filter(({ mediaType }) => mediaType === SIMPLE_SIGNING)
        .slice(-MAX_PAYLOADS_PER_REFERRER)
        .map((payload) =>
          attempt(UNREADABLE, () =>
            payloadIn(repo, payload, "a signature that refers to the module"),
          ),
        );
      return (await Promise.all(payloads)).flat();
    }
    const text = await readLayer(repo, layer);
    const where = "a bundle that refers to the module";
    return [{ kind: "evidence", where, evidence: { kind: "bundle", text } }];
  });
}

async function* underSigTag(
  repo: RepositoryContext,
  digest: Digest,
): AsyncGenerator<SearchResult, void, undefined> {
  const { puller, registry, scope } = repo;
  const layers: Descriptor[] = [];
  yield* await attempt(UNREADABLE_SIG_TAG, async () => {
    const tag = `${referrersTag(digest)}.sig`;
    const { bytes, contentType } = await registry.manifest(tag, puller, scope);
    layers.push(...readImageManifest(bytes, contentType).layers);
    return [];
  });
  yield* inBatches(layers.slice(0, MAX_BUNDLES), (layer) =>
    attempt(UNREADABLE_SIG_TAG, () => payloadIn(repo, layer, "the .sig tag")),
  );
}

async function payloadIn(
  repo: RepositoryContext,
  layer: Descriptor,
  where: string,
): Promise<readonly SearchResult[]> {
  const { annotations } = layer;
  const signature = annotations.get("dev.cosignproject.cosign/signature");
  if (signature === undefined) return [invalid(UNREADABLE_SIG_TAG)];
  const evidence: Evidence = {
    kind: "payload",
    text: await readLayer(repo, layer),
    signature,
    isKeyless: annotations.has("dev.sigstore.cosign/certificate"),
  };
  return [{ kind: "evidence", where, evidence }];
}

/** @throws LoaderError if the download fails or does not match its digest */
async function readLayer(
  { puller, registry, scope }: RepositoryContext,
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
 * Runs `work` and converts a LoaderError into a search result. Missing content yields no result.
 * @param unreadable the reason to report for malformed content; if null, it is reported as
 * `unavailable`
 */
async function attempt(
  unreadable: string | null,
  work: () => Promise<readonly SearchResult[]>,
): Promise<readonly SearchResult[]> {
  try {
    return await work();
  } catch (thrown) {
    if (!(thrown instanceof LoaderError)) throw thrown;
    if (isNotFound(thrown)) return [];

    return unreadable !== null && MALFORMED_CODES.includes(thrown.code)
      ? [invalid(unreadable)]
      : [{ kind: "unavailable", error: thrown }];
  }
}

const MALFORMED_CODES: readonly LoaderErrorCode[] = [
  "answer-too-large",
  "artifact-invalid",
  "digest-mismatch",
];

function invalid(reason: string): SearchResult {
  return { kind: "invalid", reason };
}
