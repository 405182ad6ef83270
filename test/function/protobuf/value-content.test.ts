import { describe, expect, it } from "vitest";

import { maxPieces } from "../../../src/function/protobuf/wire.js";
import { contentOf } from "../../../src/function/protobuf/value-content.js";
import {
  double,
  group,
  join,
  message,
  text,
  varint,
  type Part,
} from "../wire-parts.js";

/** Returns a Value's kind and the byte ranges of its content. */
function content(...fields: readonly Part[]) {
  const { wire } = join(fields);
  const found = contentOf(wire, [{ start: 0, end: wire.length }]);
  const ranges = "pieces" in found ? found.pieces : [found.scalar];
  return {
    kind: found.kind,
    at: ranges.map(({ start, end }) => [start, end]),
  };
}

describe("function/protobuf/value-content", () => {
  it.each([
    {
      name: "null in an empty Value",
      fields: [],
      want: { kind: "null", at: [[0, 0]] },
    },
    {
      name: "a null that replaces a string",
      fields: [text(3, "a"), varint(1, 0)],
      want: { kind: "null", at: [[4, 5]] },
    },
    {
      name: "a number",
      fields: [double(2, 1)],
      want: { kind: "number", at: [[1, 9]] },
    },
    {
      name: "a boolean",
      fields: [varint(4, 1)],
      want: { kind: "bool", at: [[1, 2]] },
    },
    {
      name: "the last of several strings",
      fields: [text(3, "a"), text(3, "bc")],
      want: { kind: "string", at: [[5, 7]] },
    },
    {
      name: "both occurrences of a split object, skipping a field of the wrong wire type",
      fields: [message(5, []), group(6, varint(1, 1).wire), message(5, [])],
      want: {
        kind: "struct",
        at: [
          [2, 2],
          [8, 8],
        ],
      },
    },
    {
      name: "only the list occurrences that follow the last string",
      fields: [message(6, []), text(3, ""), message(6, []), message(6, [])],
      want: {
        kind: "list",
        at: [
          [6, 6],
          [8, 8],
        ],
      },
    },
  ])("finds $name", ({ fields, want }) => {
    expect(content(...fields)).toEqual(want);
  });

  it.each([
    {
      name: "objects",
      fields: [message(5, []), message(5, [])],
      field: "struct_value",
    },
    {
      name: "lists",
      fields: [message(6, []), message(6, [])],
      field: "list_value",
    },
    {
      name: "alternating objects and lists",
      fields: [message(6, []), message(5, [])],
      field: "list_value",
    },
    {
      name: "objects between strings",
      fields: [message(5, []), text(3, ""), message(5, [])],
      field: "struct_value",
    },
  ])("refuses more than 64 $name in one Value", ({ fields, field }) => {
    const repeated = new Array<Part[]>(maxPieces / 2).fill(fields).flat();
    const [first = text(9, "")] = fields;

    expect(() => content(...repeated)).not.toThrow();
    expect(() => content(...repeated, first)).toThrow(
      `${field} occurs more than 64 times`,
    );
  });

  it("accepts any number of strings in one Value", () => {
    const texts = new Array<Part>(1000).fill(text(3, "a"));

    expect(content(...texts).kind).toBe("string");
  });
});
