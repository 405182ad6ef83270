import { describe, expect, it, vi } from "vitest";

import { decodeValue } from "../../../src/function/protobuf/struct.js";
import { findValue } from "../../../src/function/protobuf/struct-path.js";
import type { WireRange } from "../../../src/function/protobuf/wire.js";
import { concat } from "../fixtures.js";
import {
  group,
  join,
  message,
  part,
  text,
  varint,
  type Part,
} from "../wire-parts.js";

const entry = (key: string, ...value: readonly Part[]) =>
  message(1, [text(1, key), message(2, value)]);
const struct = (...entries: readonly Part[]) => message(5, entries);
const list = (...items: readonly Part[]) =>
  message(
    6,
    items.map((item) => message(1, [item])),
  );
const str = (word: string) => text(3, word);

/** Returns the value at `path` of a split Struct as JSON, or the index of the missing segment. */
function find(structs: readonly Part[][], path: readonly (string | number)[]) {
  const pieces = structs.map((parts) =>
    concat(...parts.map(({ wire }) => wire)),
  );
  const bytes = concat(...pieces);
  let end = 0;
  const ranges = pieces.map(({ length }): WireRange => {
    end += length;
    return { start: end - length, end };
  });
  const lookup = findValue(bytes, ranges, path);
  if (lookup.kind === "missing") return { missingAt: lookup.at };
  const rules = { subject: "it", maxDepth: 8, maxValues: 100 };
  return JSON.stringify(decodeValue(bytes, lookup.pieces, rules));
}

describe("function/protobuf/struct-path", () => {
  it.each([
    {
      name: "a field in the last occurrence of a split object",
      structs: [[entry("a", str("x"))], [entry("b", str("y"))]],
      path: ["b"],
      want: '"y"',
    },
    {
      name: "the last of two entries with the same key",
      structs: [[entry("a", str("x")), entry("a", str("y"))], []],
      path: ["a"],
      want: '"y"',
    },
    {
      name: "no field in an entry that a later entry replaces",
      structs: [
        [
          entry("a", struct(entry("b", str("x")))),
          entry("a", struct(entry("c", str("y")))),
        ],
      ],
      path: ["a", "b"],
      want: { missingAt: 1 },
    },
    {
      name: "a field in the first occurrence of a split value",
      structs: [
        [
          message(1, [
            message(2, [struct(entry("b", str("x")))]),
            text(1, "a"),
            message(2, [struct(entry("c", str("y")))]),
          ]),
        ],
      ],
      path: ["a", "b"],
      want: '"x"',
    },
    {
      name: "no field in an object that a later string replaces",
      structs: [[entry("a", struct(entry("b", str("x"))), str("y"), struct())]],
      path: ["a", "b"],
      want: { missingAt: 1 },
    },
    {
      name: "a field of an object that replaces a list",
      structs: [[entry("a", list(str("x")), struct(entry("b", str("y"))))]],
      path: ["a", "b"],
      want: '"y"',
    },
    {
      name: "a field in a Value with unknown and mistyped fields",
      structs: [
        [
          entry(
            "a",
            struct(entry("b", str("x"))),
            group(6, varint(1, 1).wire),
            varint(3, 1),
            text(9, "?"),
          ),
        ],
      ],
      path: ["a", "b"],
      want: '"x"',
    },
    {
      name: "an element of a split list",
      structs: [[entry("a", list(str("x")), list(str("y"), str("z")))]],
      path: ["a", 1],
      want: '"y"',
    },
    {
      name: "nothing for a list index into an object",
      structs: [[entry("a", struct(entry("0", str("x"))))]],
      path: ["a", 0],
      want: { missingAt: 1 },
    },
    {
      name: "nothing for a field name in a list",
      structs: [[entry("a", list(str("x")))]],
      path: ["a", "0"],
      want: { missingAt: 1 },
    },
    {
      name: "no element at a fractional index",
      structs: [[entry("a", list(str("x"), str("y")))]],
      path: ["a", 0.5],
      want: { missingAt: 1 },
    },
    {
      name: "nothing for a path through a null value",
      structs: [[entry("a", varint(1, 0))]],
      path: ["a", "b", "c"],
      want: { missingAt: 1 },
    },
    {
      name: "a field by its last key when an entry has several keys",
      structs: [
        [
          entry("a", str("x")),
          message(1, [text(1, "a"), message(2, [str("y")]), text(1, "b")]),
        ],
      ],
      path: ["a"],
      want: '"x"',
    },
    {
      name: "nothing when the wanted key is only a substring of other keys",
      structs: [[entry("ab", str("x")), entry("b", str("y")), entry("aa")]],
      path: ["a"],
      want: { missingAt: 0 },
    },
    {
      name: "the empty key in an entry without a key",
      structs: [[entry("", str("x")), message(1, [message(2, [str("y")])])]],
      path: [""],
      want: '"y"',
    },
    {
      name: "a non-ASCII key that starts with a byte order mark",
      structs: [[entry("ü€😀", str("x")), entry("\ufeffü€😀", str("y"))]],
      path: ["\ufeffü€😀"],
      want: '"y"',
    },
    {
      name: "no field for a key that is a lone surrogate",
      structs: [[entry("\ufffd", str("x"))]],
      path: ["\ud83d"],
      want: { missingAt: 0 },
    },
    {
      name: "a field between keys that are not UTF-8",
      structs: [
        [
          part(Uint8Array.of(0x0a, 3, 0x0a, 1, 0xff)),
          entry("a", str("x")),
          part(Uint8Array.of(0x0a, 3, 0x0a, 1, 0xff)),
        ],
      ],
      path: ["a"],
      want: '"x"',
    },
    {
      name: "null for an entry without a value",
      structs: [[message(1, [text(1, "a")])]],
      path: ["a"],
      want: "null",
    },
  ])("finds $name", ({ structs, path, want }) => {
    expect(find(structs, path)).toEqual(want);
  });

  it("decodes only the keys on the path, among thousands of others", () => {
    const others = Array.from({ length: 1000 }, (_, i) => entry(`k${i}`));
    const inner = struct(...others, entry("b", str("x")), ...others);
    const bytes = join([...others, entry("a", inner), ...others]).wire;
    const decode = vi.spyOn(TextDecoder.prototype, "decode");
    try {
      const range = { start: 0, end: bytes.length };

      expect(findValue(bytes, [range], ["a", "b"]).kind).toBe("found");
      expect(decode).toHaveBeenCalledTimes(2);
    } finally {
      decode.mockRestore();
    }
  });
});
