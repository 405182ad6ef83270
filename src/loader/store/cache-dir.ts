import { chmodSync, lstatSync, statSync } from "node:fs";
import path from "node:path";
import { errnoOf, escaped } from "../../common/errors.js";
import { makePrivateDirs, ownerRemedy } from "../../util/private-dirs.js";
import { type LoaderError, refuse } from "../error.js";

const PRIVATE_MODE = 0o700;
const OTHERS_MODE_BITS = 0o077;
const OTHERS_WRITE_BITS = 0o022;

/**
 * Returns the absolute path of `<cacheDir>/<name>`, creating it and its parents if necessary.
 *
 * The directory must be owned by this user and private, because anyone who can write to it could
 * forge tag resolutions and access records. It need not be writable: a warm cache on a read-only
 * volume is still useful.
 * @throws LoaderError cache-unwritable
 */
export function openCacheDir(cacheDir: string, name: string): string {
  const directory = path.resolve(cacheDir, name);
  attempt(() => makePrivateDirs(directory), directory, "cannot be created");
  checkOwner(path.resolve(cacheDir));
  const stats = attempt(
    () => lstatSync(directory),
    directory,
    "cannot be inspected",
  );
  if (!stats.isDirectory()) throw cannotOpen(directory, "is not a directory");
  if (stats.uid !== process.geteuid?.())
    throw cannotOpen(
      directory,
      `belongs to another user (${stats.uid}): ${ownerRemedy(stats.uid)}`,
    );
  if ((stats.mode & OTHERS_MODE_BITS) !== 0) makePrivate(directory, stats.mode);
  return directory;
}

/**
 * Requires `cacheDir` to be owned by this user or root, because its owner could replace its
 * subdirectories.
 */
function checkOwner(cacheDir: string): void {
  const { uid } = attempt(
    () => statSync(cacheDir),
    cacheDir,
    "cannot be inspected",
  );
  if (uid !== 0 && uid !== process.geteuid?.())
    throw cannotOpen(
      cacheDir,
      `belongs to another user (${uid}): set --cache-dir to a new subdirectory of it, or run as user ${uid}`,
    );
}

function makePrivate(directory: string, mode: number): void {
  try {
    chmodSync(directory, PRIVATE_MODE);
  } catch (cause) {
    const errno = errnoOf(cause);
    // The mode cannot be changed on a read-only mount. Accept the directory if other users could
    // not write to it through another mount.
    if (errno === "EROFS" && (mode & OTHERS_WRITE_BITS) === 0) return;
    const reason = `is accessible to other users and its mode cannot be changed (${errno})`;
    throw cannotOpen(directory, reason, cause);
  }
}

function attempt<T>(call: () => T, directory: string, failure: string): T {
  try {
    return call();
  } catch (cause) {
    throw cannotOpen(directory, `${failure} (${errnoOf(cause)})`, cause);
  }
}

function cannotOpen(
  directory: string,
  reason: string,
  cause?: unknown,
): LoaderError {
  return refuse(
    "cache-unwritable",
    `cannot open the cache directory (--cache-dir): \`${escaped(directory, 400)}\` ${reason}`,
    cause,
  );
}
