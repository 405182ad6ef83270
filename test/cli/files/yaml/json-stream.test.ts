import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { splitJsonStream } from "../../../../src/cli/files/yaml/json-stream.js";

describe("cli/files/json-stream", () => {
  it("splits a stream of objects and keeps the whitespace before each", () => {
    expect(splitJsonStream('{"a": "}{"}\n\n {"b": [{}]}{"c": 1}\n')).toEqual([
      '{"a": "}{"}',
      '\n\n {"b": [{}]}',
      '{"c": 1}',
    ]);
  });

  it("splits at JSON value boundaries, whatever the strings contain", async () => {
    const objects = fc.array(fc.dictionary(fc.string(), fc.jsonValue()), {
      minLength: 2,
    });
    await fc.assert(
      fc.property(
        objects,
        fc.constantFrom("", " ", "\n"),
        (values, separator) => {
          const texts = values.map((value) => JSON.stringify(value));

          expect(splitJsonStream(texts.join(separator))).toEqual(
            texts.map((text, i) => (i === 0 ? text : separator + text)),
          );
        },
      ),
    );
  });

  it.each([
    { name: "empty text", text: "" },
    { name: "a single object", text: '{"a": 1}' },
    { name: "a stream of lists", text: "[1] [2]" },
    { name: "JSON objects separated by ---", text: '{"a": 1}\n---\n{"b": 1}' },
    { name: "flow maps that are not valid JSON", text: "{a: 1}\n{b: 1}" },
    { name: "trailing text", text: '{"a": 1}{"b": 1} x' },
    { name: "an extra closing bracket", text: '{"a": 1}}{"b": 1}' },
    { name: "mismatched brackets", text: '{"a": 1]{"b": 1}' },
    { name: "an unterminated string", text: '{"a": 1}{"b": "}' },
  ])("returns null for $name", ({ text }) => {
    expect(splitJsonStream(text)).toBeNull();
  });
});
