/**
 * HTTP over TLS 1.3 with a pre-shared key (PSK), which authenticates both sides without certificates.
 * `GET /v1/code/` returns the index, and `GET /v1/code/<name>` one file.
 */
import { hkdfSync } from "node:crypto";

import { quoted } from "../../common/errors.js";
import type { Digest } from "../../common/ports.js";
import { digestOfArtifact } from "../../engine/index.js";
import {
  isJsonObject,
  type JsonValue,
  member,
} from "../../util/formats/json.js";

export const CODE_PATH = "/v1/code/";
export const PSK_IDENTITY = "function-wasm";
/** OpenSSL uses an external PSK only with SHA-256 cipher suites. */
export const TLS_OPTIONS = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
} as const;

export const MAX_INDEX_FILES = 4096;
/** An index entry is at most 250 bytes. */
export const MAX_INDEX_BYTES = 256 * MAX_INDEX_FILES;

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** The files that a replica offers. */
export interface PeerIndex {
  readonly compatibilityHash: string;
  /** In the order in which they should be copied. */
  readonly files: readonly IndexEntry[];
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

/**
 * Derives the PSK. Pods of different package revisions get different PSKs, even with the same
 * artifact key.
 */
export function peerKey(artifactKey: Uint8Array, revision: string): Buffer {
  const info = "function-wasm peer PSK 1";
  return Buffer.from(hkdfSync("sha256", artifactKey, revision, info, 32));
}

/**
 * Parses a peer's index.
 * @throws Error if the index is malformed, or the peer's code is for other CPU features or engine
 * settings
 */
export function parseIndex(
  text: string,
  compatibilityHash: string,
): readonly OfferedFile[] {
  const malformed = new Error("its index is malformed");
  let index: JsonValue;
  try {
    index = JSON.parse(text) as JsonValue;
  } catch {
    throw malformed;
  }
  if (!isJsonObject(index)) throw malformed;
  const [hash, files] = [
    member(index, "compatibilityHash"),
    member(index, "files"),
  ];
  if (typeof hash !== "string" || !Array.isArray(files)) throw malformed;
  if (hash !== compatibilityHash)
    throw new Error(
      `its code is for other CPU features or engine settings: expected ${compatibilityHash}, got ${quoted(hash)}`,
    );
  return (files as readonly JsonValue[])
    .slice(0, MAX_INDEX_FILES)
    .map((file) => {
      const { ageMs, name, sizeBytes } = isJsonObject(file) ? file : {};
      if (typeof name !== "string" || !isCount(sizeBytes) || !isCount(ageMs))
        throw malformed;
      const digest = digestOfArtifact(name);
      if (digest === null) throw malformed;
      return { name, digest, sizeBytes, ageMs };
    });
}

function isCount(value: JsonValue | undefined): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
