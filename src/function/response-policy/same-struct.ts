import { isDeepStrictEqual } from "node:util";

import { FunctionError } from "../error.js";
import { decodeStruct } from "../protobuf/struct.js";
import type { WireRange } from "../protobuf/wire.js";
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

function decoded({ bytes, pieces }: Part) {
  const size = pieces.reduce((sum, { start, end }) => sum + end - start, 0);
  try {
    return decodeStruct(bytes, pieces, {
      subject: "a desired resource",
      maxDepth,
      maxValues: size / minValueBytes,
    });
  } catch (thrown) {
    if (thrown instanceof FunctionError) return null;
    throw thrown;
  }
}
