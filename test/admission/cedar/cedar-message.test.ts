import type { DetailedError } from "@cedar-policy/cedar-wasm";
import { describe, expect, it } from "vitest";

import { cedarMessage } from "../../../src/admission/cedar/cedar-message.js";

describe("admission/cedar/cedar-message", () => {
  it.each([
    {
      name: "only the message when Cedar gives no location",
      error: error({}),
      want: "it is wrong",
    },
    {
      name: "the line number of the error",
      error: error({ sourceLocations: [locationAt(4)] }),
      want: "line 2: it is wrong",
    },
    {
      name: "the label with the expected token",
      error: error({ sourceLocations: [locationAt(4, "expected `;`")] }),
      want: "line 2: it is wrong (expected `;`)",
    },
    {
      name: "Cedar's help text",
      error: error({ help: "did you mean `x`?" }),
      want: "it is wrong; did you mean `x`?",
    },
    {
      name: "line, label and help together",
      error: error({
        sourceLocations: [locationAt(0, "expected `;`")],
        help: "did you mean `x`?",
      }),
      want: "line 1: it is wrong (expected `;`); did you mean `x`?",
    },
    {
      name: "a multi-line message on one line",
      error: error({ message: "it is\r\n  wrong\n" }),
      want: "it is wrong ",
    },
    {
      name: "control characters as escapes",
      error: error({ message: "a\u001b[31m\u202eb\u2028" }),
      want: "a\\u{1b}[31m\\u{202e}b\\u{2028}",
    },
  ])("formats $name", ({ error: given, want }) => {
    expect(cedarMessage([given], "abc\ndef")).toBe(want);
  });

  it("truncates a message to 600 characters", () => {
    const message = cedarMessage([error({ message: "x".repeat(9_999) })], "");

    expect(message).toBe(`${"x".repeat(600)}…`);
  });

  describe("line number", () => {
    it.each([
      {
        name: "before the first line break",
        text: "ab\ncd",
        start: 2,
        want: 1,
      },
      { name: "after the first line break", text: "ab\ncd", start: 3, want: 2 },
      { name: "with CRLF", text: "a\r\nb\r\nc", start: 6, want: 3 },
      { name: "with empty lines", text: "\n\n\nx", start: 3, want: 4 },
      // Cedar counts bytes: é has 2, € has 3, 𝄞 has 4.
      {
        name: "from a byte offset before the line break in multi-byte text",
        text: "é€𝄞\nx",
        start: 9,
        want: 1,
      },
      {
        name: "from a byte offset after the line break in multi-byte text",
        text: "é€𝄞\nx",
        start: 10,
        want: 2,
      },
      { name: "at the end of the text", text: "a\nb", start: 3, want: 2 },
    ])("computes the line number $name", ({ text, start, want }) => {
      const given = error({ sourceLocations: [locationAt(start)] });

      expect(cedarMessage([given], text)).toBe(`line ${want}: it is wrong`);
    });

    it("computes the line number relative to the start of the fragment that has the error", () => {
      const given = error({ sourceLocations: [locationAt(2)] });

      expect(cedarMessage([given], "é\nb\nc", 3)).toBe("line 3: it is wrong");
    });

    it("computes the line number only when the policy text is provided", () => {
      const given = error({ sourceLocations: [locationAt(2)] });

      expect(cedarMessage([given], null)).toBe("it is wrong");
    });
  });

  it("reports the earliest of several errors, breaking ties by message", () => {
    const errors = [
      error({ message: "no place" }),
      error({ message: "third", sourceLocations: [locationAt(5)] }),
      error({ message: "b second", sourceLocations: [locationAt(4)] }),
      error({ message: "a first", sourceLocations: [locationAt(4)] }),
    ];

    expect(cedarMessage(errors, "abc\ndef")).toBe("line 2: a first");
    expect(cedarMessage(errors.reverse(), "abc\ndef")).toBe("line 2: a first");
  });

  it("falls back to a generic message when Cedar returns no errors", () => {
    expect(cedarMessage([], "")).toBe("Cedar rejected it without a reason");
  });
});

function error(parts: Partial<DetailedError>): DetailedError {
  return {
    message: "it is wrong",
    help: null,
    code: null,
    url: null,
    severity: null,
    ...parts,
  };
}

function locationAt(start: number, label: string | null = null) {
  return { start, end: start + 1, label };
}
