import { LRUCache } from "lru-cache";
import type { Digest, OciReference, RequestScope } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import { isRefusal, type LoaderError } from "../error.js";
import type { PointerStore } from "../store/pointer-store.js";
import type { Image } from "./images/image.js";
import {
  identified,
  type FreshManifest,
  type Images,
} from "./images/images.js";
import type { Puller, Registry } from "./registry.js";

/** A reference whose tag is to be followed. */
export interface TagReference extends OciReference {
  readonly tag: string;
}

/** Where a registry says a tag leads. */
interface Answered {
  readonly digest: Digest;
  /** As in a DeliveredManifest. */
  readonly sentOnTo: string | null;
}

/** Enough to have the image that a tag leads to, or to know that there is none. */
export type ImageAnswer = Answered &
  (
    | { readonly kind: "manifest"; readonly manifest: FreshManifest }
    /** It was delivered to this puller before, and is here. */
    | { readonly kind: "image"; readonly image: Image }
    /** It was delivered under this tag before, and holds no module. */
    | { readonly kind: "refusal"; readonly refusal: LoaderError }
  );

/** `digest`: it was delivered under this tag before, but not kept, as it was not what was expected. */
export type TagAnswer = ImageAnswer | (Answered & { readonly kind: "digest" });

/**
 * Asks registries where tags lead. A GET of a manifest is a pull to those that count pulls, a HEAD is
 * not: so there is a HEAD first wherever it may be enough.
 */
export interface TagQuestions {
  /**
   * @param expected what the tag should lead to; null = whatever it leads to
   * @throws LoaderError, its reason alone
   */
  ask(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<TagAnswer>;
  /** As {@link ask}, always by a GET. */
  fetch(
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ImageAnswer>;
  /** What a tag led to holds no module, and never will. */
  setRefusal(
    ref: TagReference,
    digest: Digest,
    puller: Puller,
    refusal: LoaderError,
  ): void;
}

/** What a tag led to, by bytes that were hashed. */
interface Known extends Answered {
  readonly refusal: LoaderError | null;
}

const MAX_REMEMBERED = 10_000;

export function createTagQuestions({
  registry,
  images,
  pointers,
}: {
  readonly registry: Registry;
  readonly images: Images;
  readonly pointers: PointerStore;
}): TagQuestions {
  /** By tag and puller. */
  const known = new LRUCache<string, Known>({ max: MAX_REMEMBERED });

  async function fetch(
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ImageAnswer> {
    const delivered = await registry.manifest(ref.tag, puller, scope);
    const manifest = identified(delivered, puller.at);
    const { digest, sentOnTo } = manifest;
    known.set(askedKey(ref, puller), { digest, sentOnTo, refusal: null });
    return { kind: "manifest", digest, sentOnTo, manifest };
  }

  /** Whether the answer to a HEAD could be the digest of something that was delivered before. */
  async function mayKnow(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
  ): Promise<boolean> {
    if (known.has(askedKey(ref, puller))) return true;
    const pointer = expected ?? (await pointers.read(pointerKey(ref)))?.digest;
    return (
      pointer !== undefined && (await images.cached(pointer, puller)) !== null
    );
  }

  /** What the registry says in a header, if it delivered the bytes of that digest before. */
  async function askForDigest(
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<TagAnswer | null> {
    const claimed = await claimedDigest(ref, puller, scope);
    if (claimed === null) return null;
    const key = askedKey(ref, puller);
    const last = known.get(key);
    const image = await images.confirmed(claimed, puller);
    if (image !== null) {
      const answer = { digest: image.digest, sentOnTo: null };
      known.set(key, { ...answer, refusal: null });
      return { kind: "image", ...answer, image };
    }
    if (last?.digest !== claimed) return null;
    const { refusal, ...answer } = last;
    return refusal === null
      ? { kind: "digest", ...answer }
      : { kind: "refusal", ...answer, refusal };
  }

  async function claimedDigest(
    { tag }: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Digest | null> {
    try {
      const answer = await registry.check("manifests", tag, puller, scope);
      const digest = parseDigest(answer.claimedDigest ?? "");
      return digest.kind === "ok" ? digest.value : null;
    } catch (thrown) {
      // Only the answer to a GET has words, and some servers know no HEAD.
      if (isRefusal(thrown)) return null;
      throw thrown;
    }
  }

  return {
    async ask(ref, expected, puller, scope) {
      const answer = (await mayKnow(ref, expected, puller))
        ? await askForDigest(ref, puller, scope)
        : null;
      return answer ?? (await fetch(ref, puller, scope));
    },
    fetch,
    setRefusal(ref, digest, puller, refusal) {
      const key = askedKey(ref, puller);
      const last = known.get(key);
      if (last?.digest === digest) known.set(key, { ...last, refusal });
    },
  };
}

/** Tells questions apart: where a tag leads may depend on who asks. */
export function askedKey(ref: TagReference, { identity }: Puller): string {
  return `${identity} ${pointerKey(ref)}`;
}

/** Canonical; also tells tags apart in messages. */
export function pointerKey({ location, tag }: TagReference): string {
  return `${location}:${tag}`;
}
