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
  referrersTag,
} from "../oci/referrers.js";
import {
  type Evidence,
  SIGNATURE_PREDICATE,
  UNREADABLE,
  UNREADABLE_SIG_TAG,
} from "./evidence.js";
import {
  BUNDLE,
  PREDICATE_TYPE,
  type Rank,
  ReferrerQueue,
} from "./referrer-queue.js";

/** One result of searching a repository for signatures. */
export type SearchResult =
  | {
      readonly kind: "evidence";
      /** Where the signature was found, for logging. */
      readonly where: string;
      readonly evidence: Evidence;
      /** Set if this is the referrer's only signature. */
      readonly referrer?: Digest;
    }
  /** A signature that is malformed or cannot be read. */
  | { readonly kind: "invalid"; readonly reason: string }
  /** A limit left possible signatures unchecked. The reason has the limit and its remedy. */
  | { readonly kind: "over-limit"; readonly reason: string }
  /** The registry was unavailable or denied access, so more signatures may exist. */
  | { readonly kind: "unavailable"; readonly error: LoaderError };

/**
 * The referrers in which earlier lookups found no valid signature, with the reasons. A lookup that
 * timed out therefore gets further when it is retried.
 */
export interface RejectedReferrers {
  get(referrer: Digest): readonly string[] | undefined;
  set(referrer: Digest, reasons: readonly string[]): void;
}

/** This many referrers are read first and completely, whatever their metadata says. */
const FIRST_REFERRERS = 101;
/**
 * The limit on the referrers that are read, and on the layers of a .sig tag. A job that adds one each
 * day reaches it after almost three years.
 */
const MAX_CANDIDATES = 1_024;
const MAX_EVIDENCE_BYTES = 256 * 1024;
/** As much as registries accept. A layer with a certificate chain takes about 7 KB. */
const MAX_SIG_TAG_BYTES = 4 * 1024 * 1024;
/** As many as there are connections to a registry. */
const CONCURRENCY = 16;
const MAX_FAILURES = 100;
/**
 * Cosign appends a new signature after the existing ones from the .sig tag, so only this many of a
 * referrer's last layers are read.
 */
const MAX_PAYLOADS_PER_REFERRER = 8;

const SIMPLE_SIGNING = "application/vnd.dev.cosign.simplesigning.v1+json";

const DELETE_REFERRERS = "delete its old attestations";
const DELETE_SIG_TAG = "delete that tag, and sign again";

/**
 * Yields the candidate signatures of a digest, most likely first: those of the first referrers from the
 * API and from the referrers tag, the layers of the .sig tag, and those of the further referrers.
 * Candidates are fetched lazily, so the caller can stop at the first valid one.
 */
export async function* findEvidence(
  repo: RepositoryContext,
  digest: Digest,
  rejected: RejectedReferrers,
): AsyncGenerator<SearchResult, void, undefined> {
  const referrers = new ReferrerQueue();
  const stages = [
    inFirstReferrers(repo, digest, referrers, rejected),
    underSigTag(repo, digest),
    inFurtherReferrers(repo, referrers, rejected),
  ];
  for (const stage of stages)
    for await (const result of stage) yield withRemedy(result, referrers.size);
}

async function* inFirstReferrers(
  repo: RepositoryContext,
  digest: Digest,
  referrers: ReferrerQueue,
  rejected: RejectedReferrers,
): AsyncGenerator<SearchResult, void, undefined> {
  async function read(referrer: Digest): Promise<readonly SearchResult[]> {
    // A referrer without a reason was rejected only for its metadata.
    const reasons = rejected.get(referrer) ?? [];
    if (reasons.length > 0) return reasons.map(invalid);
    return await inReferrer(repo, referrer, () => true);
  }
  const readUpTo = (rank: Rank) =>
    inBatches(referrers.take(rank, FIRST_REFERRERS), read);
  for (const list of [listReferrers, listReferrersByTag]) {
    try {
      for await (const page of list(repo, digest)) {
        referrers.add(page);
        yield* readUpTo("signature");
      }
    } catch (thrown) {
      yield* resultsOfError(thrown, null);
    }
    yield* readUpTo("other");
  }
}

/** Skips the referrers that their list or their OCI manifest describes as something else. */
async function* inFurtherReferrers(
  repo: RepositoryContext,
  referrers: ReferrerQueue,
  rejected: RejectedReferrers,
): AsyncGenerator<SearchResult, void, undefined> {
  const read = async (referrer: Digest) =>
    rejected.get(referrer)?.map(invalid) ??
    (await inReferrer(repo, referrer, (manifest) => {
      if (describesSignature(manifest)) return true;
      rejected.set(referrer, []);
      return false;
    }));
  yield* inBatches(referrers.take("unknown", MAX_CANDIDATES), read);
  if (referrers.take("unknown", Infinity).length > 0)
    yield overLimit(
      `only its first ${MAX_CANDIDATES} referrers were checked: ${DELETE_REFERRERS}`,
    );
}

/** Adds the remedy to an error that the number of referrers may have caused. */
function withRemedy(result: SearchResult, referrerCount: number): SearchResult {
  if (result.kind !== "unavailable") return result;
  const { error } = result;
  const append = (text: string): SearchResult => ({
    kind: "unavailable",
    error: refuse(error.code, error.message + text, error),
  });
  if (error.code === "answer-too-large") return append(`: ${DELETE_REFERRERS}`);
  if (error.code !== "registry-unreachable" || referrerCount <= FIRST_REFERRERS)
    return result;
  return append(
    `; it has over ${FIRST_REFERRERS} referrers, which can take several calls to read: if this recurs, ${DELETE_REFERRERS}`,
  );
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

function describesSignature({ annotations, layers }: ImageManifest): boolean {
  const predicate = annotations.get(PREDICATE_TYPE) ?? SIGNATURE_PREDICATE;
  return (
    predicate === SIGNATURE_PREDICATE &&
    layers.some(
      ({ mediaType, sizeBytes }) =>
        [BUNDLE, SIMPLE_SIGNING].includes(mediaType) &&
        sizeBytes <= MAX_EVIDENCE_BYTES,
    )
  );
}

/** Fetches a referrer's OCI manifest, and its signatures if `isWanted` accepts that manifest. */
function inReferrer(
  repo: RepositoryContext,
  referrer: Digest,
  isWanted: (manifest: ImageManifest) => boolean,
): Promise<readonly SearchResult[]> {
  return attempt(UNREADABLE, async () => {
    const manifest = await readReferrer(repo, referrer);
    if (manifest === null) return [invalid(UNREADABLE)];
    if (!isWanted(manifest)) return [];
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
    const evidence = { kind: "bundle", text } as const;
    return [{ kind: "evidence", where, evidence, referrer }];
  });
}

async function* underSigTag(
  repo: RepositoryContext,
  digest: Digest,
): AsyncGenerator<SearchResult, void, undefined> {
  const { puller, registry, scope } = repo;
  let layers: readonly Descriptor[] = [];
  try {
    const tag = `${referrersTag(digest)}.sig`;
    const { bytes, contentType } = await registry.manifest(
      tag,
      puller,
      scope,
      MAX_SIG_TAG_BYTES,
    );
    layers = readSigTagLayers(bytes, contentType);
  } catch (thrown) {
    yield* resultsOfError(thrown, UNREADABLE_SIG_TAG);
    if (thrown instanceof LoaderError && thrown.code === "answer-too-large")
      yield overLimit(
        `that tag has more than ${MAX_SIG_TAG_BYTES} bytes: ${DELETE_SIG_TAG}`,
      );
  }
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
      `only ${MAX_CANDIDATES} signatures of its .sig tag were checked: ${DELETE_SIG_TAG}`,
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
