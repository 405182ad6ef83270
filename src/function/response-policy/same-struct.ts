import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "../../admission/index.js";
import { FunctionError } from "../error.js";
import { decodeStruct } from "../protobuf/struct.js";
import type { Chunks, WireRange } from "../protobuf/wire.js";
import type { QuickCompare } from "./quick-compare.js";

/** A message in some bytes, in one piece or in several that merge. */
export interface Part {
  readonly bytes: Uint8Array;
  readonly pieces: readonly WireRange[];
}

/** The module's response was decoded before, by a decoder that takes no more. */
const maxDepth = 100;

/** What is smaller is written by nobody but to keep us busy. */
const minValueBytes = 4;

/**
 * Whether two `google.protobuf.Struct` mean the same to a decoder, however each is written: entries
 * in any order, a value before its key, a key twice, a message in pieces. What cannot be decoded is
 * not the same.
 */
export function sameStruct(a: Part, b: Part, quick: QuickCompare): boolean {
  const [one, ...more] = a.pieces;
  const [other, ...others] = b.pieces;
  if (one && other && more.length === 0 && others.length === 0) {
    const verdict = quick.struct(a.bytes, one, b.bytes, other);
    if (verdict !== "unclear") return verdict === "same";
  }
  const [left, right] = [decoded(a), decoded(b)];
  return left !== null && isDeepStrictEqual(left, right);
}

/** The bytes of a message: its pieces merge when they follow one another. */
export function chunksOf({ bytes, pieces }: Part): Chunks {
  return pieces.map(({ start, end }) => bytes.subarray(start, end));
}

/** The size of a message on the wire. */
export function sizeOf({ pieces }: Part): number {
  return pieces.reduce((sum, { start, end }) => sum + end - start, 0);
}

/**
 * Decodes a `google.protobuf.Struct`, in time and memory proportional to its size.
 * @param subject what an error calls it
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function decodePart(struct: Part, subject: string): JsonObject {
  const maxValues = Math.floor(sizeOf(struct) / minValueBytes);
  return decodeStruct(struct.bytes, struct.pieces, {
    subject,
    maxDepth,
    maxValues,
  });
}

function decoded(struct: Part): JsonObject | null {
  try {
    return decodePart(struct, "a desired resource");
  } catch (thrown) {
    if (thrown instanceof FunctionError) return null;
    throw thrown;
  }
}
