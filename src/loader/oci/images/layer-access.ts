import type { Clock, RequestScope } from "../../../common/ports.js";
import {
  ANONYMOUS,
  type AccessProofs,
  type AccessRequest,
} from "../../cache/access-checks.js";
import type { BlobOrigin, Download } from "../../cache/blobs.js";
import type { Timeouts } from "../../limits.js";
import { createSingleFlight, FAILURE_TTL_MS } from "../../single-flight.js";
import { accessKey } from "../../store/access-name.js";
import { sniffStream } from "../../transport/content-sniffing.js";
import type { Layer } from "./image.js";
import type { Puller, Registry } from "../registry.js";

/**
 * Verifies that a caller may read a layer. Access to a manifest is not enough: a manifest can list
 * any digest, including a cached module from another tenant's private repository. The layer must be
 * confirmed to exist in the manifest's repository.
 */
export interface LayerAccess {
  /**
   * Returns the layer's download source. Until access is verified, the layer must be downloaded
   * even if it is cached. Access is verified when the caller downloads the layer from the
   * repository, or when a HEAD request confirms a layer that the same registry has served before.
   * Layer access does not expire; only manifest access is re-verified.
   * @throws LoaderError, without the module's name in the message
   */
  originOf(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<BlobOrigin>;
}

export function createLayerAccess(
  registry: Registry,
  proofs: AccessProofs,
  timeouts: Timeouts,
  clock: Clock,
): LayerAccess {
  const flights = createSingleFlight<undefined>(
    { ...timeouts, failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  async function fetch(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Download> {
    const { digest, sizeBytes } = layer;
    const blob = await registry.blob(digest, sizeBytes, puller, scope);
    const { chunks, redirectedTo } = blob;
    return {
      // Do not sniff cross-origin content, because the description would reveal it to an attacker
      // who controls the redirect.
      ...(redirectedTo === null ? sniffStream(chunks, sizeBytes) : { chunks }),
      redirectedTo,
      discard: () => blob.discard(),
      async verified() {
        // Record the caller's access first. If only the registry-wide record existed, the next
        // request would send a HEAD request.
        await proofs.prove(accessRequest(layer, puller), !blob.usedCredential);
        await proofs.prove(servedByRegistry(layer, puller), true);
      },
    };
  }

  /**
   * Verifies access with a HEAD request. Valid only if the registry has served the layer before.
   */
  async function verifyByHead(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<void> {
    const access = accessRequest(layer, puller);
    await flights.share(
      accessKey(access),
      async (sharedScope) => {
        if (await proofs.wasProved(access)) return undefined;
        const claimedDigest = await registry.headDigest(
          "blobs",
          layer.digest,
          puller,
          sharedScope,
        );
        // Require the digest header, because a maintenance page may respond with 200 to everything.
        if (claimedDigest === layer.digest) await proofs.prove(access, false);
        return undefined;
      },
      scope,
    );
  }

  return {
    async originOf(layer, puller, scope) {
      let wasProved = false;
      const isProved = async (): Promise<boolean> => {
        // Memoize success, because each request checks more than once.
        wasProved ||= await proofs.wasProved(accessRequest(layer, puller));
        return wasProved;
      };
      if (
        !(await isProved()) &&
        (await proofs.wasProved(servedByRegistry(layer, puller)))
      )
        await verifyByHead(layer, puller, scope);
      return {
        type: "oci",
        // The key includes the size, because one manifest may have it wrong and the next one right.
        key: `${puller.identity} ${layer.sizeBytes} ${puller.at.location}`,
        sizeBytes: layer.sizeBytes,
        mustDownload: async () => !(await isProved()),
        fetch: (sharedScope) => fetch(layer, puller, sharedScope),
      };
    },
  };
}

function accessRequest(
  { digest }: Layer,
  { at, identity }: Puller,
): AccessRequest {
  return { location: at.location, digest, identity };
}

/**
 * The access record meaning that the registry has served the layer, from any repository and with
 * any credential. Its location ends with a slash, so it cannot collide with a repository.
 */
function servedByRegistry({ digest }: Layer, { at }: Puller): AccessRequest {
  return { location: `${at.registry}/`, digest, identity: ANONYMOUS };
}
