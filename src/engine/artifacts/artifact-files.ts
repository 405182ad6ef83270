import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { lstat, open, readdir, rename, utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Readable } from "node:stream";

import type { Digest } from "../../common/ports.js";
import { READ_NO_FOLLOW } from "../../util/open-flags.js";
import type { ArtifactStore } from "./artifact-store.js";
import { type NativeEngine, nativeError } from "../native.js";

/**
 * Matches shared, scoped and precompiled artifacts and their snapshots, but not baseline code or
 * the incremental cache.
 */
const FILE_NAME =
  /^sha256-(?<hex>[0-9a-f]{64})(?:\.(?:by-)?[0-9a-f]{64})?(?<snapshot>\.snapshot)?$/u;
const CHUNK_BYTES = 1024 * 1024;

export interface ArtifactFile {
  readonly name: string;
  /** The digest of the module that the artifact was compiled from. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  readonly modifiedAtMs: number;
}

/**
 * Access to the artifact store's files, for copying them to another process with the same artifact
 * key.
 */
export interface ArtifactFiles {
  readonly compatibilityHash: string;
  list(): Promise<readonly ArtifactFile[]>;
  /** Null if there is no such artifact. */
  read(
    name: string,
  ): Promise<{ readonly stream: Readable; readonly sizeBytes: number } | null>;
  /**
   * Stores the output of `write` if its HMAC is valid for the file name.
   * @throws Error if the HMAC is invalid or the write fails; nothing is stored in that case
   */
  add(
    file: Pick<ArtifactFile, "modifiedAtMs" | "name">,
    write: (destination: NodeJS.WritableStream) => Promise<void>,
  ): Promise<void>;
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
    const isSnapshot = FILE_NAME.exec(name)?.groups?.["snapshot"] !== undefined;
    // An empty snapshot file records that the module has no snapshot.
    if (isSnapshot && (await lstat(filePath)).size === 0) return;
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

    async list() {
      const files: ArtifactFile[] = [];
      for (const directory of artifacts.directories())
        for (const name of await readdir(directory).catch(() => [])) {
          const digest = digestOfArtifact(name);
          if (digest === null) continue;
          const stats = await lstat(join(directory, name)).catch(() => null);
          if (stats?.isFile() !== true) continue;
          const { mtimeMs: modifiedAtMs, size: sizeBytes } = stats;
          files.push({ name, digest, sizeBytes, modifiedAtMs });
        }
      return files;
    },

    async read(name) {
      if (digestOfArtifact(name) === null) return null;
      for (const directory of artifacts.directories()) {
        const path = join(directory, name);
        const file = await open(path, READ_NO_FOLLOW).catch(() => null);
        const stats = await file?.stat().catch(() => null);
        if (file !== null && stats?.isFile() === true) {
          const stream = file.createReadStream({ highWaterMark: CHUNK_BYTES });
          return { stream, sizeBytes: stats.size };
        }
        await file?.close();
      }
      return null;
    },

    async add({ modifiedAtMs, name }, write) {
      if (digestOfArtifact(name) === null)
        throw new Error("expected the name of an artifact");
      const path = artifacts.temporaryPath();
      // No fsync: a file that a crash truncates fails its HMAC when it is loaded.
      const destination = createWriteStream(path, {
        flags: "wx",
        mode: 0o600,
        highWaterMark: CHUNK_BYTES,
      });
      try {
        await once(destination, "open");
        await write(destination);
        await authenticate(path, name);
        await utimes(path, modifiedAtMs / 1000, modifiedAtMs / 1000);
        await rename(path, join(dirname(path), name));
      } finally {
        destination.destroy();
        await artifacts.discard(path);
      }
    },
  };
}
