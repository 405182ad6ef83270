/**
 * HTTP over TLS 1.3 with a pre-shared key (PSK), which authenticates both sides without certificates.
 *
 * - `GET /v1/code/` returns the index.
 * - `GET /v1/code/<name>` and `GET /v1/blobs/<name>` return one of its files.
 * - `GET /v1/records` returns the small files of the download cache.
 * - `GET /v1/lease` never responds. While it is open, the peer delays its shutdown.
 *
 * The `selection` header limits the index and the records to the modules in use.
 */
import { hkdfSync } from "node:crypto";

import type { Digest } from "../../common/ports.js";
import { digestOfArtifact } from "../../engine/index.js";
import { digestOfBlob } from "../../loader/index.js";
import {
  isJsonObject,
  type JsonValue,
  member,
} from "../../util/formats/json.js";

export const CODE_PATH = "/v1/code/";
export const BLOB_PATH = "/v1/blobs/";
export const RECORDS_PATH = "/v1/records";
export const LEASE_PATH = "/v1/lease";
export const SELECTION_HEADER = "selection";
export const PSK_IDENTITY = "function-wasm";
/** OpenSSL uses an external PSK only with SHA-256 cipher suites. */
export const TLS_OPTIONS = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
} as const;

export const MAX_INDEX_FILES = 4096;
/** An index has two lists, whose entries are at most 250 bytes. */
export const MAX_INDEX_BYTES = 2 * 256 * MAX_INDEX_FILES;
/** The names and contents of the records that a peer offers. An ordinary module has about 2 KB. */
export const MAX_RECORD_BYTES = 16 * 1024 * 1024;
/** JSON and base64 less than double the size of a record. */
export const MAX_RECORDS_RESPONSE_BYTES = 2 * MAX_RECORD_BYTES;

/** How long a client waits for a response. */
export const RESPONSE_TIMEOUT_MS = 5_000;
/** How long it waits for the selection `all`, for which the peer scans its whole cache. */
export const SCAN_TIMEOUT_MS = 20_000;

export type Selection = "in-use" | "all";

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** The files that a replica offers, in the order in which they should be copied. */
export interface PeerIndex<File = IndexEntry> {
  /** Identifies the CPU features and engine settings that `files` were compiled for. */
  readonly compatibilityHash: string;
  /** Compiled code. */
  readonly files: readonly File[];
  /** Downloaded modules and layers. */
  readonly blobs: readonly File[];
  readonly selection: Selection;
  /** Whether the files, or the records in use, exceed the limits of the protocol. */
  readonly isTruncated: boolean;
}

export interface IndexEntry {
  readonly name: string;
  readonly sizeBytes: number;
  /**
   * Time since the file's module was last used. It is a duration, not a timestamp, because node
   * clocks differ.
   */
  readonly ageMs: number;
}

export interface OfferedFile extends IndexEntry {
  readonly digest: Digest;
}

export interface OfferedRecord extends Pick<IndexEntry, "ageMs" | "name"> {
  /** Base64. */
  readonly content: string;
}

/**
 * Derives the PSK. Pods of different package revisions get different PSKs, even with the same
 * artifact key.
 */
export function peerKey(artifactKey: Uint8Array, revision: string): Buffer {
  const info = "function-wasm peer PSK 1";
  return Buffer.from(hkdfSync("sha256", artifactKey, revision, info, 32));
}

/** @throws Error if the index is malformed */
export function parseIndex(text: string): PeerIndex<OfferedFile> {
  const malformed = new Error("its index is malformed");
  const index = parseJson(text);
  if (!isJsonObject(index)) throw malformed;
  const compatibilityHash = member(index, "compatibilityHash");
  if (typeof compatibilityHash !== "string") throw malformed;
  const selection = member(index, "selection");
  if (selection !== "in-use" && selection !== "all") throw malformed;

  function filesIn(
    list: JsonValue,
    digestOf: (name: string) => Digest | null,
  ): OfferedFile[] {
    if (!Array.isArray(list)) throw malformed;
    return (list as readonly JsonValue[])
      .slice(0, MAX_INDEX_FILES)
      .map((file) => {
        const { ageMs, name, sizeBytes } = isJsonObject(file) ? file : {};
        if (typeof name !== "string" || !isCount(sizeBytes) || !isCount(ageMs))
          throw malformed;
        const digest = digestOf(name);
        if (digest === null) throw malformed;
        return { name, digest, sizeBytes, ageMs };
      });
  }

  return {
    compatibilityHash,
    files: filesIn(member(index, "files"), digestOfArtifact),
    blobs: filesIn(member(index, "blobs"), digestOfBlob),
    selection,
    isTruncated: member(index, "isTruncated") === true,
  };
}

/**
 * Parses a peer's records. The download cache validates their names and contents.
 * @throws Error if the response is malformed
 */
export function parseRecords(text: string): OfferedRecord[] {
  const malformed = new Error("its records are malformed");
  const list = parseJson(text);
  if (!Array.isArray(list)) throw malformed;
  return (list as readonly JsonValue[]).map((record) => {
    const { ageMs, content, name } = isJsonObject(record) ? record : {};
    if (typeof name !== "string" || typeof content !== "string")
      throw malformed;
    if (!isCount(ageMs)) throw malformed;
    return { name, ageMs, content };
  });
}

/** Returns null for invalid JSON. */
function parseJson(text: string): JsonValue {
  try {
    return JSON.parse(text) as JsonValue;
  } catch {
    return null;
  }
}

function isCount(value: JsonValue | undefined): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
