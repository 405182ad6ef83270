import { LRUCache } from "lru-cache";
import type {
  Clock,
  Digest,
  LogFields,
  Logger,
  Metrics,
  RequestScope,
  Warning,
} from "../../common/ports.js";
import {
  isRefusal,
  isUnreachable,
  isInvalidArtifact,
  type LoaderError,
  refuse,
  textWithDetail,
  withDetail,
  withRedirect,
} from "../error.js";
import { detachedScope } from "../../common/request-scope.js";
import type { Timeouts } from "../limits.js";
import {
  awaitBackgroundWork,
  createSingleFlight,
  FAILURE_TTL_MS,
} from "../single-flight.js";
import type { AccessProofs, TagAccessRequest } from "../cache/access-checks.js";
import { sniffContent } from "../transport/content-sniffing.js";
import type { PointerStore } from "../store/pointer-store.js";
import { createLogOnce } from "../../util/log-once.js";
import { entryLimit } from "../../util/lru.js";
import type { Image } from "./images/image.js";
import type { Images } from "./images/images.js";
import {
  type ManifestPart,
  partInImage,
  partInManifest,
} from "./images/manifest-part.js";
import type { PackedModules } from "./images/packed-modules.js";
import type { Puller, Registry } from "./registry.js";
import {
  lookupKey,
  createTagResolver,
  type ImageLookup,
  pointerKey,
  type TagLookup,
  type TagReference,
} from "./tag-resolver.js";

export interface ResolvedTag {
  readonly image: Image;
  /**
   * A warning for users that the registry was unreachable and an earlier resolution was used;
   * otherwise null.
   */
  readonly warning: Warning | null;
}

/**
 * Resolves tags to images, with caching and outage fallback. If a step sets an expected digest, the
 * result is that image or an error.
 */
export interface Tags {
  /**
   * @param expected the step's module.oci.expectedDigest; null if unset
   * @throws LoaderError, including expected-digest-mismatch, without the module's name in the
   * message
   */
  resolve(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ResolvedTag>;
}

export interface TagOptions {
  /** How long a resolution is reused. With 0, every request queries the registry. */
  readonly resolveIntervalMs: number;
  /**
   * Maximum age of an earlier resolution that is used while the registry is unreachable. Both 0 and
   * null disable this fallback. With 0, the operator's setting, errors name --max-tag-staleness;
   * with null they do not.
   */
  readonly maxStalenessMs: number | null;
  /**
   * Whether to fall back to the cache at all while the registry is unreachable. Defaults to true.
   */
  readonly fallsBackToCache?: boolean;
  /**
   * Whether `maxStalenessMs` comes from --max-tag-staleness, so that messages name the flag.
   * Defaults to true.
   */
  readonly isStalenessFlag?: boolean;
}

export interface TagsDependencies {
  readonly registry: Registry;
  readonly images: Images;
  readonly packed: Pick<PackedModules, "isFileOf">;
  readonly proofs: AccessProofs;
  readonly pointers: PointerStore;
  /** For one tag lookup. */
  readonly timeouts: Timeouts;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

const MAX_CACHE_ENTRIES = 10_000;

/** A resolution that is reused until `resolveIntervalMs` has passed. */
interface Reusable {
  readonly digest: Digest;
  readonly startedAtMs: number;
}

/** An ongoing outage of a tag's registry. */
interface Outage {
  /** The digest used during the outage. */
  readonly digest: Digest;
  /** Whether a function response has already included the outage warning. */
  isReported: boolean;
}

/** A lookup result with the time at which the lookup started. */
interface Timed<A> {
  readonly result: A;
  readonly startedAtUnixMs: number;
  readonly startedAtMs: number;
}

type Resolution = Timed<ImageLookup>;

export function createTags(options: TagOptions, parts: TagsDependencies): Tags {
  const { images, packed, proofs, pointers, clock, logger, metrics } = parts;
  const resolver = createTagResolver(parts);
  const flightsOptions = {
    ...parts.timeouts,
    failureTtlMs: FAILURE_TTL_MS,
    // Cache only outages. Whenever the registry is reachable, callers need the tag's current state.
    shouldCacheFailure: isUnreachable,
  };
  const lookups = createSingleFlight<Timed<TagLookup>>(flightsOptions, clock);
  const manifestFetches = createSingleFlight<Resolution>(flightsOptions, clock);
  const reusable = new LRUCache<string, Reusable>(
    entryLimit(MAX_CACHE_ENTRIES),
  );
  /** Keyed by tag. */
  const outages = new LRUCache<string, Outage>(entryLimit(MAX_CACHE_ENTRIES));
  const logOnce = createLogOnce();
  /** The last digest of each tag, used to log when a tag moves. */
  const lastDigests = new LRUCache<string, Digest>(
    entryLimit(MAX_CACHE_ENTRIES),
  );
  /**
   * Records that a step's expected digest identifies content within the manifest, such as a layer,
   * instead of the manifest itself. Keyed by the resolved and expected digests. Cached because only
   * a freshly fetched manifest can be searched.
   */
  const mispinnedParts = new LRUCache<string, ManifestPart>(
    entryLimit(MAX_CACHE_ENTRIES),
  );

  async function digestMismatchError(
    result: TagLookup,
    expected: Digest,
    puller: Puller,
  ): Promise<LoaderError> {
    const { digest, redirectedTo } = result;
    const mismatch = (actual: string) =>
      refuse(
        "expected-digest-mismatch",
        `${actual}, module.oci.expectedDigest is ${expected}`,
      );
    if (redirectedTo !== null)
      return withRedirect(
        mismatch("the tag resolves to other content on another server"),
        redirectedTo,
      );
    // Keep a generated page's digest out of the message, because it changes with every response.
    const page =
      result.kind === "manifest" ? sniffContent(result.manifest.bytes) : null;
    if (page !== null)
      return withDetail(
        mismatch(`the response for the tag is ${page}`),
        `got ${digest}`,
      );
    // The hint goes in the error's detail, because its availability depends on this replica's
    // cache.
    const part = await partOf(result, expected, puller);
    return withDetail(
      mismatch(`the tag resolves to ${digest}`),
      part === null ? "" : mispinnedPartHint(part),
    );
  }

  async function partOf(
    result: TagLookup,
    expected: Digest,
    puller: Puller,
  ): Promise<ManifestPart | null> {
    const key = `${result.digest} ${expected}`;
    const part =
      mispinnedParts.get(key) ??
      (result.kind === "manifest"
        ? partInManifest(result.manifest.bytes, expected)
        : null);
    if (part !== null) {
      mispinnedParts.set(key, part);
      return part;
    }
    const image =
      result.kind === "image"
        ? result.image
        : await images.cached(result.digest, puller);
    return image && partInImage(image, expected, packed);
  }

  async function queryRegistry(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
    hasFallback: boolean,
  ): Promise<Resolution> {
    const key = lookupKey(ref, puller);
    const { result, ...timestamps } = await lookups.share(
      key,
      (sharedScope) =>
        timed(() => resolver.lookUp(ref, expected, puller, sharedScope)),
      scope,
      hasFallback,
    );
    metrics.tagResolved("registry");
    if (result.kind !== "digest") return { result, ...timestamps };
    if (expected !== null && expected !== result.digest)
      throw await digestMismatchError(result, expected, puller);
    return await manifestFetches.share(
      key,
      (sharedScope) => timed(() => resolver.fetch(ref, puller, sharedScope)),
      scope,
      hasFallback,
    );
  }

  async function timed<A>(lookUp: () => Promise<A>): Promise<Timed<A>> {
    const startedAtUnixMs = clock.nowMs();
    const startedAtMs = clock.monotonicMs();
    return { result: await lookUp(), startedAtUnixMs, startedAtMs };
  }

  /**
   * Returns the tag's last resolution if it is still valid, or null if the registry must be
   * queried.
   */
  async function reuse(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
  ): Promise<ResolvedTag | null> {
    const known = reusable.get(lookupKey(ref, puller));
    if (known === undefined) return null;
    if (clock.monotonicMs() - known.startedAtMs >= options.resolveIntervalMs)
      return null;
    // Query the registry on a mismatch, because the tag and the expected digest may both have been
    // updated.
    if (expected !== null && expected !== known.digest) return null;
    const { digest } = known;
    const { at, identity } = puller;
    // Access must be re-verified periodically, and a tag lookup does that.
    const access = { location: at.location, digest, identity };
    if ((await proofs.statusOf(access)) !== "proved") return null;
    const image = await images.cached(digest, puller);
    if (image === null) return null;
    metrics.tagResolved("cache");
    return { image, warning: null };
  }

  async function imageOf(
    result: ImageLookup,
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Image> {
    switch (result.kind) {
      case "image":
        return result.image;
      case "refusal":
        throw result.refusal;
      case "manifest":
        try {
          return await images.add(result.manifest, puller, scope);
        } catch (thrown) {
          if (isInvalidArtifact(thrown))
            resolver.setRefusal(ref, result.digest, puller, thrown);
          throw thrown;
        }
    }
  }

  /** Returns the image for a lookup result and updates all cached state of the tag. */
  async function accept(
    ref: TagReference,
    expected: Digest | null,
    { result, startedAtMs, startedAtUnixMs }: Resolution,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ResolvedTag> {
    const { logFields } = scope;
    const { digest } = result;
    if (expected !== null && digest !== expected)
      throw await digestMismatchError(result, expected, puller);
    const image = await imageOf(result, ref, puller, scope);
    if (options.resolveIntervalMs > 0)
      reusable.set(lookupKey(ref, puller), { digest, startedAtMs });
    await proofs.setRefused(tagAccessKey(ref, puller), false);
    const key = pointerKey(ref);
    logOnce.forget(pointerKey(ref));
    if (outages.delete(key))
      logger.info(
        { ...logFields, ref: key, digest },
        "registry is reachable again",
      );
    const before = lastDigests.get(key);
    if (before !== undefined && before !== digest)
      logger.info(
        { ...logFields, ref: key, digest, before },
        "tag resolves to a new digest",
      );
    lastDigests.set(key, digest);
    // Only steps without an expected digest fall back to the tag's stored last digest (its
    // pointer), so only they update it.
    if (expected === null) await pointers.write(key, digest, startedAtUnixMs);
    return { image, warning: null };
  }

  /** Whether the step could run if the registry were unreachable. */
  async function canFallBack(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
  ): Promise<boolean> {
    if (puller.hasOtherRegistry === true) return true;
    const digest = expected ?? (await usablePointer(ref));
    if (digest === null || (await images.cached(digest, puller)) === null)
      return false;
    return !(await proofs.wasRefused(tagAccessKey(ref, puller)));
  }

  async function usablePointer(ref: TagReference): Promise<Digest | null> {
    const pointer = await pointers.read(pointerKey(ref));
    if (pointer === null) return null;
    const ageMs = clock.nowMs() - pointer.resolvedAtMs;
    return ageMs < (options.maxStalenessMs ?? 0) ? pointer.digest : null;
  }

  async function resolveAtRegistry(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ResolvedTag> {
    const hasFallback = await canFallBack(ref, expected, puller);
    try {
      const resolution = await queryRegistry(
        ref,
        expected,
        puller,
        scope,
        hasFallback,
      );
      return await accept(ref, expected, resolution, puller, scope);
    } catch (thrown) {
      if (isRefusal(thrown)) await revokeAccess(ref, expected, puller, thrown);
      throw thrown;
    }
  }

  /** Returns the expected image from the cache while the registry is unreachable. */
  async function fallBackToExpected(
    ref: TagReference,
    expected: Digest,
    cause: LoaderError,
    puller: Puller,
    { logFields }: RequestScope,
  ): Promise<ResolvedTag> {
    const image = await images.cached(expected, puller);
    if (image === null) {
      throw withDetail(
        cause,
        `module.oci.expectedDigest ${expected} is not in the cache for this step${await lastResolutionHint(ref, expected)}`,
      );
    }
    metrics.tagResolved("cache");
    metrics.registryFallbackUsed("expected-digest");
    if (logOnce.shouldLog(pointerKey(ref), expected)) {
      logger.warn(
        {
          ...logFields,
          ref: pointerKey(ref),
          digest: expected,
          reason: textWithDetail(cause),
        },
        "registry is unreachable; using the cached expected digest",
      );
    }
    return { image, warning: null };
  }

  async function lastResolutionHint(
    ref: TagReference,
    expected: Digest,
  ): Promise<string> {
    const pointer = await pointers.read(pointerKey(ref));
    return pointer === null || pointer.digest === expected
      ? ""
      : `, and the tag last resolved to ${pointer.digest}`;
  }

  /** Returns the tag's last known image from the cache while the registry is unreachable. */
  async function fallBackToPointer(
    ref: TagReference,
    cause: LoaderError,
    puller: Puller,
    { logFields }: RequestScope,
  ): Promise<ResolvedTag> {
    const key = pointerKey(ref);
    // The reason goes in the detail, because it varies between replicas and over time.
    const unreachable = (why: string) => withDetail(cause, why);
    if (options.maxStalenessMs === null) throw cause;
    if (options.maxStalenessMs === 0)
      throw unreachable("--max-tag-staleness 0 allows no earlier resolution");
    const pointer = await pointers.read(key);
    if (pointer === null)
      throw unreachable("no earlier resolution of the tag is known");
    const { digest } = pointer;
    const ageMs = Math.max(0, clock.nowMs() - pointer.resolvedAtMs);
    const age = `${Math.round(ageMs / 1000)} s`;
    if (ageMs > options.maxStalenessMs) {
      const maxSeconds = options.maxStalenessMs / 1000;
      throw unreachable(
        options.isStalenessFlag === false
          ? `the tag resolved to ${digest} ${age} ago, which exceeds the limit of ${maxSeconds} s: retry when the registry is reachable, or pin a digest`
          : `the tag resolved to ${digest} ${age} ago, --max-tag-staleness allows ${maxSeconds} s`,
      );
    }
    const image = await images.cached(digest, puller);
    if (image === null)
      throw unreachable(
        `the tag resolved to ${digest} ${age} ago, which is not in the cache for this step`,
      );
    metrics.tagResolved("pointer");
    metrics.registryFallbackUsed("last-digest");
    const outage = outageOf(key, digest, {
      ...logFields,
      ageMs,
      reason: textWithDetail(cause),
    });
    if (outage.isReported) return { image, warning: null };
    const text = `${key}: ${cause.message}; using ${digest}, which the tag last resolved to`;
    const { detail = "" } = withDetail(cause, `resolved ${age} ago`);
    return {
      image,
      warning: {
        text,
        detail,
        markReported() {
          outage.isReported = true;
        },
      },
    };
  }

  function outageOf(key: string, digest: Digest, fields: LogFields): Outage {
    const known = outages.get(key);
    if (known?.digest === digest) return known;
    const outage = { digest, isReported: false };
    outages.set(key, outage);
    logger.warn(
      { ref: key, digest, ...fields },
      "registry is unreachable; using the tag's last known digest",
    );
    return outage;
  }

  /**
   * Revokes cached access after the registry refuses a caller, so that the fallback during a later
   * outage does not restore that access.
   */
  async function revokeAccess(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    refusal: LoaderError,
  ): Promise<void> {
    reusable.delete(lookupKey(ref, puller));
    await proofs.setRefused(tagAccessKey(ref, puller), true);
    if (puller.credential === null) return;
    if (refusal.code !== "registry-auth-failed") return;
    const pointer = await pointers.read(pointerKey(ref));
    for (const digest of [expected, pointer?.digest ?? null])
      if (digest !== null) await images.revokeAccess(digest, puller);
  }

  return {
    async resolve(ref, expected, puller, scope) {
      const reused = await reuse(ref, expected, puller);
      if (reused !== null) return reused;
      try {
        // A response that arrives after this call's deadline is cached for the next call.
        const resolving = resolveAtRegistry(
          ref,
          expected,
          puller,
          detachedScope(scope),
        );
        return await awaitBackgroundWork(resolving, scope, clock);
      } catch (thrown) {
        if (!isUnreachable(thrown)) throw thrown;
        if (options.fallsBackToCache === false) throw thrown;
        // During an outage, the cache must not serve a tag that the registry last refused.
        if (await proofs.wasRefused(tagAccessKey(ref, puller)))
          throw withDetail(
            thrown,
            "the registry refused the last request before the outage",
          );
        return expected === null
          ? await fallBackToPointer(ref, thrown, puller, scope)
          : await fallBackToExpected(ref, expected, thrown, puller, scope);
      }
    },
  };
}

function mispinnedPartHint({ name, whole }: ManifestPart): string {
  return `that is the digest of ${name} in that ${whole}: expected the digest of the ${whole} itself`;
}

function tagAccessKey(
  ref: TagReference,
  { identity }: Puller,
): TagAccessRequest {
  return { location: pointerKey(ref), identity };
}
