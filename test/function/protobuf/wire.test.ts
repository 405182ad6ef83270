import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { FunctionError } from "../../../src/function/error.js";
import {
  bytesField,
  bytesValues,
  decodeText,
  varintField,
  WireReader,
  type WireRange,
  addPiece,
  maxPieces,
  piecesOf,
} from "../../../src/function/protobuf/wire.js";
import { concat } from "../fixtures.js";
import { join, text, varint, type Part } from "../wire-parts.js";

interface Field {
  readonly number: number;
  readonly type: WireType;
  readonly value: bigint | Uint8Array | readonly Field[];
}

const fieldNumber = fc.oneof(
  fc.integer({ min: 1, max: 20 }),
  fc.integer({ min: 1, max: 2 ** 29 - 1 }),
);
const anyU64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });

const { field } = fc.letrec<{ field: Field }>((tie) => ({
  field: fc.oneof(
    { depthSize: "small", withCrossShrink: true },
    fc.record({
      number: fieldNumber,
      type: fc.constant(WireType.Varint),
      value: anyU64,
    }),
    fc.record({
      number: fieldNumber,
      type: fc.constant(WireType.LengthDelimited),
      value: fc.uint8Array({ maxLength: 300 }),
    }),
    fc.record({
      number: fieldNumber,
      type: fc.constant(WireType.Bit64),
      value: fc.uint8Array({ minLength: 8, maxLength: 8 }),
    }),
    fc.record({
      number: fieldNumber,
      type: fc.constant(WireType.Bit32),
      value: fc.uint8Array({ minLength: 4, maxLength: 4 }),
    }),
    fc.record({
      number: fieldNumber,
      type: fc.constant(WireType.StartGroup),
      value: fc.array(tie("field"), { maxLength: 4 }),
    }),
  ),
}));

const message = fc.array(field, { maxLength: 12 });

function write(fields: readonly Field[], writer = new BinaryWriter()) {
  for (const { number, type, value } of fields) {
    writer.tag(number, type);
    if (typeof value === "bigint") {
      writer.uint64(value);
    } else if (!(value instanceof Uint8Array)) {
      write(value, writer).tag(number, WireType.EndGroup);
    } else if (type === WireType.LengthDelimited) {
      writer.bytes(value);
    } else {
      writer.raw(value);
    }
  }
  return writer;
}

interface Seen {
  readonly number: number;
  readonly type: number;
  readonly field: WireRange;
  readonly value: WireRange;
}

function readAll(bytes: Uint8Array, range?: WireRange): Seen[] {
  const seen: Seen[] = [];
  const reader = new WireReader(bytes, range);
  while (reader.next()) {
    seen.push({
      number: reader.fieldNumber,
      type: reader.wireType,
      field: { start: reader.start, end: reader.end },
      value: reader.value(),
    });
  }
  return seen;
}

function slice(bytes: Uint8Array, { start, end }: WireRange): Uint8Array {
  return bytes.slice(start, end);
}

function isWireMalformed(thrown: unknown): boolean {
  return thrown instanceof FunctionError && thrown.code === "wire-malformed";
}

describe("function/protobuf/wire", () => {
  it("reads every field that an encoder wrote, in order", async () => {
    await fc.assert(
      fc.property(message, (fields) => {
        const bytes = write(fields).finish();

        const seen = readAll(bytes);

        expect(seen.map(({ number, type }) => ({ number, type }))).toEqual(
          fields.map(({ number, type }) => ({ number, type })),
        );
        expect(concat(...seen.map((each) => slice(bytes, each.field)))).toEqual(
          new Uint8Array(bytes),
        );
        for (const [i, { type, value }] of fields.entries()) {
          const got = slice(bytes, seen[i]?.value ?? { start: 0, end: 0 });
          if (value instanceof Uint8Array) expect(got).toEqual(value);
          else if (type === WireType.StartGroup) {
            const inner = write(value as readonly Field[]).finish();
            expect(got).toEqual(new Uint8Array(inner));
          }
        }
      }),
    );
  });

  it("reads a byte range like a standalone message", async () => {
    await fc.assert(
      fc.property(
        message,
        fc.uint8Array({ maxLength: 9 }),
        fc.uint8Array({ maxLength: 9 }),
        (fields, before, after) => {
          const bytes = write(fields).finish();
          const around = concat(before, bytes, after);
          const start = before.length;

          const seen = readAll(around, { start, end: start + bytes.length });

          expect(seen.map((each) => slice(around, each.field))).toEqual(
            readAll(bytes).map((each) => slice(bytes, each.field)),
          );
        },
      ),
    );
  });

  it("reads a truncated message as fewer fields, or refuses it", async () => {
    await fc.assert(
      fc.property(message, (fields) => {
        const bytes = write(fields).finish();
        const whole = readAll(bytes);
        const boundaries = new Set([0, ...whole.map((each) => each.field.end)]);
        for (let length = 0; length < bytes.length; length++) {
          const cut = bytes.subarray(0, length);
          if (boundaries.has(length)) {
            expect(readAll(cut).length).toBeLessThan(whole.length);
          } else {
            expect(() => readAll(cut)).toThrow(FunctionError);
          }
        }
      }),
      { numRuns: 50 },
    );
  });

  it("throws only wire-malformed for arbitrary bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        try {
          readAll(bytes);
        } catch (thrown) {
          expect(isWireMalformed(thrown)).toBe(true);
        }
      }),
      { numRuns: 2000 },
    );
  });

  const overlong = [0x8a, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0];

  it.each([
    { name: "an empty message", bytes: [], want: [] },
    { name: "a varint of ten bytes", bytes: [8, ...fill(9), 1], want: [1] },
    { name: "a tag padded to ten bytes", bytes: [...overlong, 0], want: [1] },
    { name: "an empty group", bytes: [0x0b, 0x0c], want: [1] },
    {
      name: "the largest field number",
      bytes: [0xf8, 0xff, 0xff, 0xff, 0x0f, 0],
      want: [2 ** 29 - 1],
    },
    {
      name: "a group as one field, without its content",
      bytes: [0x13, 8, 1, 0x14],
      want: [2],
    },
  ])("reads $name", ({ bytes, want }) => {
    expect(readAll(Uint8Array.from(bytes)).map((each) => each.number)).toEqual(
      want,
    );
  });

  it.each([
    { name: "field number 0", bytes: [0, 0], want: "a field has number 0" },
    { name: "wire type 6", bytes: [0x0e], want: "wire type 6 does not exist" },
    { name: "wire type 7", bytes: [0x0f], want: "wire type 7 does not exist" },
    {
      name: "an end-group tag without a start",
      bytes: [0x0c],
      want: "has no start-group tag",
    },
    {
      name: "an unterminated group",
      bytes: [0x0b],
      want: "a varint is truncated",
    },
    {
      name: "overlapping groups",
      bytes: [0x0b, 0x13, 0x0c, 0x14],
      want: "does not match its start-group tag",
    },
    {
      name: "wire type 6 in a group",
      bytes: [0x0b, 0x0e, 0x0c],
      want: "wire type 6 does not exist",
    },
    {
      name: "a varint of eleven bytes",
      bytes: [8, ...fill(10), 0],
      want: "a varint exceeds 64 bits",
    },
    {
      name: "a varint of 65 bits",
      bytes: [8, ...fill(9), 2],
      want: "a varint exceeds 64 bits",
    },
    {
      name: "a 33-bit tag whose lower 32 bits are the credentials tag",
      bytes: [0xba, 0x80, 0x80, 0x80, 0x10, 0],
      want: "a tag exceeds 32 bits",
    },
    {
      name: "a length past the end of the message",
      bytes: [0x0a, 2, 0],
      want: "a field is truncated",
    },
    {
      name: "a 33-bit length whose lower 32 bits are 1",
      bytes: [0x0a, 0x81, 0x80, 0x80, 0x80, 0x10, 0],
      want: "a field is truncated",
    },
    {
      name: "a length of 2^64-1",
      bytes: [0x0a, ...fill(9), 1, 0],
      want: "a field is truncated",
    },
    {
      name: "a truncated fixed64",
      bytes: [9, 0, 0, 0, 0],
      want: "is truncated",
    },
    { name: "a truncated fixed32", bytes: [0x0d, 0, 0], want: "is truncated" },
  ])("refuses $name", ({ bytes, want }) => {
    expect(() => readAll(Uint8Array.from(bytes))).toThrow(want);
  });

  it("skips a million nested groups", () => {
    const depth = 1_000_000;
    const bytes = new Uint8Array(2 * depth);
    bytes.fill(0x0b, 0, depth).fill(0x0c, depth);

    expect(readAll(bytes)).toHaveLength(1);
    expect(() => readAll(bytes.subarray(0, -1))).toThrow("is truncated");
  });

  it("lists the values of one field", async () => {
    await fc.assert(
      fc.property(message, fc.integer({ min: 1, max: 5 }), (fields, number) => {
        const bytes = write(fields).finish();
        const whole = { start: 0, end: bytes.length };

        const got = [...bytesValues(bytes, whole, number)];

        const wanted = fields.filter(
          (each) =>
            each.number === number && each.type === WireType.LengthDelimited,
        );
        expect(got.map(({ start, end }) => bytes.slice(start, end))).toEqual(
          wanted.map(({ value }) => value),
        );
      }),
    );
  });

  it("lists values only within the range, and refuses a truncated field in it", () => {
    const bytes = Uint8Array.of(0xff, 10, 1, 7, 10, 9);

    const list = (end: number) => [...bytesValues(bytes, { start: 1, end }, 1)];

    expect(list(4)).toEqual([{ start: 3, end: 4 }]);
    expect(() => list(6)).toThrow("a field is truncated");
  });

  it("decodes UTF-8 without dropping a byte order mark or NUL, and refuses invalid UTF-8", () => {
    const text = "\ufeffä€\0\u{1f600}";
    const bytes = concat(Uint8Array.of(0xff), Buffer.from(text));

    expect(decodeText(bytes, { start: 1, end: bytes.length })).toBe(text);
    expect(() => decodeText(bytes, { start: 0, end: 1 })).toThrow(
      "not a protobuf message: a string is not UTF-8",
    );
  });

  it("encodes fields exactly as protobuf-es does", async () => {
    await fc.assert(
      fc.property(
        fieldNumber,
        fc.uint8Array({ maxLength: 20_000 }),
        (number, value) => {
          const want = new BinaryWriter()
            .tag(number, WireType.LengthDelimited)
            .bytes(value)
            .finish();

          expect(bytesField(number, value)).toEqual(Buffer.from(want));
        },
      ),
    );
    await fc.assert(
      fc.property(fieldNumber, fc.maxSafeNat(), (number, value) => {
        const want = new BinaryWriter()
          .tag(number, WireType.Varint)
          .uint64(value)
          .finish();

        expect(varintField(number, value)).toEqual(Buffer.from(want));
      }),
    );
  });
});

function fill(count: number): number[] {
  return new Array<number>(count).fill(0xff);
}

/** Collects the occurrences of field 1 across messages with these fields. */
function pieces(...messages: readonly Part[][]): string[] {
  const { wire } = join(messages.flat());
  let end = 0;
  const ranges = messages.map((fields): WireRange => {
    const start = end;
    end += join(fields).wire.length;
    return { start, end };
  });
  return piecesOf(wire, ranges, 1, "part").map((piece) =>
    Buffer.from(wire.subarray(piece.start, piece.end)).toString(),
  );
}

describe("function/protobuf/wire repeated fields", () => {
  it("collects a field's occurrences across all byte ranges of a split message, in order", () => {
    expect(
      pieces(
        [text(1, "a"), text(2, "x"), text(1, "b")],
        [],
        [varint(1, 5), text(1, "c")],
      ),
    ).toEqual(["a", "b", "c"]);
  });

  it("refuses more than 64 occurrences across all byte ranges of a split message", () => {
    const half = new Array<Part>(maxPieces / 2).fill(text(1, ""));

    expect(pieces(half, half)).toHaveLength(64);
    expect(() => pieces(half, half, [text(1, "")])).toThrow(
      expect.objectContaining({
        code: "wire-malformed",
        message: "the field part occurs more than 64 times in one message",
      }),
    );
  });

  it("applies a custom occurrence limit", () => {
    const found: WireRange[] = [];
    const add = () => addPiece(found, { start: 1, end: 2 }, "part", 2);

    add();
    add();

    expect(add).toThrow("the field part occurs more than 2 times");
    expect(found).toHaveLength(2);
  });
});
