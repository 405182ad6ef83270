import { join } from "node:path";

import type { Digest } from "../../common/ports.js";
import { temporaryName } from "../../util/atomic-file.js";
import { type CacheFiles, createCacheFiles } from "../../util/cache-files.js";
import type { ArtifactStore } from "./artifact-store.js";
import { type NativeEngine, nativeError } from "../native.js";

/**
 * Matches shared, scoped and precompiled artifacts and their snapshots, but not baseline code or
 * the incremental cache.
 */
const FILE_NAME =
  /^sha256-(?<hex>[0-9a-f]{64})(?:\.(?:by-)?[0-9a-f]{64})?(?:\.snapshot)?$/u;

/** The artifact store's files, which are valid only in a process with the same artifact key. */
export interface ArtifactFiles extends CacheFiles {
  readonly compatibilityHash: string;
}

/**
 * Returns the module digest in an artifact's file name, or null if the name is not an artifact
 * name.
 */
export function digestOfArtifact(name: string): Digest | null {
  const hex = FILE_NAME.exec(name)?.groups?.["hex"];
  return hex === undefined ? null : `sha256:${hex}`;
}

export function createArtifactFiles(
  native: NativeEngine,
  artifacts: ArtifactStore,
): ArtifactFiles {
  async function authenticate(filePath: string, name: string): Promise<void> {
    // The HMAC covers the digest and the suffixes, so a file is valid under one name only.
    const digest = name.replace("-", ":") as Digest;
    try {
      (await native.load({ filePath, digest })).dispose();
    } catch (cause) {
      throw new Error(nativeError(cause).text, { cause });
    }
  }

  return {
    compatibilityHash: native.compatibilityHash,
    ...createCacheFiles({
      directories: () => artifacts.directories(),
      temporaryPath: () => join(artifacts.directory, temporaryName()),
      digestOf: digestOfArtifact,
      verify: authenticate,
    }),
  };
}
