import { LRUCache } from "lru-cache";
import type {
  Clock,
  Digest,
  Metrics,
  RequestScope,
} from "../../common/ports.js";
import { detachedScope } from "../../common/request-scope.js";
import { entryLimit } from "../../util/lru.js";
import {
  type AccessProofs,
  ANONYMOUS,
  type TagAccessRequest,
} from "../cache/access-checks.js";
import {
  isInvalidArtifact,
  isRefusal,
  isUnreachable,
  type LoaderError,
  refuse,
  withDetail,
  withRedirect,
} from "../error.js";
import type { Timeouts } from "../limits.js";
import { parseDigest } from "../reference/digest.js";
import { createSingleFlight, FAILURE_TTL_MS } from "../single-flight.js";
import type { PointerStore } from "../store/pointer-store.js";
import { sniffContent } from "../transport/content-sniffing.js";
import type { Image } from "./images/image.js";
import {
  accessRequest,
  withDigest,
  type FetchedManifest,
  type Images,
} from "./images/images.js";
import { partInImage, partInManifest } from "./images/manifest-part.js";
import type { PackedModules } from "./images/packed-modules.js";
import type { Puller, Registry } from "./registry.js";

/** One step's request to resolve a tag. */
export interface TagQuery {
  /** The canonical `location:tag`. */
  readonly ref: string;
  readonly tag: string;
  /** The step's module.oci.expectedDigest; null accepts any digest. */
  readonly expected: Digest | null;
  readonly puller: Puller;
}

/** Resolves tags at a registry, and records each response when it arrives. */
export interface TagResolver {
  /** @throws LoaderError, without the module's name in the message */
  resolve(
    query: TagQuery,
    scope: RequestScope,
    hasFallback: boolean,
  ): Promise<Image>;
  /** Returns the last resolution if it is still valid, or null if the registry must be queried. */
  recent(query: TagQuery, maxAgeMs: number): Promise<Image | null>;
}

export interface TagResolverDependencies {
  readonly registry: Registry;
  readonly images: Images;
  readonly packed: Pick<PackedModules, "layersWith">;
  readonly proofs: AccessProofs;
  readonly pointers: PointerStore;
  /** For one tag lookup. */
  readonly timeouts: Timeouts;
  readonly clock: Clock;
  readonly metrics: Metrics;
}

/** What a tag resolves to: an image that this credential has pulled before, or a new manifest. */
type Target = Image | FetchedManifest;

/** The registry's response to a lookup, which steps with different expected digests share. */
interface Lookup {
  readonly response: Target | LoaderError;
  readonly sequence: number;
  readonly startedAtUnixMs: number;
  readonly startedAtMs: number;
}

const MAX_CACHE_ENTRIES = 10_000;
const MAX_UNUSED_BYTES = 8 * 1024 * 1024;
const ENTRY_OVERHEAD_BYTES = 1024;

export function createTagResolver(parts: TagResolverDependencies): TagResolver {
  const { registry, images, packed, proofs, pointers, clock } = parts;
  const lookups = createSingleFlight<Lookup>(
    {
      ...parts.timeouts,
      failureTtlMs: FAILURE_TTL_MS,
      // Whenever the registry is reachable, callers need the tag's current state.
      shouldCacheFailure: isUnreachable,
    },
    clock,
  );
  const resolved = new LRUCache<string, { digest: Digest; atMs: number }>(
    entryLimit(MAX_CACHE_ENTRIES),
  );
  /** Manifests that no step could use, so that a failing step does not pull one on every call. */
  const unused = new LRUCache<string, FetchedManifest>({
    maxSize: MAX_UNUSED_BYTES,
    sizeCalculation: ({ bytes, claimedDigest, contentType }) =>
      bytes.length +
      [claimedDigest, contentType].join().length +
      ENTRY_OVERHEAD_BYTES,
  });
  const invalidArtifacts = new WeakMap<Target, LoaderError>();
  /** The last value stored for each {@link overruledTag}, which saves a disk read on every call. */
  const overruled = new LRUCache<string, boolean>(
    entryLimit(MAX_CACHE_ENTRIES),
  );

  async function setOverruled(
    request: TagAccessRequest,
    value: boolean,
  ): Promise<void> {
    if (!value && overruled.get(request.location) === false) return;
    overruled.set(request.location, value);
    await proofs.setRefused(request, value);
  }

  /** Rate limits count a manifest GET as a pull, so a HEAD is sent first if it may be enough. */
  async function fetchTarget(
    query: TagQuery,
    scope: RequestScope,
  ): Promise<Target> {
    const { tag, puller } = query;
    if (await wasPulled(query)) {
      const header = await registry.headDigest("manifests", tag, puller, scope);
      const claimed = parseDigest(header ?? "");
      if (claimed.kind === "ok") {
        const known =
          (await images.renewAccess(claimed.value, puller)) ??
          unused.get(lookupKey(query));
        if (known?.digest === claimed.value) return known;
      }
    }
    const delivered = await registry.manifest(tag, puller, scope);
    const manifest = withDigest(delivered, puller.at);
    unused.set(lookupKey(query), manifest);
    return manifest;
  }

  async function wasPulled(query: TagQuery): Promise<boolean> {
    const key = lookupKey(query);
    if (resolved.has(key) || unused.has(key)) return true;
    const digest = query.expected ?? (await pointers.read(query.ref))?.digest;
    if (digest === undefined) return false;
    return (await images.cached(digest, query.puller)) !== null;
  }

  async function lookUp(query: TagQuery, scope: RequestScope): Promise<Lookup> {
    const sequence = proofs.nextSequence();
    const startedAtUnixMs = clock.nowMs();
    const startedAtMs = clock.monotonicMs();
    const fetching = fetchTarget(withSequence(query, sequence), scope);
    const response = await fetching.catch((thrown: unknown) => {
      if (isRefusal(thrown)) return thrown;
      throw thrown;
    });
    return { response, sequence, startedAtUnixMs, startedAtMs };
  }

  /** Returns the step's image, and updates everything that a later outage falls back to. */
  async function record(
    query: TagQuery,
    { response, startedAtMs, startedAtUnixMs }: Lookup,
    scope: RequestScope,
  ): Promise<Image> {
    try {
      if (isRefusal(response)) throw response;
      parts.metrics.tagResolved("registry");
      const image = await imageOf(response, query, scope);
      const { digest } = image;
      const access = accessRequest(digest, query.puller);
      if (!(await proofs.setRefused(tagAccess(query), false, [access])))
        return image;
      resolved.set(lookupKey(query), { digest, atMs: startedAtMs });
      const { at, upstream } = query.puller;
      if (upstream)
        await setOverruled(overruledTag(at.location, query.tag), false);
      // Only steps without an expected digest fall back to the last digest, so only they store it.
      if (query.expected === null)
        await pointers.write(query.ref, digest, startedAtUnixMs);
      return image;
    } catch (thrown) {
      if (isRefusal(thrown)) await recordRefusal(query, thrown);
      throw thrown;
    }
  }

  async function recordRefusal(
    query: TagQuery,
    { code }: LoaderError,
  ): Promise<void> {
    const { ref, expected, puller } = query;
    const last = resolved.get(lookupKey(query));
    const fallbacks = [
      expected,
      last?.digest,
      (await pointers.read(ref))?.digest,
    ].flatMap((digest) => (digest ? accessRequest(digest, puller) : []));
    if (!(await proofs.setRefused(tagAccess(query), true, fallbacks))) return;
    resolved.delete(lookupKey(query));
    if (puller.mirror)
      await setOverruled(overruledTag(puller.mirror, query.tag), true);
    if (puller.credential === null || code !== "registry-auth-failed") return;
    for (const access of fallbacks) await proofs.disprove(access);
  }

  async function imageOf(
    target: Target,
    query: TagQuery,
    scope: RequestScope,
  ): Promise<Image> {
    const { expected, puller } = query;
    if (expected !== null && expected !== target.digest)
      throw await mismatchError(target, expected, puller);
    if (!("bytes" in target)) return target;
    const invalid = invalidArtifacts.get(target);
    if (invalid !== undefined) throw invalid;
    try {
      const image = await images.add(target, puller, detachedScope(scope));
      unused.delete(lookupKey(query));
      return image;
    } catch (thrown) {
      if (isInvalidArtifact(thrown)) invalidArtifacts.set(target, thrown);
      throw thrown;
    }
  }

  async function mismatchError(
    target: Target,
    expected: Digest,
    puller: Puller,
  ): Promise<LoaderError> {
    const isFetched = "bytes" in target;
    const mismatch = (actual: string) =>
      refuse(
        "expected-digest-mismatch",
        `${actual}, module.oci.expectedDigest is ${expected}`,
      );
    if (isFetched && target.redirectedTo !== null)
      return withRedirect(
        mismatch("the tag resolves to other content on another server"),
        target.redirectedTo,
      );
    // Keep a generated page's digest out of the message, because it changes with every response.
    const page = isFetched ? sniffContent(target.bytes) : null;
    if (page !== null)
      return withDetail(
        mismatch(`the response for the tag is ${page}`),
        `got ${target.digest}`,
      );
    // The hint goes in the error's detail, because it depends on this replica's cache.
    const image = await images.cached(target.digest, puller);
    const part =
      (isFetched ? partInManifest(target.bytes, expected) : null) ??
      (image && partInImage(image, expected, packed.layersWith(expected)));
    return withDetail(
      mismatch(`the tag resolves to ${target.digest}`),
      part === null
        ? ""
        : `that is the digest of ${part.name} in that ${part.whole}: expected the digest of the ${part.whole} itself`,
    );
  }

  return {
    resolve: (query, scope, hasFallback) =>
      lookups.shareAndRecord(
        lookupKey(query),
        (sharedScope) => lookUp(query, sharedScope),
        (lookup) => record(withSequence(query, lookup.sequence), lookup, scope),
        scope,
        hasFallback,
      ),

    async recent(query, maxAgeMs) {
      const { expected, puller } = query;
      const last = resolved.get(lookupKey(query));
      if (!last || clock.monotonicMs() - last.atMs >= maxAgeMs) return null;
      const { digest } = last;
      // The tag and the expected digest may both have been updated.
      if (expected !== null && expected !== digest) return null;
      // Access must be re-verified periodically, and a tag lookup does that.
      const access = accessRequest(digest, puller);
      if ((await proofs.statusOf(access)) !== "proved") return null;
      return await images.cached(digest, puller);
    },
  };
}

/** Includes the credential's identity, because a tag may resolve differently for each one. */
function lookupKey({ ref, puller }: TagQuery): string {
  return `${puller.identity} ${ref}`;
}

function withSequence(query: TagQuery, sequence: number): TagQuery {
  return { ...query, puller: { ...query.puller, sequence } };
}

export function tagAccess({ ref, puller }: TagQuery): TagAccessRequest {
  const { identity, sequence } = puller;
  return { location: ref, identity, sequence };
}

/**
 * The record that the upstream registry has refused a tag since the mirror last resolved it. It
 * affects only the credentials that the upstream registry last refused.
 */
export function overruledTag(mirror: string, tag: string): TagAccessRequest {
  return { location: `upstream of ${mirror}:${tag}`, identity: ANONYMOUS };
}
