import type { Clock, RequestScope } from "../../../common/ports.js";
import {
  ANONYMOUS,
  claimKey,
  type Proofs,
  type Claim,
} from "../../cache/access-checks.js";
import type { BlobOrigin, Delivery } from "../../cache/blobs.js";
import { createFlights, FAILURE_HOLDS_MS } from "../../single-flight.js";
import { watched } from "../../transport/delivered-bytes.js";
import type { Layer } from "./image.js";
import type { Puller, Registry } from "../registry.js";

/**
 * Layer access is a puller's right to the bytes of a layer. A manifest does not prove it: a manifest can
 * name any digest, also that of a module in somebody else's private repository, and the cache may have
 * those bytes. The repository of the manifest proves it.
 */
export interface LayerAccess {
  /**
   * The origin of a layer's bytes. It must deliver them, though they are in the cache, until access is
   * proved. There are two proofs: the repository delivers the layer to this puller; or it confirms by a
   * HEAD that it has the layer, and the registry has delivered the same layer to somebody before. A proof
   * of access to a layer lasts; access to the manifest is what is checked again.
   * @throws LoaderError, its reason alone
   */
  originOf(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<BlobOrigin>;
}

export function createLayerAccess(
  registry: Registry,
  proofs: Proofs,
  budgetMs: number,
  clock: Clock,
): LayerAccess {
  const flights = createFlights<undefined>(
    { budgetMs, failureHoldsMs: FAILURE_HOLDS_MS },
    clock,
  );

  async function fetch(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Delivery> {
    const { digest, sizeBytes } = layer;
    const blob = await registry.blob(digest, sizeBytes, puller, scope);
    const { chunks, sentOnTo } = blob;
    return {
      // What another server has is not for who had us led there.
      ...(sentOnTo === null ? watched(chunks, sizeBytes) : { chunks }),
      sentOnTo,
      discard: () => blob.discard(),
      async verified() {
        // Access first: with the second proof alone, the next request would send a HEAD.
        await proofs.prove(claimOf(layer, puller), !blob.usedCredential);
        await proofs.prove(heldBy(layer, puller), true);
      },
    };
  }

  /** Sends the HEAD. Its answer proves nothing unless the registry has delivered the layer before. */
  async function ask(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<void> {
    const claim = claimOf(layer, puller);
    await flights.share(
      claimKey(claim),
      async (own) => {
        if (await proofs.wasProved(claim)) return undefined;
        const answer = await registry.check("blobs", layer.digest, puller, own);
        // A page about maintenance answers 200 to everything, but names no digest.
        if (answer.claimedDigest === layer.digest)
          await proofs.prove(claim, false);
        return undefined;
      },
      scope,
    );
  }

  return {
    async originOf(layer, puller, scope) {
      let wasProved = false;
      const isProved = async (): Promise<boolean> => {
        // What was proved a moment ago is still: every request asks more than once.
        wasProved ||= await proofs.wasProved(claimOf(layer, puller));
        return wasProved;
      };
      if (
        !(await isProved()) &&
        (await proofs.wasProved(heldBy(layer, puller)))
      )
        await ask(layer, puller, scope);
      return {
        type: "oci",
        // The size is in the key because a manifest may have a wrong one, and the next the right one.
        key: `${puller.identity} ${layer.sizeBytes} ${puller.at.location}`,
        sizeBytes: layer.sizeBytes,
        mustDeliver: async () => !(await isProved()),
        fetch: (own) => fetch(layer, puller, own),
      };
    },
  };
}

function claimOf({ digest }: Layer, { at, identity }: Puller): Claim {
  return { place: at.location, digest, identity };
}

/**
 * The claim that the registry has delivered the layer, from any repository and to anybody. Its place ends
 * with a slash, which no repository's does.
 */
function heldBy({ digest }: Layer, { at }: Puller): Claim {
  return { place: `${at.registry}/`, digest, identity: ANONYMOUS };
}
