import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { parseJson } from "../../../src/admission/manifest/json-document.js";

const nested = (levels: number) => "[".repeat(levels) + "]".repeat(levels);

describe("admission/manifest/json-document", () => {
  it("agrees with JSON.parse on generated values", async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const text = JSON.stringify(value);

        expect(parseJson(text)).toEqual(JSON.parse(text));
      }),
    );
  });

  it.each([
    { name: "YAML", text: "a: 1", want: "it is not JSON: " },
    { name: "a comment", text: "{} // x", want: "it is not JSON: " },
    { name: "a trailing comma", text: '{"a": 1,}', want: "it is not JSON: " },
    { name: "NaN", text: "NaN", want: "it is not JSON: " },
    {
      name: "a number outside the double range",
      text: '{"a": [1, -1e999]}',
      want: "-1e999 is out of the range of a number",
    },
    {
      name: "a duplicate key",
      text: '{"a": {"abi": 1, "b": 2, "abi": 2}}',
      want: 'an object has the field "abi" twice',
    },
    {
      name: "a duplicate key with one occurrence escaped",
      text: '{"abi": 1, "\\u0061bi": 2}',
      want: 'an object has the field "abi" twice',
    },
    {
      name: "a duplicate key that contains a quote",
      text: '{"a\\"b": 1, "a\\"b": 2}',
      want: 'an object has the field "a\\"b" twice',
    },
    {
      name: "65 levels",
      text: nested(65),
      want: "it nests deeper than 64 levels",
    },
    {
      name: "32 000 levels",
      text: nested(32_000),
      want: "it nests deeper than 64 levels",
    },
  ])("refuses $name", ({ text, want }) => {
    expect(() => parseJson(text)).toThrow(want);
  });

  it("reports invalid JSON on one printable line", () => {
    expect(() => parseJson("{\n\u001b[31m")).toThrow(
      /^it is not JSON: [\x20-\x7e]*$/,
    );
  });

  it.each([
    { name: "the same key in two objects", text: '[{"a": 1}, {"a": 1}]' },
    { name: "the same key in nested objects", text: '{"a": {"a": {"a": 1}}}' },
    {
      name: "strings that contain colons and brackets",
      text: '{"a": ":[{", "b": ":[{"}',
    },
    { name: "64 levels", text: nested(64) },
    {
      name: "several siblings that each reach 64 levels",
      text: `[${Array(9).fill(nested(63)).join()}]`,
    },
  ])("accepts $name", ({ text }) => {
    expect(parseJson(text)).toEqual(JSON.parse(text));
  });
});
