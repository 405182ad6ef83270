import { randomBytes } from "node:crypto";
import {
  chmodSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  type Stats,
} from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

import { errnoOf, errorText, escaped } from "../common/errors.js";
import type { Clock, Digest, Logger } from "../common/ports.js";
import { makePrivateDirs } from "../util/private-dirs.js";
import { isLeftover, temporaryName } from "../util/atomic-file.js";
import { EngineError } from "./error.js";

const PRIVATE_MODE = 0o700;
const OTHERS_MODE_BITS = 0o077;
const SET_GROUP_ID = 0o2000;
const GROUP_WRITE = 0o020;
const WORLD_WRITE = 0o002;
const WORLD_MODE_BITS = 0o007;
const FALLBACK_PREFIX = "function-wasm-artifacts-";

/** Where compiled artifacts lie: one directory per engine compatibility hash. */
export interface ArtifactStore {
  /** Where artifacts are written to at the moment, absolute. */
  readonly directory: string;
  /** Every directory that may hold artifacts, the current one first. */
  directories(): readonly string[];
  /** Where an artifact may lie: what was written before the store moved on is still of use. */
  pathsOf(digest: Digest): readonly string[];
  /** The final path of an artifact that was written to `path`; it may not exist. */
  pathBeside(path: string, digest: Digest): string;
  /** A fresh path in the same directory for the compiler to write to. */
  temporaryPath(): string;
  /**
   * A fresh path for when it cannot write there, in a directory that it makes, under the system's
   * temporary one.
   */
  sparePath(): string;
  /** Removes a temporary file, or a spare one with its directory, if it is there. */
  discard(path: string): Promise<void>;
  /**
   * Moves on because the directory cannot be written: to the one of `sparePath`, where something was
   * written already, or else to a new one under the system's temporary one.
   * @throws EngineError load-failed when that cannot be made either
   */
  fallBack(reason: string, sparePath?: string): void;
  /** Removes the directories that it moved on to. */
  close(): void;
}

/**
 * Opens `<cacheDir>/compiled/<hash>`, creating what is missing, and sweeps leftovers.
 *
 * The directory must be ours and closed to others: who can write to it could swap what the
 * compiler wrote before it is authenticated.
 * @throws EngineError load-failed
 */
export function openArtifactStore(
  cacheDir: string,
  compatibilityHash: string,
  trustCacheDir: boolean,
  clock: Clock,
  logger: Logger,
): ArtifactStore {
  const home = openPrivateDir(cacheDir, compatibilityHash, trustCacheDir);
  /** The latest first. */
  const fallbacks: string[] = [];
  const directories = () => [...fallbacks, home];
  let directory = home;
  sweep(home, clock.nowMs(), logger);

  return {
    get directory() {
      return directory;
    },
    directories,
    pathsOf: (digest) =>
      directories().map((place) => join(place, fileNameOf(digest))),
    pathBeside: (path, digest) => join(dirname(path), fileNameOf(digest)),
    temporaryPath: () => join(directory, temporaryName()),
    sparePath: () =>
      join(tmpdir(), FALLBACK_PREFIX + randomName(), temporaryName()),
    async discard(path) {
      const isSpare = !directories().includes(dirname(path));
      await rm(isSpare ? dirname(path) : path, {
        recursive: true,
        force: true,
      });
    },
    fallBack(reason, sparePath) {
      if (sparePath === undefined && fallbacks.length > 0) return;
      const fallback =
        sparePath === undefined ? makeFallback() : dirname(sparePath);
      logger.warn(
        { directory, fallback, reason },
        "cannot write to the cache directory, artifacts go to a temporary one",
      );
      fallbacks.unshift(fallback);
      directory = fallback;
    },
    close() {
      for (const fallback of fallbacks)
        rmSync(fallback, { recursive: true, force: true });
    },
  };
}

function makeFallback(): string {
  try {
    return mkdtempSync(join(tmpdir(), FALLBACK_PREFIX));
  } catch (thrown) {
    throw new EngineError(
      "load-failed",
      `cannot store artifacts: ${errnoOf(thrown)}`,
      { detail: errorText(thrown) },
    );
  }
}

function fileNameOf(digest: Digest): string {
  return digest.replace(":", "-");
}

function randomName(): string {
  return randomBytes(12).toString("hex");
}

/**
 * Why what lies in a cache directory cannot be trusted without a key, whatever the operator says;
 * `null` = it can. Who can write to it could lead `compiled/` to other files of ours.
 */
export function whyUntrusted(cacheDir: string): string | null {
  const stat = attempt(
    () => lstatSync(cacheDir, { throwIfNoEntry: false }),
    cacheDir,
    "cannot be inspected",
  );
  // It is about to be made.
  if (stat === undefined) return null;
  if (!stat.isDirectory()) return "it is not itself a directory";
  if (stat.uid !== 0 && stat.uid !== process.geteuid?.())
    return `it belongs to another user (${String(stat.uid)})`;
  const { mode } = stat;
  if ((mode & WORLD_WRITE) !== 0) return "every user can write to it";
  if ((mode & GROUP_WRITE) !== 0 && !isOfVolume(stat))
    return `its group can write to it (${String(stat.gid)})`;
  return null;
}

/**
 * Whether a directory is open to the group that a kubelet gave the volume and this process
 * (`fsGroup`), which it does before each start of a pod.
 */
function isOfVolume({ mode, gid }: Stats): boolean {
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
    "cannot be made",
  );
  for (const path of [compiled, directory]) requirePrivate(path, trusted);
  return directory;
}

/** Says what src/loader says of its directories, so that the same cause has the same words. */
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
 * A directory that others could write to is closed to them. That is too late when its contents are
 * to be trusted without a key, unless they are the volume's group.
 */
function requirePrivate(path: string, trusted: boolean): void {
  const stat = attempt(() => lstatSync(path), path, "cannot be inspected");
  const refuse = (got: string): never => {
    throw new EngineError(
      "load-failed",
      `the cache directory (--cache-dir) cannot be used: expected \`${path}\` to be a directory of this process's user with mode 0700, got ${got}`,
    );
  };
  if (!stat.isDirectory()) refuse("no directory");
  if (stat.uid !== process.geteuid?.()) refuse(`owner ${String(stat.uid)}`);
  if ((stat.mode & OTHERS_MODE_BITS) === 0) return;
  const isOpenedByKubelet =
    (stat.mode & WORLD_MODE_BITS) === 0 && isOfVolume(stat);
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

/** Best effort: on a disk that cannot be written, leftovers are no reason not to start. */
function sweep(directory: string, nowMs: number, logger: Logger): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    try {
      const stat = lstatSync(path, { throwIfNoEntry: false });
      if (stat !== undefined && isLeftover(name, stat.mtimeMs, nowMs))
        rmSync(path, { force: true });
    } catch (thrown) {
      logger.debug(
        { path, reason: errorText(thrown) },
        "cannot remove a leftover",
      );
    }
  }
}
