import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "../../admission/index.js";
import { FunctionError } from "../error.js";
import { decodeStruct } from "./struct.js";
import type { Chunks, WireRange } from "./wire.js";
import type { QuickCompare } from "./quick-compare.js";

/** An encoded message: one or more byte ranges that decoders merge. */
export interface Part {
  readonly bytes: Uint8Array;
  readonly pieces: readonly WireRange[];
}

/** The engine has already validated the response with a decoder that has this depth limit. */
const maxDepth = 100;

/**
 * Real encoders use at least this many bytes per value. Denser data only serves to waste the host's
 * CPU.
 */
const minValueBytes = 4;

/**
 * Whether two `google.protobuf.Struct`s decode to the same value, regardless of entry order, field
 * order, duplicate keys or split messages. Returns false if either cannot be decoded.
 */
export function sameStruct(a: Part, b: Part, quick: QuickCompare): boolean {
  const [one, ...more] = a.pieces;
  const [other, ...others] = b.pieces;
  if (one && other && more.length === 0 && others.length === 0) {
    const verdict = quick.struct(a.bytes, one, b.bytes, other);
    if (verdict !== "unclear") return verdict === "same";
  }
  const [left, right] = [tryDecode(a), tryDecode(b)];
  return left !== null && isDeepStrictEqual(left, right);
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

function tryDecode(struct: Part): JsonObject | null {
  try {
    return decodePart(struct, "a desired resource");
  } catch (thrown) {
    if (thrown instanceof FunctionError) return null;
    throw thrown;
  }
}
