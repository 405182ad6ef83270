import { describe, expect, it } from "vitest";
import { errorText, escaped, quoted } from "../../src/common/errors.js";

describe("errors", () => {
  it.each([
    {
      name: "leaves plain text unchanged",
      text: "greeter v1.wasm",
      want: "greeter v1.wasm",
    },
    {
      name: "leaves letters of any script unchanged",
      text: "gr\u00fc\u00dfe \u4f60\u597d \u{1f600}",
      want: "gr\u00fc\u00dfe \u4f60\u597d \u{1f600}",
    },
    { name: "escapes line breaks", text: "a\r\nb", want: "a\\u000d\\u000ab" },
    {
      name: "escapes NUL, escape and delete",
      text: "\0\u001b[2J\u007f",
      want: "\\u0000\\u001b[2J\\u007f",
    },
    { name: "escapes C1 controls", text: "\u009b", want: "\\u009b" },
    {
      name: "escapes line and paragraph separators",
      text: "\u2028\u2029",
      want: "\\u2028\\u2029",
    },
    {
      name: "escapes Unicode whitespace",
      text: "a b\u00a0\u3000",
      want: "a b\\u00a0\\u3000",
    },
    {
      name: "escapes a bidirectional override",
      text: "\u202egnp",
      want: "\\u202egnp",
    },
    {
      name: "escapes invisible characters",
      text: "a\u200bb\ufeff",
      want: "a\\u200bb\\ufeff",
    },
    {
      name: "escapes invisible characters outside the BMP",
      text: "\u{e0041}",
      want: "\\udb40\\udc41",
    },
    { name: "escapes a lone surrogate", text: "\ud83d!", want: "\\ud83d!" },
    {
      name: "escapes quotes and backslashes",
      text: '"\\u000a',
      want: '\\"\\\\u000a',
    },
    { name: "leaves an empty string unchanged", text: "", want: "" },
  ])("$name", ({ text, want }) => {
    expect(escaped(text)).toBe(want);
    expect(quoted(text)).toBe(`"${want}"`);
  });

  it.each([
    {
      name: "does not truncate text at the length limit",
      text: "abcdef",
      maxChars: 6,
      want: '"abcdef"',
    },
    {
      name: "truncates text above the length limit",
      text: "abcdefg",
      maxChars: 6,
      want: '"abcdef\u2026"',
    },
    {
      name: "escapes a surrogate pair that truncation splits",
      text: "abcde\u{1f600}",
      maxChars: 6,
      want: '"abcde\\ud83d\u2026"',
    },
  ])("$name", ({ text, maxChars, want }) => {
    expect(quoted(text, maxChars)).toBe(want);
  });

  it.each([
    { name: "an error", thrown: new Error("a\n  b\r\nc"), want: "a b c" },
    { name: "a string", thrown: "a", want: "a" },
    { name: "undefined", thrown: undefined, want: "undefined" },
  ])("errorText returns one line for $name", ({ thrown, want }) => {
    expect(errorText(thrown)).toBe(want);
  });

  it("errorText keeps a million spaces that have no line break", () => {
    const spaces = " ".repeat(1_000_000);

    expect(errorText(`a${spaces}b${spaces}\nc`)).toBe(`a${spaces}b c`);
  });
});
