import type { Digest } from "../../common/ports.js";
import { collect, digestOf } from "../chunks.js";
import { LoaderError, type LoaderErrorCode, refuse } from "../error.js";
import type { Descriptor } from "../oci/images/descriptor.js";
import {
  type ImageManifest,
  readSigTagLayers,
} from "../oci/images/image-manifest.js";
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
  /** A limit left possible signatures unchecked. The reason has the limit and its remedy. */
  | { readonly kind: "over-limit"; readonly reason: string }
  /** The registry was unavailable or denied access, so more signatures may exist. */
  | { readonly kind: "unavailable"; readonly error: LoaderError };

/** The digests of referrers whose OCI manifests an earlier lookup found to describe no signature. */
export interface KnownOthers {
  has(digest: Digest): boolean;
  add(digest: Digest): void;
}

/**
 * The limit on the referrers that may be signatures according to their list, and on the layers of a
 * .sig tag. A daily job reaches it after almost three years.
 */
const MAX_CANDIDATES = 1_024;
/**
 * The limit on the referrers that are read although their metadata describes something else. They
 * explain a refusal, and the metadata may be wrong.
 */
const MAX_OTHERS = 101;
const MAX_EVIDENCE_BYTES = 256 * 1024;
/** As much as registries accept. A layer with a certificate chain takes about 7 KB. */
const MAX_SIG_TAG_BYTES = 4 * 1024 * 1024;
const CONCURRENCY = 8;
const MAX_FAILURES = 100;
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
const PREDICATE_TYPE = "dev.sigstore.bundle.predicateType";

/** What a referrers list says about an entry, in the order in which the entries are read. */
const RANKS = { signature: 0, unknown: 1, attestation: 2, other: 3 } as const;

const DELETE_REFERRERS = "delete its old attestations";

/**
 * Yields the candidate signatures of a digest, most likely first: those of the referrers API, of the
 * referrers tag and of the .sig tag, and then attestations and other referrers. Candidates are fetched
 * lazily, so the caller can stop at the first valid one.
 * @param knownOthers lets a lookup that timed out get further when it is retried
 */
export async function* findEvidence(
  repo: RepositoryContext,
  digest: Digest,
  knownOthers: KnownOthers,
): AsyncGenerator<SearchResult, void, undefined> {
  // Pages overlap if a referrer is added during pagination, and both lists may have the same entry.
  const ranks = new Map<Digest, number>();
  const candidates = new Set<Digest>();
  const unreadUpTo = (maxRank: number) =>
    [...ranks]
      .filter(
        ([referrer, rank]) => rank <= maxRank && !candidates.has(referrer),
      )
      .sort(([, a], [, b]) => a - b)
      .map(([referrer]) => referrer);

  function readUpTo(maxRank: number) {
    const room = MAX_CANDIDATES - candidates.size;
    const selected = unreadUpTo(maxRank).slice(0, room);
    for (const referrer of selected) candidates.add(referrer);
    return inBatches(
      selected.filter((referrer) => !knownOthers.has(referrer)),
      (referrer) => inCandidate(repo, referrer, knownOthers),
    );
  }

  for (const list of [listReferrers, listReferrersByTag]) {
    try {
      for await (const page of list(repo, digest)) {
        for (const referrer of page)
          ranks.set(referrer.digest, rankOf(referrer));
        yield* readUpTo(RANKS.signature);
      }
    } catch (thrown) {
      yield* resultsOfError(withListRemedy(thrown), null);
    }
    yield* readUpTo(RANKS.unknown);
  }
  if (unreadUpTo(RANKS.unknown).length > 0)
    yield overLimit(
      `only its first ${MAX_CANDIDATES} referrers were checked: ${DELETE_REFERRERS}`,
    );

  yield* underSigTag(repo, digest);

  const others = [
    ...[...candidates].filter((referrer) => knownOthers.has(referrer)),
    ...unreadUpTo(RANKS.other),
  ];
  yield* inBatches(others.slice(0, MAX_OTHERS), (referrer) =>
    inReferrer(repo, referrer, (manifest) => signaturesIn(repo, manifest)),
  );
}

/** Adds the remedy to the error of a referrers list that is too large. */
function withListRemedy(thrown: unknown): unknown {
  return thrown instanceof LoaderError && thrown.code === "answer-too-large"
    ? refuse(thrown.code, `${thrown.message}: ${DELETE_REFERRERS}`, thrown)
    : thrown;
}

/**
 * Fetches the first item on its own, because it is usually the valid signature, and the rest in
 * concurrent batches. Stops early if the registry keeps failing, as it does at its rate limit.
 */
async function* inBatches<T>(
  items: readonly T[],
  fetchItem: (item: T) => Promise<readonly SearchResult[]>,
): AsyncGenerator<SearchResult, void, undefined> {
  let failures = 0;
  let end = 1;
  for (let at = 0; at < items.length; at = end, end += CONCURRENCY) {
    const found = await Promise.all(items.slice(at, end).map(fetchItem));
    const results = found.flat();
    yield* results;
    failures += results.filter(({ kind }) => kind === "unavailable").length;
    if (failures > MAX_FAILURES) return;
  }
}

/** Metadata from the referrers list is not verified, so it affects only the order. */
function rankOf({ annotations, artifactType }: Referrer): number {
  const predicate = annotations.get(PREDICATE_TYPE);
  if (predicate === SIGNATURE_PREDICATE || artifactType === COSIGN_SIGNATURE)
    return RANKS.signature;
  if (predicate !== undefined) return RANKS.attestation;
  return [BUNDLE, EMPTY, null].includes(artifactType)
    ? RANKS.unknown
    : RANKS.other;
}

/** Downloads a referrer's layers only if its OCI manifest describes a signature. */
function inCandidate(
  repo: RepositoryContext,
  referrer: Digest,
  knownOthers: KnownOthers,
): Promise<readonly SearchResult[]> {
  return inReferrer(repo, referrer, async (manifest) => {
    if (describesSignature(manifest)) return await signaturesIn(repo, manifest);
    knownOthers.add(referrer);
    return [];
  });
}

function describesSignature({ annotations, layers }: ImageManifest): boolean {
  const predicate = annotations.get(PREDICATE_TYPE) ?? SIGNATURE_PREDICATE;
  return (
    predicate === SIGNATURE_PREDICATE &&
    layers.some(({ mediaType }) => [BUNDLE, SIMPLE_SIGNING].includes(mediaType))
  );
}

/** Fetches a referrer's OCI manifest, and passes it to `read`. */
function inReferrer(
  repo: RepositoryContext,
  referrer: Digest,
  read: (manifest: ImageManifest) => Promise<readonly SearchResult[]>,
): Promise<readonly SearchResult[]> {
  return attempt(UNREADABLE, async () => {
    const manifest = await readReferrer(repo, referrer);
    return manifest === null ? [invalid(UNREADABLE)] : await read(manifest);
  });
}

async function signaturesIn(
  repo: RepositoryContext,
  { layers }: ImageManifest,
): Promise<readonly SearchResult[]> {
  // A signature has one bundle layer, so any further layers are ignored.
  const layer = layers.find(({ mediaType }) => mediaType === BUNDLE);
  if (layer === undefined) {
    const payloads = layers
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
}

async function* underSigTag(
  repo: RepositoryContext,
  digest: Digest,
): AsyncGenerator<SearchResult, void, undefined> {
  const { puller, registry, scope } = repo;
  let layers: readonly Descriptor[] = [];
  yield* await attempt(UNREADABLE_SIG_TAG, async () => {
    const tag = `${referrersTag(digest)}.sig`;
    const { bytes, contentType } = await registry.manifest(
      tag,
      puller,
      scope,
      MAX_SIG_TAG_BYTES,
    );
    layers = readSigTagLayers(bytes, contentType);
    return [];
  });
  // Cosign appends, and the newest key is the most likely to be trusted. A layer with a certificate
  // is usually keyless, which is not supported here.
  const ordered = layers
    .toReversed()
    .sort((a, b) => Number(hasCertificate(a)) - Number(hasCertificate(b)));
  yield* inBatches(ordered.slice(0, MAX_CANDIDATES), (layer) =>
    attempt(UNREADABLE_SIG_TAG, () => payloadIn(repo, layer, "the .sig tag")),
  );
  if (ordered.length > MAX_CANDIDATES)
    yield overLimit(
      `only ${MAX_CANDIDATES} signatures of its .sig tag were checked: delete that tag, and sign again`,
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
    isKeyless: hasCertificate(layer),
  };
  return [{ kind: "evidence", where, evidence }];
}

function hasCertificate({ annotations }: Descriptor): boolean {
  return annotations.has("dev.sigstore.cosign/certificate");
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

/** Runs `work`, and converts its error with {@link resultsOfError}. */
async function attempt(
  unreadable: string,
  work: () => Promise<readonly SearchResult[]>,
): Promise<readonly SearchResult[]> {
  try {
    return await work();
  } catch (thrown) {
    return resultsOfError(thrown, unreadable);
  }
}

/**
 * Converts a LoaderError into a search result, and throws any other error. Missing content has no result.
 * @param unreadable the reason to report for malformed content; if null, it is reported as
 * `unavailable`
 */
function resultsOfError(
  thrown: unknown,
  unreadable: string | null,
): readonly SearchResult[] {
  if (!(thrown instanceof LoaderError)) throw thrown;
  if (isNotFound(thrown)) return [];
  return unreadable !== null && MALFORMED_CODES.includes(thrown.code)
    ? [invalid(unreadable)]
    : [{ kind: "unavailable", error: thrown }];
}

const MALFORMED_CODES: readonly LoaderErrorCode[] = [
  "answer-too-large",
  "artifact-invalid",
  "digest-mismatch",
];

function invalid(reason: string): SearchResult {
  return { kind: "invalid", reason };
}

function overLimit(reason: string): SearchResult {
  return { kind: "over-limit", reason };
}
