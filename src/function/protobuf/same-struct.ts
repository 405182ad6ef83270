import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "../../admission/index.js";
import { FunctionError } from "../error.js";
import { decodeStruct, type StructRules } from "./struct.js";
import { findValue } from "./struct-path.js";
import { contentOf } from "./value-content.js";
import type { Chunks, WireRange } from "./wire.js";
import type { QuickCompare, QuickResult } from "./quick-compare.js";

/** An encoded message: one or more byte ranges that decoders merge. */
export interface Part {
  readonly bytes: Uint8Array;
  readonly pieces: readonly WireRange[];
}

export const EMPTY_PART: Part = { bytes: new Uint8Array(), pieces: [] };

/** The engine has already validated the response with a decoder that has this depth limit. */
export const maxDepth = 100;

/**
 * Real encoders use at least this many bytes per value. Denser data only serves to waste the host's
 * CPU.
 */
const minValueBytes = 4;

/** Lets a small Struct's encoding repeat its keys, and still be compared by value. */
const spareBytes = 4_096;

const EMPTY: WireRange = { start: 0, end: 0 };

/**
 * Whether two `google.protobuf.Struct`s decode to the same value, regardless of entry order, field
 * order, duplicate keys or split messages. Returns false if either cannot be decoded.
 * @param b a module's version of `a`
 * @param ignoredKey a top-level key, in ASCII, that is not compared
 */
export function sameStruct(
  a: Part,
  b: Part,
  quick: QuickCompare,
  ignoredKey?: string,
): boolean {
  const result = compareEncoded(a, b, quick, ignoredKey);
  if (result !== "unclear") return result === "same";
  const left = tryDecode(a, sizeOf(a), ignoredKey);
  if (left === null) return false;
  // An equal version has no more values, so the module cannot choose how long decoding takes.
  const maxBytes = Math.min(sizeOf(b), sizeOf(a) + spareBytes);
  return isDeepStrictEqual(left, tryDecode(b, maxBytes, ignoredKey));
}

/** Like {@link sameStruct}, but returns `unclear` instead of decoding. */
export function compareEncoded(
  a: Part,
  b: Part,
  quick: QuickCompare,
  ignoredKey?: string,
): QuickResult {
  if (a.pieces.length > 1 || b.pieces.length > 1) return "unclear";
  const [one, other] = [a.pieces[0] ?? EMPTY, b.pieces[0] ?? EMPTY];
  return quick.struct(a.bytes, one, b.bytes, other, ignoredKey);
}

/**
 * Locates the Struct at a key of another one, which is empty if the key is absent. Returns null if the value
 * is not an object.
 * @throws FunctionError wire-malformed
 */
export function structAt({ bytes, pieces }: Part, key: string): Part | null {
  const found = findValue(bytes, pieces, [key]);
  if (found.kind === "missing") return { bytes, pieces: [] };
  const content = contentOf(bytes, found.pieces);
  return content.kind === "struct" ? { bytes, pieces: content.pieces } : null;
}

/** Returns a message's byte ranges as buffers. Concatenating them yields the merged message. */
export function chunksOf({ bytes, pieces }: Part): Chunks {
  return pieces.map(({ start, end }) => bytes.subarray(start, end));
}

/** The size of a message on the wire. */
export function sizeOf({ pieces }: Part): number {
  return pieces.reduce((sum, { start, end }) => sum + end - start, 0);
}

/**
 * Decodes a `google.protobuf.Struct`, in time and memory proportional to its size.
 * @param subject names the Struct in error messages
 * @param rules may select some entries, and set another limit on their values
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function decodePart(
  struct: Part,
  subject: string,
  rules: Partial<Pick<StructRules, "maxValues" | "select">> = {},
): JsonObject {
  const maxValues = Math.floor(sizeOf(struct) / minValueBytes);
  return decodeStruct(struct.bytes, struct.pieces, {
    subject,
    maxDepth,
    maxValues,
    ...rules,
  });
}

/** Returns null for a Struct that is malformed, or has more values than fit into `maxBytes`. */
function tryDecode(
  { bytes, pieces }: Part,
  maxBytes: number,
  ignoredKey: string | undefined,
): JsonObject | null {
  try {
    return decodeStruct(bytes, pieces, {
      subject: "a desired resource",
      maxDepth,
      maxValues: Math.floor(maxBytes / minValueBytes),
      select: (key) => (key === ignoredKey ? "none" : "all"),
    });
  } catch (thrown) {
    if (thrown instanceof FunctionError) return null;
    throw thrown;
  }
}
