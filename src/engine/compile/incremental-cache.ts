/**
 * The parent process's side of the incremental compilation cache: it chooses and authenticates the
 * files that the compiler reads. The file format is in
 * `native/wasmtime-compile/src/incremental.rs`; decision 0014 has the reasoning.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { lutimes, open, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";

import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, ModuleHandle, Logger } from "../../common/ports.js";
import { INCREMENTAL_SUFFIX, scopeId } from "../../util/cache-names.js";
import { temporaryName } from "../../util/atomic-file.js";
import { READ_NO_FOLLOW, WRITE_NO_FOLLOW } from "../../util/open-flags.js";
import type { ArtifactStore } from "../artifacts/artifact-store.js";
import type { CompilerOutcome, IncrementalTask } from "./compiler-process.js";
import type { ArtifactRef } from "../native.js";

const HASH_BYTES = 32;
/** The file header: the hash of the index, then the HMAC. */
const SEAL_BYTES = 2 * HASH_BYTES;
const MAX_FILE_BYTES = 256 * 1024 * 1024;
/**
 * Each cache scope keeps several files, so that modules in different languages do not evict each
 * other's entries.
 */
const FILES_PER_SCOPE = 3;

/**
 * A cache scope: the modules that may share compiled code, either those of one repository or all
 * local files.
 */
export type CompileScope = Pick<ModuleHandle, "repository">;

/** Starts a compile that reads and updates the cache files of one scope. */
export type IncrementalCache = (
  scope: CompileScope,
  compiler: "cranelift" | "winch",
) => IncrementalCompile;

/** One module's use of the cache. Its promises never reject. */
export interface IncrementalCompile {
  readonly scope: CompileScope;
  /**
   * Whether the artifact is valid only in its cache scope. The parent process decides this from the
   * inputs that it gave the compiler, never from the compiler's report.
   */
  readonly isScoped: boolean;
  /** The size of the cache file that `end` stored. */
  readonly writtenBytes: number;
  /** Call just before the compiler starts. */
  begin(): Promise<IncrementalTask>;
  /** Authenticates and stores the file that the compiler wrote. */
  end(outcome: CompilerOutcome): Promise<void>;
}

export interface IncrementalCacheParts {
  readonly artifacts: Pick<ArtifactStore, "directory">;
  readonly artifactKey: Uint8Array;
  readonly compatibilityHash: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** An authenticated cache file. */
interface CacheFile {
  readonly path: string;
  readonly indexHash: string;
  readonly usedAtMs: number;
}

/** The name, on disk and in the HMAC, of an artifact that only one cache scope may run. */
export function scopedRef(
  { filePath, digest }: ArtifactRef,
  scope: CompileScope,
): ArtifactRef {
  const id = scopeId(scope);
  return { filePath: `${filePath}.${id}`, digest: `${digest}.${id}` };
}

export function createIncrementalCache({
  artifacts,
  artifactKey,
  compatibilityHash,
  clock,
  logger,
}: IncrementalCacheParts): IncrementalCache {
  return (scope, compiler) => {
    const name = `sha256-${scopeId(scope)}.${compiler}`;
    const context = `wasmfn-incremental-1\0${compatibilityHash}\0${name}\0`;
    const macOf = (indexHash: Uint8Array): Buffer =>
      createHmac("sha256", artifactKey)
        .update(context)
        .update(indexHash)
        .digest();
    // A Winch compile splits the artifact in two, and releases that predate the incremental cache
    // must not find a split artifact.
    let isScoped = compiler === "winch";
    let paths: readonly string[] = [];
    /** Most recently used first. */
    let inputs: readonly CacheFile[] = [];
    let outputPath = "";
    let writtenBytes = 0;

    async function update(outcome: CompilerOutcome): Promise<void> {
      // Delete entries that may have crashed the compiler, so that they cannot crash it again.
      if (outcome.kind === "exhausted" || outcome.kind === "over-budget")
        for (const { path } of inputs) await rm(path, { force: true });
      if (outcome.kind !== "done" || outcome.incremental === undefined) return;
      const { indexHash, predecessor } = outcome.incremental;
      const earlier = predecessor === null ? undefined : inputs[predecessor];
      const target =
        earlier?.path ??
        paths.find((path) => !inputs.some((input) => input.path === path)) ??
        inputs.at(-1)?.path;
      if (target === undefined) return;
      if (indexHash !== null) {
        const hash = Buffer.from(indexHash, "hex");
        await writeSeal(outputPath, Buffer.concat([hash, macOf(hash)]));
        await rename(outputPath, target);
        writtenBytes = (await stat(target)).size;
      } else if (earlier !== undefined) {
        const now = new Date(clock.nowMs());
        await lutimes(target, now, now);
      }
    }

    return {
      scope,
      get isScoped() {
        return isScoped;
      },
      get writtenBytes() {
        return writtenBytes;
      },
      async begin() {
        paths = Array.from({ length: FILES_PER_SCOPE }, (_, slot) =>
          join(artifacts.directory, `${name}-${slot}${INCREMENTAL_SUFFIX}`),
        );
        const files = await Promise.all(
          paths.map((path) => authenticate(path, macOf).catch(ignore(path))),
        );
        inputs = files
          .filter((file) => file !== null)
          .sort((a, b) => b.usedAtMs - a.usedAtMs);
        isScoped ||= inputs.length > 0;
        // These files are too large for the fallback directory.
        outputPath = join(artifacts.directory, temporaryName());
        return {
          inputs: inputs.map(({ path, indexHash }) => ({ path, indexHash })),
          outputPath,
          maxBytes: MAX_FILE_BYTES,
        };
      },
      async end(outcome) {
        await update(outcome).catch(ignore(outputPath));
        await rm(outputPath, { force: true }).catch(ignore(outputPath));
      },
    };
  };

  /** The cache only saves time, so no error in it fails a compile. */
  function ignore(path: string): (thrown: unknown) => null {
    return (thrown) => {
      if (errnoOf(thrown) !== "ENOENT")
        logger.debug(
          { path, reason: errorText(thrown) },
          "ignoring an incremental cache file",
        );
      return null;
    };
  }
}

/**
 * Reads and verifies only the header. The compiler verifies the rest against the hash in the
 * header.
 */
async function authenticate(
  path: string,
  macOf: (indexHash: Uint8Array) => Buffer,
): Promise<CacheFile> {
  const file = await open(path, READ_NO_FOLLOW);
  try {
    const stats = await file.stat();
    if (!stats.isFile() || stats.size > MAX_FILE_BYTES)
      throw new Error(
        `expected a regular file of at most ${MAX_FILE_BYTES} bytes`,
      );
    const seal = Buffer.alloc(SEAL_BYTES);
    await file.read(seal, 0, SEAL_BYTES, 0);
    const hash = seal.subarray(0, HASH_BYTES);
    if (!timingSafeEqual(seal.subarray(HASH_BYTES), macOf(hash)))
      throw new Error("its HMAC does not match this key, engine and scope");
    return { path, indexHash: hash.toString("hex"), usedAtMs: stats.mtimeMs };
  } finally {
    await file.close();
  }
}

async function writeSeal(path: string, seal: Uint8Array): Promise<void> {
  const file = await open(path, WRITE_NO_FOLLOW);
  try {
    await file.write(seal, 0, SEAL_BYTES, 0);
  } finally {
    await file.close();
  }
}
