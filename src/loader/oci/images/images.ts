import { LRUCache } from "lru-cache";
import type {
  Clock,
  Digest,
  Logger,
  RequestScope,
} from "../../../common/ports.js";
import {
  claimKey,
  type Proofs,
  type Claim,
} from "../../cache/access-checks.js";
import { chunksOf, digestOf } from "../../chunks.js";
import {
  isRefusal,
  LoaderError,
  refuse,
  textWithDetail,
  withDetail,
  withRedirect,
} from "../../error.js";
import { createFlights, FAILURE_HOLDS_MS } from "../../single-flight.js";
import { whatIs } from "../../transport/delivered-bytes.js";
import { MAX_IMAGE_MANIFEST_BYTES } from "../../limits.js";
import { type BlobStore, storeIfPossible } from "../../store/blob-store.js";
import type { Descriptor } from "./descriptor.js";
import type { Image, Layer } from "./image.js";
import { chooseLayers } from "./layer.js";
import { type ImageManifest, readReferred } from "./image-manifest.js";
import {
  explainMissing,
  type Owner,
  refuseModuleAsManifest,
} from "./missing-manifest.js";
import { partInImage } from "./named-part.js";
import type { PackedModules } from "./packed-modules.js";
import { partsDigest } from "./parts-digest.js";
import {
  checkClaim,
  type DeliveredManifest,
  type Puller,
  type Registry,
} from "../registry.js";

/** Image manifests by digest: in memory, on disk, or asked for. */
export interface Images {
  /**
   * The image of a digest. Needs no network once it was here and the puller has shown that he may
   * have it; a proof by credential is repeated now and then. Where the registry gives no answer, an
   * earlier proof is good enough.
   * @throws LoaderError, its reason alone
   */
  pinned(digest: Digest, puller: Puller, scope: RequestScope): Promise<Image>;
  /** As {@link pinned}, from this machine alone; null = not here, or never proved. */
  cached(digest: Digest, puller: Puller): Promise<Image | null>;
  /**
   * Takes a manifest that the registry has just delivered to this puller; asks for the image in an
   * index.
   * @throws LoaderError, its reason alone
   */
  keep(
    manifest: FreshManifest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Image>;
  /**
   * The registry has just said that it has the digest for this puller: its image, if it was delivered
   * to him before, which is thereby proved again; null = it must be delivered.
   */
  confirmed(digest: Digest, puller: Puller): Promise<Image | null>;
  /** The registry has refused this puller. */
  refused(digest: Digest, puller: Puller): Promise<void>;
}

/** A manifest and the digest that its bytes really have. */
export interface FreshManifest extends DeliveredManifest {
  readonly digest: Digest;
}

/**
 * What a digest names. An index may name any image, also one of another repository: so each of the two
 * is delivered and proved by itself.
 */
type Named =
  | { readonly kind: "image"; readonly image: Image }
  | { readonly kind: "index"; readonly digest: Digest; readonly image: Digest };

const MAX_REMEMBERED_IMAGES = 2_000;
/** How long a registry that gave no answer is not asked again about what was proved before. */
const EXCUSED_MS = 60_000;

/** What {@link createImages} works with. */
export interface ImagesParts {
  readonly registry: Registry;
  readonly proofs: Proofs;
  readonly manifests: BlobStore;
  readonly packed: Pick<PackedModules, "isFileOf">;
  /** How long a question may take. */
  readonly budgetMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

export function createImages(parts: ImagesParts): Images {
  const { registry, proofs, manifests, packed, budgetMs, clock, logger } =
    parts;
  const known = new LRUCache<Digest, Named>({ max: MAX_REMEMBERED_IMAGES });
  const unreadable = new LRUCache<string, LoaderError>({
    max: MAX_REMEMBERED_IMAGES,
  });
  const excusedUntilMs = new LRUCache<string, number>({
    max: MAX_REMEMBERED_IMAGES,
  });
  const flights = createFlights<Named>(
    { budgetMs, failureHoldsMs: FAILURE_HOLDS_MS },
    clock,
  );

  async function read(digest: Digest): Promise<Named | null> {
    const remembered = known.get(digest);
    if (remembered !== undefined) return remembered;
    const bytes = await manifests.read(digest, MAX_IMAGE_MANIFEST_BYTES);
    return bytes === null ? null : remember(digest, bytes, null);
  }

  function remember(
    digest: Digest,
    bytes: Uint8Array,
    contentType: string | null,
  ): Named {
    const referred = readReferred(bytes, contentType);
    const named: Named =
      referred.kind === "index"
        ? { kind: "index", digest, image: referred.index.image }
        : { kind: "image", image: imageOf(digest, referred.manifest) };
    known.set(digest, named);
    return named;
  }

  function readFresh(fresh: FreshManifest, { at }: Puller): Named {
    const { bytes, contentType, digest, sentOnTo } = fresh;
    // Hashed: what a registry writes into a header may be tens of KB.
    const key = partsDigest([digest, contentType ?? ""]);
    try {
      const refusal = unreadable.get(key);
      if (refusal !== undefined) throw refusal;
      return remember(digest, bytes, contentType);
    } catch (thrown) {
      // Reading it again would take as long, and find the same.
      if (thrown instanceof LoaderError) unreadable.set(key, thrown);
      if (sentOnTo === null) throw thrown;
      // What is wrong with it would tell what is there, where perhaps only this machine can look.
      throw withRedirect(
        refuse(
          "artifact-invalid",
          `${at.registry} redirected to another server, which did not send an image manifest with a module`,
        ),
        sentOnTo,
      );
    }
  }

  async function keep(fresh: FreshManifest, puller: Puller): Promise<Named> {
    const { bytes, digest, usedCredential } = fresh;
    const before = known.get(digest);
    const named = before ?? readFresh(fresh, puller);
    if (before === undefined)
      await storeIfPossible(manifests, digest, chunksOf(bytes), logger);
    const claim = claimOf(digest, puller);
    if (before === undefined || (await proofs.standing(claim)) !== "proved")
      await proofs.prove(claim, !usedCredential);
    return named;
  }

  async function deliver(
    digest: Digest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<DeliveredManifest> {
    try {
      return await registry.manifest(digest, puller, scope);
    } catch (thrown) {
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

  /** Among what this puller may have. */
  async function ownerOf(
    digest: Digest,
    puller: Puller,
  ): Promise<Owner | null> {
    for (const named of [...known.values()]) {
      if (named.kind === "index") continue;
      const part = partInImage(named.image, digest, packed);
      const owner = named.image.digest;
      if (part !== null && (await mayHave(claimOf(owner, puller))))
        return { digest: owner, part };
    }
    return null;
  }

  /**
   * Asks the registry for the bytes, even when they are here: another one's word that it has them
   * proves nothing. Where it has delivered them before, its word is enough.
   */
  async function ask(
    digest: Digest,
    held: Named | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Named> {
    if (held === null) {
      const fresh = identified(await deliver(digest, puller, scope), puller.at);
      if (fresh.digest !== digest) throw otherManifest(fresh, digest);
      refuseModuleAsManifest(fresh.bytes, digest);
      return await keep(fresh, puller);
    }
    const { claimedDigest } = await registry.check(
      "manifests",
      digest,
      puller,
      scope,
    );
    // Something else may say 200 to everything, such as a page about maintenance.
    if (claimedDigest !== digest) return await ask(digest, null, puller, scope);
    // For this puller only: what everybody may have is shown by a delivery.
    await proofs.prove(claimOf(digest, puller), false);
    return held;
  }

  async function obtain(
    digest: Digest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Named> {
    const claim = claimOf(digest, puller);
    const standing = await proofs.standing(claim);
    const here = await read(digest);
    if (here !== null && standing === "proved") return here;
    try {
      const held = standing === "unproved" ? null : here;
      return await ask(digest, held, puller, scope);
    } catch (thrown) {
      if (!(thrown instanceof LoaderError)) throw thrown;
      if (thrown.code !== "registry-unreachable") {
        if (isRefusal(thrown)) await proofs.disprove(claim);
        throw thrown;
      }
      if (here === null) throw thrown;
      if (standing === "stale") {
        excusedUntilMs.set(claimKey(claim), clock.monotonicMs() + EXCUSED_MS);
        logger.warn(
          { ...scope.logFields, digest, reason: textWithDetail(thrown) },
          "cannot check access again, an earlier proof is used",
        );
        return here;
      }
      // A replica without the module reports the same message.
      throw withDetail(
        refuse("access-unproven", thrown.message, thrown),
        "it is in the cache, but this step's permission to pull it could not be verified",
      );
    }
  }

  async function mayHave(claim: Claim): Promise<boolean> {
    switch (await proofs.standing(claim)) {
      case "proved":
        return true;
      case "stale":
        return (excusedUntilMs.get(claimKey(claim)) ?? 0) > clock.monotonicMs();
      case "unproved":
        return false;
    }
  }

  async function pinned(
    digest: Digest,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Named> {
    const remembered = known.get(digest);
    if (remembered !== undefined && (await mayHave(claimOf(digest, puller))))
      return remembered;
    return await flights.share(
      claimKey(claimOf(digest, puller)),
      (own) => obtain(digest, puller, own),
      scope,
    );
  }

  async function cached(digest: Digest, puller: Puller): Promise<Named | null> {
    const standing = await proofs.standing(claimOf(digest, puller));
    return standing === "unproved" ? null : await read(digest);
  }

  async function pinnedImage(
    named: Named,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Image> {
    return named.kind === "image"
      ? named.image
      : imageIn(named, await pinned(named.image, puller, scope));
  }

  async function cachedImage(
    named: Named | null,
    puller: Puller,
  ): Promise<Image | null> {
    if (named?.kind !== "index") return named && named.image;
    const image = await cached(named.image, puller);
    return image && imageIn(named, image);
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

    async keep(manifest, puller, scope) {
      return await pinnedImage(await keep(manifest, puller), puller, scope);
    },

    async confirmed(digest, puller) {
      const claim = claimOf(digest, puller);
      const standing = await proofs.standing(claim);
      const image = await cachedImage(await cached(digest, puller), puller);
      if (image !== null && standing === "stale")
        await proofs.prove(claim, false);
      return image;
    },

    async refused(digest, puller) {
      await proofs.disprove(claimOf(digest, puller));
    },
  };
}

/**
 * A manifest with the digest of its bytes.
 * @throws LoaderError digest-mismatch when the registry's header says another
 */
export function identified(
  manifest: DeliveredManifest,
  at: Puller["at"],
): FreshManifest {
  const digest = digestOf(manifest.bytes);
  checkClaim(manifest, digest, at);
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

/** @throws LoaderError artifact-invalid for an index in an index */
function imageIn(
  { digest }: Extract<Named, { kind: "index" }>,
  named: Named,
): Image {
  if (named.kind === "image")
    return { ...named.image, digest, inIndex: named.image.digest };
  throw refuse(
    "artifact-invalid",
    `the image index contains another index, expected an image manifest: ${named.digest}`,
  );
}

function layerOf({ digest, sizeBytes }: Descriptor): Layer {
  return { digest, sizeBytes };
}

/** The refusal of a manifest that is not the one of the digest that was asked for. */
export function otherManifest(
  { bytes, digest, sentOnTo }: FreshManifest,
  expected: Digest,
): LoaderError {
  const what = whatIs(bytes);
  const came = what === null ? "" : `: received ${what}`;
  if (sentOnTo !== null) {
    const reason = `the registry redirected to another server, whose manifest does not match ${expected}`;
    return withRedirect(refuse("digest-mismatch", reason), sentOnTo);
  }
  const reason = `the registry delivered a manifest that does not match ${expected}${came}`;
  return withDetail(refuse("digest-mismatch", reason), `got ${digest}`);
}

function claimOf(digest: Digest, { at, identity }: Puller): Claim {
  return { place: at.location, digest, identity };
}
