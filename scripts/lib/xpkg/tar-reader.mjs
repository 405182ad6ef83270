import { Header } from "tar";

import { XpkgError } from "./xpkg-error.mjs";

/**
 * @typedef {{ path: string, kind: "file" | "directory" | "other", mode: number, bytes: Buffer }} ReadEntry
 *   `path` is without `./` at its start and `/` at its end; `bytes` is a view of the archive
 */

const BLOCK = 512;
const NEWLINE = 10;
const MAX_ENTRIES = 1_000_000;
const MAX_NAME_BYTES = 1024 * 1024;
/** The pax keys whose values are text. Others, such as file capabilities, may be binary. */
const TEXT_KEY = /^(?:path|linkpath|uname|gname)$/;
/** These pax keys change an entry's name or content. This reader does not implement them. */
const UNSUPPORTED_KEY = /^(?:size$|GNU\.sparse(?=\.))/;

/**
 * Reads a whole tar archive in ustar format, with pax and GNU long names.
 *
 * @param {Buffer} archive
 * @returns {ReadEntry[]}
 * @throws {XpkgError} if it is truncated or corrupt, or if other readers would interpret it differently
 */
export function readTar(archive) {
  /** @type {ReadEntry[]} */
  const entries = [];
  /** @type {string | null} */
  let paxName = null;
  /** @type {string | null} */
  let gnuName = null;
  let offset = 0;
  for (;;) {
    const header = headerAt(archive, offset);
    if (header === null) return entries;
    const { path = "", mode = 0, size: sizeBytes = 0, type } = header;
    const start = offset + BLOCK;
    if (start + sizeBytes > archive.length) {
      throw new XpkgError("the tar archive is truncated");
    }
    const bytes = archive.subarray(start, start + sizeBytes);
    offset = start + Math.ceil(sizeBytes / BLOCK) * BLOCK;

    if (type === "ExtendedHeader") {
      paxName = paxPath(bytes);
      continue;
    }
    if (type === "NextFileHasLongPath") {
      gnuName = text(bytes);
      continue;
    }
    if (type === "GlobalExtendedHeader") {
      checkGlobalHeader(bytes);
      continue;
    }
    if (paxName !== null && gnuName !== null) {
      throw new XpkgError("the tar archive has an entry with two long names");
    }
    entries.push({
      path: normal(paxName ?? gnuName ?? path),
      kind: kindOf(type),
      mode,
      bytes,
    });
    paxName = null;
    gnuName = null;
    if (entries.length > MAX_ENTRIES) {
      throw new XpkgError("the tar archive has too many entries");
    }
  }
}

/**
 * @param {Buffer} archive
 * @param {number} offset
 * @returns {Header | null} null at the end of the archive
 */
function headerAt(archive, offset) {
  if (offset + BLOCK > archive.length) {
    throw new XpkgError("the tar archive is truncated");
  }
  const header = new Header(archive, offset);
  if (header.nullBlock) return null;
  if (!header.cksumValid) {
    throw new XpkgError(
      "the tar archive is damaged: a header's checksum is wrong",
    );
  }
  if (header.size === undefined) {
    throw new XpkgError(
      "the tar archive is damaged: a header's size is invalid",
    );
  }
  return header;
}

/**
 * @param {Buffer} records as in `25 path=some/where/else\n`
 * @returns {string | null} the last `path` record, as in GNU tar, or null if there is none
 */
function paxPath(records) {
  const path = paxRecords(records).get("path");
  if (path === "") {
    // An empty path is ambiguous: some readers then use the header's path, and GNU tar does not.
    throw new XpkgError("the tar archive has a pax header with an empty path");
  }
  return path ?? null;
}

/**
 * Checks a global pax header, which other readers apply to every later entry.
 *
 * @param {Buffer} records
 */
function checkGlobalHeader(records) {
  if (paxRecords(records).has("path")) {
    throw new XpkgError(
      "the tar archive has a global pax header with path, which is not supported: create the archive without it",
    );
  }
}

/**
 * @param {Buffer} records
 * @returns {Map<string, string>}
 */
function paxRecords(records) {
  if (records.length > MAX_NAME_BYTES) {
    throw new XpkgError("the tar archive is damaged: a pax header is too long");
  }
  /** @type {Map<string, string>} */
  const found = new Map();
  for (let offset = 0; offset < records.length;) {
    const space = records.indexOf(" ", offset);
    const digits = records.toString("latin1", offset, Math.max(space, offset));
    const end = offset + Number(digits);
    const equals = records.indexOf("=", space);
    if (
      !/^[1-9]\d{0,6}$/.test(digits) ||
      equals === -1 ||
      equals >= end ||
      records[end - 1] !== NEWLINE
    ) {
      throw new XpkgError(
        "the tar archive is damaged: a pax header is malformed",
      );
    }
    const key = records.toString("utf8", space + 1, equals);
    const textEnd = TEXT_KEY.test(key) ? end : equals;
    if (records.subarray(space, textEnd).includes(0)) {
      throw new XpkgError(
        "the tar archive is damaged: a pax header is malformed",
      );
    }
    const [unread] = UNSUPPORTED_KEY.exec(key) ?? [];
    if (unread !== undefined) {
      throw new XpkgError(
        `the tar archive has a pax header with ${unread}, which is not supported: create the archive without it`,
      );
    }
    found.set(key, records.toString("utf8", equals + 1, end - 1));
    offset = end;
  }
  return found;
}

/**
 * @param {Header["type"]} type
 * @returns {ReadEntry["kind"]}
 */
function kindOf(type) {
  if (type === "File" || type === "OldFile") return "file";
  return type === "Directory" ? "directory" : "other";
}

/**
 * @param {string} path
 * @returns {string}
 */
function normal(path) {
  return path.replace(/^(?:\.\/)+/, "").replace(/\/+$/, "");
}

/**
 * @param {Buffer} bytes
 * @returns {string} up to the first NUL
 */
function text(bytes) {
  const end = bytes.indexOf(0);
  return bytes.toString("utf8", 0, end === -1 ? bytes.length : end);
}
