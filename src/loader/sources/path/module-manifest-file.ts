import { open } from "node:fs/promises";
import { LRUCache } from "lru-cache";
import { readUpTo } from "../../../util/bounded-file.js";
import { errnoOf, escaped } from "../../../common/errors.js";
import type {
  Clock,
  ModuleManifestBytes,
  ModuleFile,
  RequestScope,
} from "../../../common/ports.js";
import { digestOf } from "../../chunks.js";
import { LoaderError, type LoaderErrorCode } from "../../error.js";
import { MAX_MODULE_MANIFEST_BYTES } from "../../limits.js";
import { createPathSource } from "./path.js";
import { READ_NO_FOLLOW } from "../../../util/open-flags.js";

/** Reads module manifests from files. */
export interface ModuleManifestFiles {
  /**
   * Reads the module manifest at `manifestPath` under --module-dir, with the same path rules as
   * modules and a limit of 64 KiB. The file is checked on every call and read again only if it has
   * changed.
   * @throws LoaderError
   */
  read(manifestPath: string, scope: RequestScope): Promise<ModuleManifestBytes>;
}

const MAX_CACHED_MANIFESTS = 1024;
const MAX_CACHED_BYTES = 4 * 1024 * 1024;

/**
 * Creates a reader with a 4 MiB LRU cache.
 * @param moduleDir the base directory; if null, every path is refused
 */
export function createModuleManifestFiles(
  moduleDir: string | null,
  clock: Clock,
): ModuleManifestFiles {
  const files = createPathSource(
    {
      moduleDir,
      maxBytes: MAX_MODULE_MANIFEST_BYTES,
      subject: "module.manifestPath",
    },
    clock,
  );
  const known = new LRUCache<string, ModuleManifestBytes>({
    max: MAX_CACHED_MANIFESTS,
    maxSize: MAX_CACHED_BYTES,
    sizeCalculation: ({ bytes }) => bytes.length,
  });
  return {
    async read(manifestPath, scope) {
      const file = await files.resolve(manifestPath, scope);
      const cached = known.get(file.digest);
      if (cached !== undefined) return cached;
      const bytes = await readVerified(file, manifestPath);
      const manifest = { form: "file", bytes, digest: file.digest } as const;
      known.set(file.digest, manifest);
      return manifest;
    },
  };
}

/**
 * Reads a module manifest that was just hashed, and verifies that it has not changed since.
 * @param manifestPath the path from the step, for error messages
 * @throws LoaderError module-unreadable, module-changed
 */
export async function readVerified(
  file: ModuleFile,
  manifestPath: string,
): Promise<Uint8Array> {
  const refuse = (code: LoaderErrorCode, reason: string, cause?: unknown) =>
    new LoaderError(
      code,
      `cannot resolve module: module.manifestPath ${escaped(manifestPath)}: ${reason}`,
      { cause },
    );
  const bytes = await readBytes(file).catch((cause: unknown) => {
    const reason = `the file cannot be read (${errnoOf(cause)})`;
    throw refuse("module-unreadable", reason, cause);
  });
  if (digestOf(bytes) === file.digest) return bytes;
  throw refuse("module-changed", "the file changed while it was being read");
}

/** Reads at most the size that the file had when it was hashed. */
async function readBytes(file: ModuleFile): Promise<Uint8Array> {
  const handle = await open(file.filePath, READ_NO_FOLLOW);
  try {
    return await readUpTo(handle, file.sizeBytes);
  } finally {
    await handle.close();
  }
}
