import { spawnSync } from "node:child_process";
import { posix } from "node:path";

import { XpkgError } from "./xpkg-error.mjs";

/**
 * Lists the shared libraries of a local binary, including the dynamic linker.
 *
 * @param {string} file
 * @returns {string[]} absolute paths
 * @throws {XpkgError} when one is missing
 */
export function sharedLibraries(file) {
  const { status, stdout, error } = spawnSync("ldd", [file], {
    encoding: "utf8",
    env: { LC_ALL: "C", PATH: process.env["PATH"] },
  });
  if (error !== undefined || status !== 0) {
    throw new XpkgError(`ldd cannot list the shared libraries of ${file}`);
  }
  return librariesIn(stdout);
}

/**
 * @param {string} text the output of ldd
 * @returns {string[]}
 * @throws {XpkgError}
 */
export function librariesIn(text) {
  return text.split("\n").flatMap((line) => {
    if (/=> not found/.test(line)) {
      throw new XpkgError(
        `a shared library is missing: ${line.trim().replace(/ => .*$/, "")}`,
      );
    }
    // `name => /path (address)` or, for the linker, `/path (address)`. The vDSO has no path.
    const found = /^\s(?:\S+ => )?(?<path>\/\S+) \(0x[0-9a-f]+\)$/.exec(line);
    return found?.groups?.["path"] ?? [];
  });
}

/**
 * Chooses each library's path in an image. The image has no ld.so.cache, so the dynamic linker
 * searches only its default directories. libc's directory is one of them.
 *
 * @param {readonly string[]} libraries absolute paths on this machine
 * @returns {Map<string, string>} the path on this machine for each path in the image
 */
export function placeLibraries(libraries) {
  const libc = libraries.find((file) => posix.basename(file) === "libc.so.6");
  return new Map(
    libraries.map((file) => {
      const name = posix.basename(file);
      // A program names its dynamic linker by its path.
      return libc === undefined || name.startsWith("ld-")
        ? [file, file]
        : [posix.join(posix.dirname(libc), name), file];
    }),
  );
}
