import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  encodeVarint,
  readVarint,
  VARINT_OVERFLOW,
  VARINT_TRUNCATED,
} from "../../../src/util/formats/varint.js";

function read(bytes: number[], end = bytes.length) {
  const cursor = { bytes: Uint8Array.from(bytes), at: 0 };
  return { value: readVarint(cursor, end), at: cursor.at };
}

describe("util/formats/varint", () => {
  it("encodes the example of the protobuf specification", () => {
    expect(encodeVarint(150)).toEqual([0x96, 0x01]);
  });

  it("round-trips safe integers and stops after the last byte", async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), (value) => {
        const bytes = encodeVarint(value);

        expect(read([...bytes, 0xff])).toEqual({ value, at: bytes.length });
      }),
    );
  });

  it("never reads past the end of the range or the buffer", async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), (value) => {
        const bytes = encodeVarint(value);
        const want = { value: VARINT_TRUNCATED, at: bytes.length - 1 };

        expect(read(bytes, bytes.length - 1)).toEqual(want);
        expect(read(bytes.slice(0, -1), bytes.length)).toEqual(want);
      }),
    );
  });

  it.each([
    { name: "accepts a 64-bit value", last: [1], want: 2 ** 63 },
    {
      name: "reports an overflow for a 65-bit value",
      last: [2],
      want: VARINT_OVERFLOW,
    },
    {
      name: "reports an overflow for an 11-byte varint",
      last: [0x80, 0],
      want: VARINT_OVERFLOW,
    },
  ])("$name", ({ last, want }) => {
    expect(read([...Array<number>(9).fill(0x80), ...last]).value).toBe(want);
  });
});
