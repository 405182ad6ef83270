import { LRUCache } from "lru-cache";
import type {
  Clock,
  Digest,
  Logger,
  Metrics,
  RequestScope,
} from "../../../common/ports.js";
import type { AccessProofs, AccessRequest } from "../../cache/access-checks.js";
import { digestOf } from "../../chunks.js";
import {
  isRefusal,
  isUnreachable,
  LoaderError,
  refuse,
  textWithDetail,
  withDetail,
  withRedirect,
} from "../../error.js";
import { createSingleFlight, FAILURE_TTL_MS } from "../../single-flight.js";
import { accessKey } from "../../store/access-name.js";
import { sniffContent } from "../../transport/content-sniffing.js";
import {
  coldTimeoutMs,
  MAX_IMAGE_MANIFEST_BYTES,
  type Timeouts,
} from "../../limits.js";
import type { ManifestStore } from "../../store/manifest-store.js";
import type { Descriptor } from "./descriptor.js";
import type { Image, Layer } from "./image.js";
import { chooseLayers } from "./layer.js";
import { type ImageManifest, readManifestOrIndex } from "./image-manifest.js";
import {
  explainMissing,
  type Owner,
  refuseModuleAsManifest,
} from "./missing-manifest.js";
import { partInImage } from "./manifest-part.js";
import type { PackedModules } from "./packed-modules.js";
import { partsDigest } from "./parts-digest.js";
import {
  checkDigestHeader,
  type DeliveredManifest,
  type Puller,
  type Registry,
} from "../registry.js";

/** Loads OCI image manifests by digest from memory, disk or the registry. */
export interface Images {
  /**
   * Returns the image with this digest. Needs no network if the image is cached and the caller's
   * access is verified. Access that required a credential is re-verified periodically; while the
   * registry is unreachable, the earlier verification stays valid.
   * @throws LoaderError, without the module's name in the message
   */
  pinned(digest: Digest, puller: Puller, scope: RequestScope): Promise<Image>;
  /**
   * Like {@link pinned}, but uses only the cache. Returns null if the image is not cached or access
   * was never verified.
   */
  cached(digest: Digest, puller: Puller): Promise<Image | null>;
  /**
   * Caches a manifest that the registry has just returned for this repository and credential. For
   * an index, also fetches its image.
   * @throws LoaderError, without the module's name in the message
   */
  add(
    manifest: FetchedManifest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Image>;
  /**
   * Renews cached access and returns the image, if it was pulled before from this repository with
   * this credential. Returns null if the manifest must be fetched. Call this only after the
   * registry has confirmed the digest for `puller`.
   */
  renewAccess(digest: Digest, puller: Puller): Promise<Image | null>;
}

/** A fetched manifest with its computed digest. */
export interface FetchedManifest extends DeliveredManifest {
  readonly digest: Digest;
}

/**
 * The parsed manifest or index for a digest. An index can list any image, even one from another
 * repository, so the index and the image are fetched and access-checked separately.
 */
type ManifestEntry =
  | { readonly kind: "image"; readonly image: Image }
  | { readonly kind: "index"; readonly digest: Digest; readonly image: Digest };

const MAX_CACHED_IMAGES = 2_000;
/** An image with more layers counts as several. */
const LAYERS_PER_CACHE_ENTRY = 16;
/** After the registry fails to respond, access is not re-verified for this long. */
const RECHECK_BACKOFF_MS = 60_000;

export interface ImagesDependencies {
  readonly registry: Registry;
  readonly proofs: AccessProofs;
  readonly manifests: ManifestStore;
  readonly packed: Pick<PackedModules, "layersWith">;
  /** For one manifest lookup. */
  readonly timeouts: Timeouts;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

export function createImages(parts: ImagesDependencies): Images {
  const { registry, proofs, manifests, packed, timeouts, clock, logger } =
    parts;
  const entries = new LRUCache<Digest, ManifestEntry>({
    maxSize: MAX_CACHED_IMAGES,
    sizeCalculation: (entry) =>
      entry.kind === "index"
        ? 1
        : Math.ceil(entry.image.modules.length / LAYERS_PER_CACHE_ENTRY),
  });
  const parseErrors = new LRUCache<string, LoaderError>({
    max: MAX_CACHED_IMAGES,
  });
  const recheckAfterMs = new LRUCache<string, number>({
    max: MAX_CACHED_IMAGES,
  });
  // A lookup reads the disk cache, and its query of the registry has the timeout.
  const lookups = createSingleFlight<ManifestEntry>(
    { budgetMs: Infinity, failureTtlMs: 0, shouldCacheFailure: () => false },
    clock,
  );
  const queries = createSingleFlight<ManifestEntry>(
    { ...timeouts, failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  function entryOf(digest: Digest): ManifestEntry | undefined {
    return manifests.use(digest) ? entries.get(digest) : undefined;
  }

  async function read(digest: Digest): Promise<ManifestEntry | null> {
    const inMemory = entryOf(digest);
    if (inMemory !== undefined) return inMemory;
    const bytes = await manifests.read(digest, MAX_IMAGE_MANIFEST_BYTES);
    return bytes === null ? null : parseAndCache(digest, bytes, null);
  }

  function parseAndCache(
    digest: Digest,
    bytes: Uint8Array,
    contentType: string | null,
  ): ManifestEntry {
    const parsed = readManifestOrIndex(bytes, contentType);
    const entry: ManifestEntry =
      parsed.kind === "index"
        ? { kind: "index", digest, image: parsed.index.image }
        : { kind: "image", image: imageOf(digest, parsed.manifest) };
    entries.set(digest, entry);
    return entry;
  }

  function parseFetched(
    fetched: FetchedManifest,
    { at }: Puller,
  ): ManifestEntry {
    const { bytes, contentType, digest, redirectedTo } = fetched;
    // Hash the key, because the registry controls the Content-Type header, which can be tens of KB.
    const key = partsDigest([digest, contentType ?? ""]);
    try {
      const refusal = parseErrors.get(key);
      if (refusal !== undefined) throw refusal;
      return parseAndCache(digest, bytes, contentType);
    } catch (thrown) {
      // Cache the failure, because parsing again would be as slow and fail the same way.
      if (thrown instanceof LoaderError) parseErrors.set(key, thrown);
      if (redirectedTo === null) throw thrown;
      // Hide the parse error. It could reveal content from a server that only this machine can
      // reach.
      throw withRedirect(
        refuse(
          "artifact-invalid",
          `${at.registry} redirected to another server, which did not send an image manifest with a module`,
        ),
        redirectedTo,
      );
    }
  }

  async function keep(
    fetched: FetchedManifest,
    puller: Puller,
  ): Promise<ManifestEntry> {
    const { bytes, digest, usedCredential } = fetched;
    const before = entryOf(digest);
    const entry = before ?? parseFetched(fetched, puller);
    if (before === undefined) await manifests.write(digest, bytes);
    const access = accessRequest(digest, puller);
    if (before === undefined || (await proofs.statusOf(access)) !== "proved")
      await proofs.prove(access, !usedCredential);
    return entry;
  }

  async function fetchManifest(
    digest: Digest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<DeliveredManifest> {
    try {
      return await registry.manifest(digest, puller, scope);
    } catch (thrown) {
      if (isRefusal(thrown))
        await proofs.disprove(accessRequest(digest, puller));
      const owner = await ownerOf(digest, puller);
      throw await explainMissing(
        thrown,
        digest,
        owner,
        registry,
        puller,
        scope,
      );
    }
  }

  /**
   * Finds a cached image that lists the digest, considering only images that `puller` may access.
   */
  async function ownerOf(
    digest: Digest,
    puller: Puller,
  ): Promise<Owner | null> {
    const unpackedFrom = packed.layersWith(digest);
    for (const entry of [...entries.values()]) {
      if (entry.kind === "index") continue;
      const part = partInImage(entry.image, digest, unpackedFrom);
      const owner = entry.image.digest;
      if (part !== null && (await hasAccess(accessRequest(owner, puller))))
        return { digest: owner, part };
    }
    return null;
  }

  /**
   * Verifies access with the registry. The first access with a repository and credential fetches
   * the manifest even if it is cached, because any registry can claim to have a digest. Later
   * checks need only a HEAD request.
   */
  async function queryRegistry(
    digest: Digest,
    pulledBefore: ManifestEntry | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ManifestEntry> {
    if (pulledBefore === null) {
      const fetched = withDigest(
        await fetchManifest(digest, puller, scope),
        puller.at,
      );
      if (fetched.digest !== digest)
        throw manifestMismatchError(fetched, digest);
      refuseModuleAsManifest(fetched.bytes, digest);
      return await keep(fetched, puller);
    }
    const claimedDigest = await registry.headDigest(
      "manifests",
      digest,
      puller,
      scope,
    );
    // Require the digest header, because a maintenance page may respond with 200 to everything.
    if (claimedDigest !== digest)
      return await queryRegistry(digest, null, puller, scope);
    // Record access for this repository and credential only. A manifest is marked public only after
    // a download.
    await proofs.prove(accessRequest(digest, puller), false);
    return pulledBefore;
  }

  async function obtain(
    digest: Digest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ManifestEntry> {
    const access = accessRequest(digest, puller);
    const status = await proofs.statusOf(access);
    const local = await read(digest);
    if (local !== null && status === "proved") return local;
    const pulledBefore = status === "unproved" ? null : local;
    const query = (sharedScope: RequestScope) => {
      const sender = { ...puller, sequence: proofs.nextSequence() };
      return queryRegistry(digest, pulledBefore, sender, sharedScope);
    };
    const hasFallback = pulledBefore !== null || puller.hasOtherRegistry;
    try {
      return await queries.share(accessKey(access), query, scope, hasFallback);
    } catch (thrown) {
      if (!isUnreachable(thrown) || local === null) throw thrown;
      // Another request may have been refused while this one waited.
      if ((await proofs.statusOf(access)) !== "unproved") {
        recheckAfterMs.set(
          accessKey(access),
          clock.monotonicMs() + RECHECK_BACKOFF_MS,
        );
        parts.metrics.registryFallbackUsed("access");
        logger.warn(
          { ...scope.logFields, digest, reason: textWithDetail(thrown) },
          "cannot re-verify access; using the earlier verification",
        );
        return local;
      }
      // Keep the original message, so that it matches that of a replica that has not cached the
      // module.
      throw withDetail(
        refuse("access-unproven", thrown.message, thrown),
        "it is in the cache, but this step's permission to pull it could not be verified",
      );
    }
  }

  async function hasAccess(access: AccessRequest): Promise<boolean> {
    switch (await proofs.statusOf(access)) {
      case "proved":
        return true;
      case "stale":
        return (
          (recheckAfterMs.get(accessKey(access)) ?? 0) > clock.monotonicMs()
        );
      case "unproved":
        return false;
    }
  }

  async function pinned(
    digest: Digest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ManifestEntry> {
    const inMemory = entryOf(digest);
    if (
      inMemory !== undefined &&
      (await hasAccess(accessRequest(digest, puller)))
    )
      return inMemory;
    return await lookups.share(
      // A tenant must neither wait as long as the platform, nor shorten the platform's wait.
      `${coldTimeoutMs(timeouts, scope)} ${accessKey(accessRequest(digest, puller))}`,
      (sharedScope) => obtain(digest, puller, sharedScope),
      scope,
      puller.hasOtherRegistry,
    );
  }

  async function cached(
    digest: Digest,
    puller: Puller,
  ): Promise<ManifestEntry | null> {
    const status = await proofs.statusOf(accessRequest(digest, puller));
    return status === "unproved" ? null : await read(digest);
  }

  async function pinnedImage(
    entry: ManifestEntry,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Image> {
    return entry.kind === "image"
      ? entry.image
      : imageIn(entry, await pinned(entry.image, puller, scope));
  }

  async function cachedImage(
    entry: ManifestEntry | null,
    puller: Puller,
  ): Promise<Image | null> {
    if (entry?.kind !== "index") return entry && entry.image;
    const image = await cached(entry.image, puller);
    return image && imageIn(entry, image);
  }

  return {
    async pinned(digest, puller, scope) {
      return await pinnedImage(
        await pinned(digest, puller, scope),
        puller,
        scope,
      );
    },

    async cached(digest, puller) {
      return await cachedImage(await cached(digest, puller), puller);
    },

    async add(manifest, puller, scope) {
      return await pinnedImage(await keep(manifest, puller), puller, scope);
    },

    async renewAccess(digest, puller) {
      const image = await cachedImage(await cached(digest, puller), puller);
      if (image === null) return null;
      for (const each of image.inIndex ? [digest, image.inIndex] : [digest]) {
        const access = accessRequest(each, puller);
        if ((await proofs.statusOf(access)) === "stale")
          await proofs.prove(access, false);
      }
      return image;
    },
  };
}

/**
 * Computes a fetched manifest's digest.
 * @throws LoaderError digest-mismatch if the registry's digest header differs
 */
export function withDigest(
  manifest: DeliveredManifest,
  at: Puller["at"],
): FetchedManifest {
  const digest = digestOf(manifest.bytes);
  checkDigestHeader(manifest, digest, at);
  return { ...manifest, digest };
}

function imageOf(digest: Digest, manifest: ImageManifest): Image {
  const { form, manifestLayer, modules } = chooseLayers(manifest);
  return {
    digest,
    inIndex: null,
    config: manifest.config.digest,
    modules: modules.map(layerOf),
    form,
    manifest: manifestLayer && layerOf(manifestLayer),
  };
}

/** @throws LoaderError artifact-invalid for a nested index */
function imageIn(
  { digest }: Extract<ManifestEntry, { kind: "index" }>,
  entry: ManifestEntry,
): Image {
  if (entry.kind === "image")
    return { ...entry.image, digest, inIndex: entry.image.digest };
  throw refuse(
    "artifact-invalid",
    `the image index contains another index, expected an image manifest: ${entry.digest}`,
  );
}

function layerOf({ digest, sizeBytes }: Descriptor): Layer {
  return { digest, sizeBytes };
}

/** The error for a manifest that does not match the requested digest. */
export function manifestMismatchError(
  { bytes, digest, redirectedTo }: FetchedManifest,
  expected: Digest,
): LoaderError {
  const kind = sniffContent(bytes);
  const hint = kind === null ? "" : `: received ${kind}`;
  if (redirectedTo !== null) {
    const reason = `the registry redirected to another server, whose manifest does not match ${expected}`;
    return withRedirect(refuse("digest-mismatch", reason), redirectedTo);
  }
  const reason = `the registry delivered a manifest that does not match ${expected}${hint}`;
  return withDetail(refuse("digest-mismatch", reason), `got ${digest}`);
}

export function accessRequest(
  digest: Digest,
  { at, identity, sequence }: Puller,
): AccessRequest {
  return { location: at.location, digest, identity, sequence };
}
