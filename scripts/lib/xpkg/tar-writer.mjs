import { Buffer } from "node:buffer";
import { posix } from "node:path";

import { Header } from "tar";

import { XpkgError } from "./xpkg-error.mjs";

/**
 * @typedef {{ path: string, mode: number, bytes: Uint8Array | null }} TarEntry
 *   `path` is relative, with `/` and without one at its end; `bytes` is null for a directory
 */

const BLOCK = 512;
const LARGEST = 0o77777777777;

/**
 * Creates a reproducible ustar archive. The entries keep their order, belong to root, and have the
 * timestamp 0.
 *
 * @param {readonly TarEntry[]} entries
 * @returns {Buffer}
 * @throws {XpkgError} when a path or file is too long for ustar
 */
export function tarOf(entries) {
  const blocks = entries.flatMap((entry) => {
    const bytes = entry.bytes ?? Buffer.alloc(0);
    const padding = Buffer.alloc((BLOCK - (bytes.length % BLOCK)) % BLOCK);
    return [headerOf(entry, bytes.length), bytes, padding];
  });
  return Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK)]);
}

/**
 * @param {TarEntry} entry
 * @param {number} size in bytes
 * @returns {Buffer}
 */
function headerOf({ path, mode, bytes }, size) {
  const isDirectory = bytes === null;
  const header = new Header({
    path: isDirectory ? `${path}/` : path,
    mode,
    uid: 0,
    gid: 0,
    size,
    mtime: new Date(0),
    type: isDirectory ? "Directory" : "File",
  });
  const block = Buffer.alloc(BLOCK);
  // The return value cannot detect a path that is too long, because it is also true for non-ASCII
  // names.
  header.encode(block);
  const written = new Header(block);
  if (posix.relative(written.path ?? "", path) !== "") {
    throw new XpkgError(`the path ${path} is too long for a tar archive`);
  }
  if (size > LARGEST) {
    throw new XpkgError(`${path} is too large for a tar archive`);
  }
  return block;
}
