import { chmodSync, lstatSync, type Stats } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

import { errnoOf, errorText, escaped } from "../../common/errors.js";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { makePrivateDirs, ownerRemedy } from "../../util/private-dirs.js";
import { removeLeftovers, temporaryName } from "../../util/atomic-file.js";
import { fileNameOf } from "../../util/cache-names.js";
import {
  createFallbackDirectory,
  type FallbackDirectory,
} from "../../util/fallback-directory.js";
import { EngineError } from "../error.js";

const PRIVATE_MODE = 0o700;
const OTHERS_MODE_BITS = 0o077;
const SET_GROUP_ID = 0o2000;
const GROUP_WRITE = 0o020;
const WORLD_WRITE = 0o002;
const WORLD_MODE_BITS = 0o007;
const MAX_FALLBACK_BYTES = 128 * 1024 * 1024;
const SPARE_NAME = "spare";

/** The directories that hold compiled artifacts, one per engine compatibility hash. */
export interface ArtifactStore {
  /** The absolute path of the cache directory, even while it is not writable. */
  readonly directory: string;
  /** Every directory that may hold artifacts. The fallback comes first, because its files are newer. */
  directories(): readonly string[];
  /** The paths at which a module's artifact may be stored. */
  pathsOf(digest: Digest): readonly string[];
  /**
   * The final path of an artifact that was written to a temporary or spare `path`.
   * @throws EngineError load-failed if the fallback directory cannot be created
   */
  finalPath(path: string, digest: Digest): string;
  /** Reports a sealed artifact, so that the fallback directory stays within its size limit. */
  added(filePath: string): Promise<void>;
  /** A unique path for the compiler's output. It is in the fallback after a recent failed write. */
  temporaryPath(): string;
  /**
   * A unique path for the compiler to use if the temporary path is not writable. The compiler
   * creates its parent directory, under the system's temporary directory.
   */
  sparePath(): string;
  /** Removes a temporary file, or a spare file and its directory. A missing file is ignored. */
  discard(path: string): Promise<void>;
  /**
   * Uses the fallback directory for a minute, because a write to the cache has failed.
   * @throws EngineError load-failed if the fallback directory cannot be created
   */
  fallBack(reason: string): void;
  /** Moves this process's fallback files to the cache if possible, and otherwise removes them. */
  close(): Promise<void>;
}

/**
 * Opens or creates `<cacheDir>/compiled/<hash>` and removes stale temporary files.
 *
 * The directory must be private to this user. Anyone with write access could replace the compiler's
 * output before it is sealed with an HMAC.
 * @throws EngineError load-failed
 */
export function openArtifactStore(
  cacheDir: string,
  compatibilityHash: string,
  trustCacheDir: boolean,
  clock: Clock,
  logger: Logger,
): ArtifactStore {
  const directory = openPrivateDir(cacheDir, compatibilityHash, trustCacheDir);
  const fallback = createFallbackDirectory(
    {
      directory,
      kind: "artifacts",
      maxBytes: MAX_FALLBACK_BYTES,
      // The flag skips HMAC checks, and vouches only for the cache directory.
      isExclusive: trustCacheDir,
      onFirstUse: (path, reason) =>
        logger.warn(
          { directory, fallback: path, reason },
          "cannot write to the cache directory, artifacts go to a temporary one",
        ),
    },
    clock,
  );
  const directories = () => fallback.directories().toReversed();
  removeLeftovers(directory, clock.nowMs(), logger);

  return {
    directory,
    directories,
    pathsOf: (digest) =>
      directories().map((dir) => join(dir, fileNameOf(digest))),
    finalPath: (path, digest) =>
      join(
        dirname(path) === directory ? directory : openFallback(fallback),
        fileNameOf(digest),
      ),
    added: (filePath) => fallback.added(filePath),
    temporaryPath() {
      const [current = directory] =
        fallback.failure() === null ? [] : directories();
      return join(current, temporaryName());
    },
    sparePath: () => join(fallback.scratchPath(), SPARE_NAME),
    async discard(path) {
      const isSpare = basename(path).startsWith(SPARE_NAME);
      await rm(isSpare ? dirname(path) : path, {
        recursive: true,
        force: true,
      });
    },
    fallBack(reason) {
      fallback.recordFailure(reason);
      openFallback(fallback);
    },
    close: () => fallback.close(),
  };
}

function openFallback(fallback: FallbackDirectory): string {
  try {
    return fallback.open();
  } catch (thrown) {
    throw new EngineError(
      "load-failed",
      `cannot store artifacts: ${errnoOf(thrown)}`,
      { detail: errorText(thrown) },
    );
  }
}

/**
 * Returns the reason why a cache directory cannot be trusted without an artifact key, even with
 * `--trust-cache-dir`, or `null` if it can. A user with write access could point `compiled/` at
 * other files that this user owns.
 */
export function whyUntrusted(cacheDir: string): string | null {
  const stat = attempt(
    () => lstatSync(cacheDir, { throwIfNoEntry: false }),
    cacheDir,
    "cannot be inspected",
  );
  // The directory will be created next.
  if (stat === undefined) return null;
  if (!stat.isDirectory()) return "it is not itself a directory";
  if (stat.uid !== 0 && stat.uid !== process.geteuid?.())
    return `it belongs to another user (${String(stat.uid)})`;
  const { mode } = stat;
  if ((mode & WORLD_WRITE) !== 0) return "every user can write to it";
  if ((mode & GROUP_WRITE) !== 0 && !hasFsGroup(stat))
    return `its group can write to it (${String(stat.gid)})`;
  return null;
}

/**
 * Whether the directory's group is the pod's `fsGroup`. The kubelet grants that group access to the
 * volume before every pod start.
 */
function hasFsGroup({ mode, gid }: Stats): boolean {
  const groups = [process.getegid?.(), ...(process.getgroups?.() ?? [])];
  return (mode & SET_GROUP_ID) !== 0 && groups.includes(gid);
}

function openPrivateDir(
  cacheDir: string,
  compatibilityHash: string,
  trusted: boolean,
): string {
  const compiled = resolve(cacheDir, "compiled");
  const directory = join(compiled, compatibilityHash);
  attempt(
    () => {
      makePrivateDirs(directory);
    },
    directory,
    "cannot be created",
  );
  for (const path of [compiled, directory]) requirePrivate(path, trusted);
  return directory;
}

/** Uses the same error wording as src/loader, so that one cause produces one message. */
function attempt<T>(call: () => T, path: string, failure: string): T {
  try {
    return call();
  } catch (cause) {
    throw new EngineError(
      "load-failed",
      `cannot open the cache directory (--cache-dir): \`${escaped(path, 400)}\` ${failure} (${errorText(cause)})`,
      { cause },
    );
  }
}

/**
 * Removes group and world access from a directory. If the contents are to be trusted without an
 * artifact key, a directory with such access is refused instead, unless only the pod's `fsGroup`
 * had access.
 */
function requirePrivate(path: string, trusted: boolean): void {
  const stat = attempt(() => lstatSync(path), path, "cannot be inspected");
  const refuse = (got: string): never => {
    throw new EngineError(
      "load-failed",
      `the cache directory (--cache-dir) cannot be used: expected \`${path}\` to be a directory of this process's user with mode 0700, got ${got}`,
    );
  };
  if (!stat.isDirectory()) refuse("another file type");
  if (stat.uid !== process.geteuid?.())
    refuse(`owner ${stat.uid}: ${ownerRemedy(stat.uid)}`);
  if ((stat.mode & OTHERS_MODE_BITS) === 0) return;
  const isOpenedByKubelet =
    (stat.mode & WORLD_MODE_BITS) === 0 && hasFsGroup(stat);
  if (trusted && !isOpenedByKubelet)
    refuse(
      `mode 0${(stat.mode & 0o777).toString(8)}, which --trust-cache-dir forbids`,
    );
  attempt(
    () => {
      chmodSync(path, PRIVATE_MODE);
    },
    path,
    "is accessible to other users and its mode cannot be changed",
  );
}
