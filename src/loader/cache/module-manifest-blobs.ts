import { LRUCache } from "lru-cache";
import type {
  Clock,
  Digest,
  ModuleManifestBytes,
  RequestScope,
} from "../../common/ports.js";
import { type BlobOrigin, type Download, toDownloadError } from "./blobs.js";
import { collect, digestOf } from "../chunks.js";
import { createSingleFlight, FAILURE_TTL_MS } from "../single-flight.js";
import {
  doubled,
  MAX_MODULE_MANIFEST_BYTES,
  type Timeouts,
} from "../limits.js";
import { refuse, withDetail } from "../error.js";
import type { ManifestStore } from "../store/manifest-store.js";

/** Caches remote module manifests by digest, in memory and on disk. */
export interface ModuleManifestBlobs {
  /**
   * Returns a module manifest, downloading it if necessary. The bytes are shared and must not be
   * modified.
   * @throws LoaderError without a module prefix
   */
  obtain(
    digest: Digest,
    form: ModuleManifestBytes["form"],
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<ModuleManifestBytes>;
}

const MAX_CACHED_MANIFESTS = 1024;
const MAX_CACHED_BYTES = 4 * 1024 * 1024;

/** @param timeouts how long a server may take to start responding; a fetch gets twice that time */
export function createModuleManifestBlobs(
  store: ManifestStore,
  timeouts: Timeouts,
  clock: Clock,
): ModuleManifestBlobs {
  const known = new LRUCache<Digest, Uint8Array>({
    max: MAX_CACHED_MANIFESTS,
    maxSize: MAX_CACHED_BYTES,
    sizeCalculation: (bytes) => bytes.length + 1,
  });
  const flights = createSingleFlight<Uint8Array>(
    { ...doubled(timeouts), failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  async function readOrFetch(
    digest: Digest,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<Uint8Array> {
    const stored = (await origin.mustDownload())
      ? null
      : await store.read(digest, MAX_MODULE_MANIFEST_BYTES);
    const bytes = stored ?? (await fetch(digest, origin, scope));
    known.set(digest, bytes);
    return bytes;
  }

  async function fetch(
    digest: Digest,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<Uint8Array> {
    const download = await origin.fetch(scope);
    const bytes = await collectVerified(digest, download);
    await store.write(digest, bytes);
    await download.verified();
    return bytes;
  }

  async function collectVerified(
    digest: Digest,
    download: Download,
  ): Promise<Uint8Array> {
    try {
      const bytes = await collect(download.chunks);
      const got = digestOf(bytes);
      if (got === digest) return bytes;
      throw withDetail(
        refuse(
          "digest-mismatch",
          `its manifest: digest mismatch, expected ${digest}`,
        ),
        `got ${got}`,
      );
    } catch (thrown) {
      throw toDownloadError(thrown, download);
    }
  }

  return {
    async obtain(digest, form, origin, scope) {
      const cached =
        (await origin.mustDownload()) || !store.use(digest)
          ? undefined
          : known.get(digest);
      const bytes =
        cached ??
        (await flights.share(
          `${digest} ${origin.key}`,
          (workScope) => readOrFetch(digest, origin, workScope),
          scope,
        ));
      return { form, bytes, digest };
    },
  };
}
