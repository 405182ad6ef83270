import { LRUCache } from "lru-cache";

import type { ModuleManifestBytes, Parsed } from "../../common/ports.js";
import type { ModuleManifest } from "./manifest.js";
import { readModuleManifest } from "./read-manifest.js";

/** A cache of parsed module manifests. */
export interface ManifestCache {
  /** Like `readManifest`, but cached by digest and form. Failures are cached too. */
  get(manifest: ModuleManifestBytes): Parsed<ModuleManifest>;
}

const maxEntries = 256;
/** Measured in raw manifest bytes; the parsed form is several times larger. */
const maxCachedBytes = 2 * 1024 * 1024;

/**
 * Creates an LRU cache of at most 256 manifests and 2 MiB.
 * @param read for tests
 */
export function createManifestCache(read = readModuleManifest): ManifestCache {
  const cache = new LRUCache<string, Parsed<ModuleManifest>>({
    max: maxEntries,
    maxSize: maxCachedBytes,
  });
  return {
    get({ form, bytes, digest }) {
      const key = `${form} ${digest}`;
      const cached = cache.get(key);
      if (cached !== undefined) return cached;
      const parsed = read(form, bytes);
      cache.set(key, parsed, { size: Math.max(1, bytes.length) });
      return parsed;
    },
  };
}
