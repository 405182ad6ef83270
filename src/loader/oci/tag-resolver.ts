import { LRUCache } from "lru-cache";
import type { Digest, OciReference, RequestScope } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import type { LoaderError } from "../error.js";
import type { PointerStore } from "../store/pointer-store.js";
import { entryLimit } from "../../util/lru.js";
import type { Image } from "./images/image.js";
import {
  withDigest,
  type FetchedManifest,
  type Images,
} from "./images/images.js";
import type { Puller, Registry } from "./registry.js";

/** A reference that is resolved by its tag. */
export interface TagReference extends OciReference {
  readonly tag: string;
}

/** The digest that a registry resolved a tag to. */
interface ResolvedDigest {
  readonly digest: Digest;
  /** See {@link DeliveredManifest}. */
  readonly redirectedTo: string | null;
}

/**
 * A lookup result that provides the tag's manifest or cached image, or reports that the manifest
 * contains no module.
 */
export type ImageLookup = ResolvedDigest &
  (
    | { readonly kind: "manifest"; readonly manifest: FetchedManifest }
    /** The image was pulled before from this repository with this credential, and is cached. */
    | { readonly kind: "image"; readonly image: Image }
    /** The manifest was pulled under this tag before, and contains no module. */
    | { readonly kind: "refusal"; readonly refusal: LoaderError }
  );

/**
 * Any result of a tag lookup. The kind `digest` means that the manifest was pulled under this tag
 * before, but was not cached because it did not match the expected digest.
 */
export type TagLookup =
  ImageLookup | (ResolvedDigest & { readonly kind: "digest" });

/**
 * Resolves tags against a registry. Registry rate limits count a manifest GET as a pull but not a
 * HEAD, so a HEAD is sent first whenever it may be enough.
 */
export interface TagResolver {
  /**
   * @param expected the digest that the tag must resolve to; null accepts any
   * @throws LoaderError, without the module's name in the message
   */
  lookUp(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<TagLookup>;
  /** Like `lookUp`, but always sends a GET. */
  fetch(
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ImageLookup>;
  /** Records that the manifest with this digest contains no module. */
  setRefusal(
    ref: TagReference,
    digest: Digest,
    puller: Puller,
    refusal: LoaderError,
  ): void;
}

/** A tag's last resolution, verified by hashing the manifest. */
interface LastResolution extends ResolvedDigest {
  readonly refusal: LoaderError | null;
}

const MAX_CACHE_ENTRIES = 10_000;

export function createTagResolver({
  registry,
  images,
  pointers,
}: {
  readonly registry: Registry;
  readonly images: Images;
  readonly pointers: PointerStore;
}): TagResolver {
  /** Keyed by tag and credential. */
  const lastResolutions = new LRUCache<string, LastResolution>(
    entryLimit(MAX_CACHE_ENTRIES),
  );

  async function fetch(
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ImageLookup> {
    const delivered = await registry.manifest(ref.tag, puller, scope);
    const manifest = withDigest(delivered, puller.at);
    const { digest, redirectedTo } = manifest;
    lastResolutions.set(lookupKey(ref, puller), {
      digest,
      redirectedTo,
      refusal: null,
    });
    return { kind: "manifest", digest, redirectedTo, manifest };
  }

  /** Whether a HEAD request could return the digest of a manifest that was pulled before. */
  async function mayBeCached(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
  ): Promise<boolean> {
    if (lastResolutions.has(lookupKey(ref, puller))) return true;
    const pointer = expected ?? (await pointers.read(pointerKey(ref)))?.digest;
    return (
      pointer !== undefined && (await images.cached(pointer, puller)) !== null
    );
  }

  /**
   * Resolves the tag with a HEAD request. Returns null unless the registry has sent that digest's
   * manifest before.
   */
  async function lookUpByHead(
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<TagLookup | null> {
    const claimed = await claimedDigest(ref, puller, scope);
    if (claimed === null) return null;
    const key = lookupKey(ref, puller);
    const last = lastResolutions.get(key);
    const image = await images.renewAccess(claimed, puller);
    if (image !== null) {
      const result = { digest: image.digest, redirectedTo: null };
      lastResolutions.set(key, { ...result, refusal: null });
      return { kind: "image", ...result, image };
    }
    if (last?.digest !== claimed) return null;
    const { refusal, ...result } = last;
    return refusal === null
      ? { kind: "digest", ...result }
      : { kind: "refusal", ...result, refusal };
  }

  async function claimedDigest(
    { tag }: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Digest | null> {
    const header = await registry.headDigest("manifests", tag, puller, scope);
    const digest = parseDigest(header ?? "");
    return digest.kind === "ok" ? digest.value : null;
  }

  return {
    async lookUp(ref, expected, puller, scope) {
      const result = (await mayBeCached(ref, expected, puller))
        ? await lookUpByHead(ref, puller, scope)
        : null;
      return result ?? (await fetch(ref, puller, scope));
    },
    fetch,
    setRefusal(ref, digest, puller, refusal) {
      const key = lookupKey(ref, puller);
      const last = lastResolutions.get(key);
      if (last?.digest === digest)
        lastResolutions.set(key, { ...last, refusal });
    },
  };
}

/**
 * The cache key of a tag lookup. It includes the credential's identity, because a tag may resolve
 * differently for each credential.
 */
export function lookupKey(ref: TagReference, { identity }: Puller): string {
  return `${identity} ${pointerKey(ref)}`;
}

/** The canonical `location:tag`, also used in messages. */
export function pointerKey({ location, tag }: TagReference): string {
  return `${location}:${tag}`;
}
