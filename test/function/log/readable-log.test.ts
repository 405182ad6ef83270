import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { readableEntry } from "../../../src/function/log/readable-log.js";
import type { LogFields } from "../../../src/common/ports.js";
import { readLogLine } from "../../support/log-lines.js";

const AT_MS = 1_700_000_000_250;
const TIME = "22:13:20.250";

function entry(fields: LogFields, message = "message"): string {
  return readableEntry(AT_MS, "info", message, fields);
}

describe("function/log/readable-log", () => {
  it.each([
    { level: "debug", want: `${TIME} DEBUG a message\n` },
    { level: "info", want: `${TIME} INFO  a message\n` },
    { level: "warn", want: `${TIME} WARN  a message\n` },
    { level: "error", want: `${TIME} ERROR a message\n` },
  ] as const)(
    "starts an entry with the time and the level $level",
    ({ level, want }) => {
      expect(readableEntry(AT_MS, level, "a message", {})).toBe(want);
    },
  );

  it.each([
    { name: "a string", value: "greeter.wasm", want: "greeter.wasm" },
    { name: "an address", value: "[::]:9443", want: "[::]:9443" },
    { name: "a URL", value: "https://h/?a=b", want: "https://h/?a=b" },
    { name: "non-ASCII letters", value: "grüße", want: "grüße" },
    { name: "a number", value: 5.5, want: "5.5" },
    { name: "a boolean", value: false, want: "false" },
    { name: "null", value: null, want: "null" },
    {
      name: "an object",
      value: { a: "b c", d: [1] },
      want: '{"a":"b c","d":[1]}',
    },
    { name: "an empty string", value: "", want: '""' },
    { name: "a space", value: "a b", want: '"a b"' },
    { name: "an em space", value: "a\u2003b", want: '"a\u2003b"' },
    { name: "a quote", value: 'a"b', want: String.raw`"a\"b"` },
    { name: "a backslash", value: "a\\b", want: String.raw`"a\\b"` },
    { name: "a newline", value: "a\nb", want: String.raw`"a\nb"` },
    { name: "a carriage return", value: "a\rb", want: String.raw`"a\rb"` },
    {
      name: "an ANSI escape sequence",
      value: "\x1b[2J",
      want: String.raw`"\u001b[2J"`,
    },
    {
      name: "a C1 control character",
      value: "\x9b2J",
      want: String.raw`"\u009b2J"`,
    },
    { name: "a DEL character", value: "a\x7f", want: String.raw`"a\u007f"` },
    {
      name: "a line separator",
      value: "a\u2028b",
      want: String.raw`"a\u2028b"`,
    },
    {
      name: "a line separator in an object value",
      value: { a: "\u2028" },
      want: String.raw`{"a":"\u2028"}`,
    },
    {
      name: "a paragraph separator in an object key",
      value: { "\u2029": 1 },
      want: String.raw`{"\u2029":1}`,
    },
    {
      name: "a bidirectional override",
      value: "a\u202eb",
      want: String.raw`"a\u202eb"`,
    },
    { name: "a lone surrogate", value: "\ud800", want: String.raw`"\ud800"` },
    {
      name: "an invisible surrogate pair",
      value: "\u{e0041}",
      want: String.raw`"\udb40\udc41"`,
    },
    { name: "a string that looks like a number", value: "5", want: '"5"' },
    { name: "a string that looks like null", value: "null", want: '"null"' },
    { name: "a string that looks like an array", value: "[1]", want: '"[1]"' },
    {
      name: "a bigint",
      value: { n: 1n },
      want: '"{ n: 1n }"',
    },
  ])("formats $name", ({ value, want }) => {
    expect(entry({ field: value })).toBe(
      `${TIME} INFO  message field=${want}\n`,
    );
  });

  it("omits undefined and function values, as JSON does", () => {
    expect(entry({ a: undefined, b: () => 1, c: 1 })).toBe(
      `${TIME} INFO  message c=1\n`,
    );
  });

  it("formats a circular object", () => {
    const circular: Record<string, unknown> = {};
    circular["self"] = circular;

    expect(entry({ circle: circular })).toContain("[Circular");
  });

  it("quotes ambiguous field names", () => {
    expect(entry({ "a=b c": 1, "x\n": 2 })).toBe(
      `${TIME} INFO  message "a=b c"=1 ${String.raw`"x\n"`}=2\n`,
    );
  });

  it("escapes newlines in the message", () => {
    expect(entry({}, `a "b"\n${TIME} INFO  c`)).toBe(
      `${TIME} INFO  a "b"${String.raw`\u000a`}${TIME} INFO  c\n`,
    );
  });

  it("formats an error with its cause, properties and stack", () => {
    const err = Object.assign(
      new TypeError("boom", { cause: new Error("because") }),
      { code: "E_BOOM" },
    );

    const [line, ...below] = entry({ err, tag: "t" }).split("\n");

    expect(line).toBe(
      `${TIME} INFO  message err.type=TypeError err.message="boom: because" err.code=E_BOOM tag=t`,
    );
    expect(below.pop()).toBe("");
    expect(below[0]).toBe("    | TypeError: boom");
    expect(below[1]).toMatch(/^ {4}\| at .*readable-log\.test\.ts/);
    expect(below).toContain("    | caused by: Error: because");
  });

  it("formats an error in any field, and a thrown string", () => {
    const reason = new Error("boom");
    reason.stack = "";

    expect(entry({ reason, err: "thrown" })).toBe(
      `${TIME} INFO  message reason.type=Error reason.message=boom err=thrown\n`,
    );
  });

  it("does not let an error message forge an entry", () => {
    const forged = `${TIME} ERROR forged`;
    const err = new Error(`boom\n${forged}\r\n\x1b[A${forged}`);

    const lines = entry({ err }).split("\n");

    expect(lines.filter((line) => readLogLine(line) !== null)).toHaveLength(1);
    expect(lines.join("")).not.toMatch(/[\p{C}\p{Zl}\p{Zp}]/u);
    for (const line of lines.slice(1, -1)) expect(line).toMatch(/^ {4}\| /);
  });

  it("round-trips arbitrary fields", async () => {
    const name = fc
      .string({ unit: "binary" })
      .filter((key) => !["time", "level", "msg"].includes(key));
    const value = fc.oneof(
      fc.string({ unit: "binary" }),
      fc.stringMatching(/^[\w[\]{}.:,"=-]+$/),
      fc.jsonValue(),
    );

    await fc.assert(
      fc.property(fc.dictionary(name, value), (fields) => {
        const text = entry(fields);

        expect(text).toMatch(/^[^\p{C}\p{Zl}\p{Zp}]*\n$/u);
        expect(readLogLine(text.slice(0, -1))).toEqual({
          ...(JSON.parse(JSON.stringify(fields)) as LogFields),
          time: TIME,
          level: "info",
          msg: "message",
        });
      }),
    );
  });
});
