import { createHash } from "node:crypto";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import path from "node:path";

/** A manual cargo build writes this directory among the sources. */
const CARGO_OUTPUT = new Set(["target"]);

/**
 * Hashes the files below `dir`, except build output. The result is sorted by path.
 *
 * @param {string} dir
 * @returns {Record<string, string>} path relative to `dir`, with `/` -> sha256 in hex
 */
export function hashFiles(dir) {
  /** @type {Record<string, string>} */
  const hashes = {};
  for (const file of filesBelow(dir, "", CARGO_OUTPUT).sort()) {
    hashes[file] = sha256(readFileSync(path.join(dir, file)));
  }
  return hashes;
}

/**
 * @param {string | Uint8Array} bytes
 * @returns {string} sha256 in hex
 */
export function sha256(bytes) {
  return createHash("sha256").update(bytes).digest("hex");
}

/**
 * Reads a text file, or returns null if it does not exist.
 *
 * @param {string} file
 * @returns {string | null}
 */
export function readText(file) {
  return existsSync(file) ? readFileSync(file, "utf8") : null;
}

/**
 * Lists the files below a directory of `root`, unsorted.
 *
 * @param {string} root
 * @param {string} below relative to `root`
 * @param {ReadonlySet<string>} skipped the names of directories to skip
 * @returns {string[]} relative to `root`, with `/`
 */
export function filesBelow(root, below, skipped) {
  return readdirSync(path.join(root, below), { withFileTypes: true }).flatMap(
    (entry) => {
      const name = path.posix.join(below, entry.name);
      if (entry.isDirectory()) {
        return skipped.has(entry.name) ? [] : filesBelow(root, name, skipped);
      }
      return entry.isFile() ? [name] : [];
    },
  );
}
