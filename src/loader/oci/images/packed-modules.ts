import { createReadStream } from "node:fs";
import { LRUCache } from "lru-cache";
import type { Clock, Digest, RequestScope } from "../../../common/ports.js";
import type { BlobOrigin, Blobs } from "../../cache/blobs.js";
import type { Downloads, WithinQuota } from "../../cache/downloads.js";
import { isUnwritable } from "../../error.js";
import { createFlights, FAILURE_HOLDS_MS } from "../../single-flight.js";
import type { BlobStore, StoredBlob } from "../../store/blob-store.js";
import type { FileInLayer } from "./image-files.js";
import { moduleInLayer } from "../archives/tar-layer.js";

/** Modules that are files in a tar layer. */
export interface PackedModules {
  /**
   * The file of the module in a layer, which is fetched and unpacked where it must be. Which module
   * a layer holds is read from the layer itself, once in a process: what a file on disk said about it
   * could be a lie.
   * @param maxExpandedBytes as for `moduleInLayer`
   * @throws NoModuleInLayer; LoaderError, its reason alone
   */
  unpack(
    file: FileInLayer<Digest>,
    maxExpandedBytes: number,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<StoredBlob>;
  /** The digest and size of the module in a layer that this process unpacked before. */
  known(
    file: FileInLayer<Digest>,
  ): Pick<StoredBlob, "digest" | "sizeBytes"> | null;
  /** Whether this process unpacked a module of that digest from a layer. */
  isFileOf(layer: Digest, module: Digest): boolean;
}

const UNPACK_BUDGET_MS = 600_000;
const MAX_REMEMBERED = 2_000;

export function createPackedModules(
  store: BlobStore,
  blobs: Blobs,
  downloads: Downloads,
  maxModuleBytes: number,
  clock: Clock,
): PackedModules {
  const modules = new LRUCache<string, StoredBlob>({ max: MAX_REMEMBERED });
  const flights = createFlights<StoredBlob>(
    { budgetMs: UNPACK_BUDGET_MS, failureHoldsMs: FAILURE_HOLDS_MS },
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
      writeTwice(packed, withinQuota, {
        maxModuleBytes,
        maxExpandedBytes,
        path: file.path,
        signal: AbortSignal.timeout(UNPACK_BUDGET_MS),
      }),
    );
    modules.set(keyOf(file), module);
    return module;
  }

  /** After a disk that failed in the middle the store writes elsewhere. */
  async function writeTwice(
    { filePath }: StoredBlob,
    withinQuota: WithinQuota,
    options: Parameters<typeof moduleInLayer>[1],
  ): Promise<StoredBlob> {
    const write = (): Promise<StoredBlob> => {
      const chunks = createReadStream(filePath);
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
        // With the bound: who has more of it left may find what another one could not.
        `${origin.key} ${maxExpandedBytes} ${keyOf(file)}`,
        (own) => unpack(file, maxExpandedBytes, origin, own),
        scope,
      );
    },
    known: (file) => modules.get(keyOf(file)) ?? null,
    isFileOf: (layer, module) =>
      [...modules].some(
        ([key, { digest }]) => digest === module && key.startsWith(layer),
      ),
  };
}

function keyOf({ layer, path }: FileInLayer<Digest>): string {
  return path === null ? layer : `${layer} ${path}`;
}
