import { createReadStream } from "node:fs";
import { LRUCache } from "lru-cache";
import { errnoOf } from "../../../common/errors.js";
import type { Clock, Digest, RequestScope } from "../../../common/ports.js";
import type { BlobOrigin, Blobs } from "../../cache/blobs.js";
import type { Downloads, WithinQuota } from "../../cache/downloads.js";
import { isUnwritable, refuse, withDetail } from "../../error.js";
import { createSingleFlight, FAILURE_TTL_MS } from "../../single-flight.js";
import type { BlobStore, StoredBlob } from "../../store/blob-store.js";
import type { FileInLayer } from "./image-files.js";
import { moduleInLayer } from "../archives/tar-layer.js";

/** Extracts modules from tar layers. */
export interface PackedModules {
  /**
   * Returns the stored module of a layer, downloading and unpacking the layer if needed. Each
   * process reads the layer-to-module mapping from the layer itself, because a mapping stored on
   * disk could be forged.
   * @param maxExpandedBytes see `moduleInLayer`
   * @throws NoModuleInLayer; LoaderError, without the module's name in the message
   */
  unpack(
    file: FileInLayer<Digest>,
    maxExpandedBytes: number,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<StoredBlob>;
  /** The digest and size of the layer's module, if this process has unpacked it. */
  known(
    file: FileInLayer<Digest>,
  ): Pick<StoredBlob, "digest" | "sizeBytes"> | null;
  /** The layers from which this process has unpacked a module with this digest. */
  layersWith(module: Digest): ReadonlySet<string>;
}

const UNPACK_BUDGET_MS = 600_000;
const MAX_CACHE_ENTRIES = 2_000;

export function createPackedModules(
  store: BlobStore,
  blobs: Blobs,
  downloads: Downloads,
  maxModuleBytes: number,
  clock: Clock,
): PackedModules {
  const modules = new LRUCache<string, StoredBlob>({ max: MAX_CACHE_ENTRIES });
  const flights = createSingleFlight<StoredBlob>(
    { budgetMs: UNPACK_BUDGET_MS, failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  async function unpack(
    file: FileInLayer<Digest>,
    maxExpandedBytes: number,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<StoredBlob> {
    const known = modules.get(keyOf(file));
    if (known !== undefined) {
      const found = await store.find(known.digest, scope.signal);
      if (found !== null) return found;
    }
    const packed = await blobs.obtain(file.layer, origin, scope);
    const module = await downloads.run(file.layer, 0, scope, (withinQuota) =>
      writeWithRetry(packed, withinQuota, {
        maxModuleBytes,
        maxExpandedBytes,
        path: file.path,
        signal: AbortSignal.timeout(UNPACK_BUDGET_MS),
      }),
    );
    modules.set(keyOf(file), module);
    return module;
  }

  /** Retries once, because the store switches to its fallback directory after a write failure. */
  async function writeWithRetry(
    { filePath }: StoredBlob,
    withinQuota: WithinQuota,
    options: Parameters<typeof moduleInLayer>[1],
  ): Promise<StoredBlob> {
    const write = (): Promise<StoredBlob> => {
      const chunks = readLayer(filePath);
      return store.write(null, withinQuota(moduleInLayer(chunks, options)));
    };
    try {
      return await write();
    } catch (thrown) {
      if (!isUnwritable(thrown)) throw thrown;
      return await write();
    }
  }

  return {
    async unpack(file, maxExpandedBytes, origin, scope) {
      return await flights.share(
        // The key includes the limit, because a caller with a larger remaining limit may succeed
        // where another failed.
        `${origin.key} ${maxExpandedBytes} ${keyOf(file)}`,
        (sharedScope) => unpack(file, maxExpandedBytes, origin, sharedScope),
        scope,
      );
    },
    known: (file) => modules.get(keyOf(file)) ?? null,
    layersWith: (module) =>
      new Set(
        [...modules]
          .filter(([, { digest }]) => digest === module)
          .map(([key]) => layerOf(key)),
      ),
  };
}

/**
 * Opens the file on the first read. A stream without a reader would leak its file descriptor, and
 * its error would crash the process.
 */
async function* readLayer(filePath: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(filePath);
  } catch (thrown) {
    throw withDetail(
      refuse("load-failed", "the cached layer cannot be read", thrown),
      errnoOf(thrown),
    );
  }
}

function keyOf({ layer, path }: FileInLayer<Digest>): string {
  return path === null ? layer : `${layer} ${path}`;
}

function layerOf(key: string): string {
  return key.split(" ", 1)[0] ?? key;
}
