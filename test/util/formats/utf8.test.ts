import { describe, expect, it } from "vitest";

import { asUtf8, whyNotUtf8 } from "../../../src/util/formats/utf8.js";

describe("utf8", () => {
  const marked = Buffer.from("\uFEFFa\né€𝄞", "utf16le");

  it.each([
    { name: "UTF-16", bytes: marked },
    { name: "UTF-16, big-endian", bytes: Buffer.from(marked).swap16() },
    { name: "UTF-8 with a byte order mark", bytes: "\uFEFFa\né€𝄞" },
    { name: "UTF-8", bytes: "a\né€𝄞" },
  ])("decodes $name", ({ bytes }) => {
    expect(asUtf8(Buffer.from(bytes)).toString()).toBe("a\né€𝄞");
  });

  it.each([
    { name: "empty input", bytes: [] },
    { name: "UTF-16 with an odd length", bytes: [0xff, 0xfe, 0x61] },
    { name: "UTF-16 with a lone surrogate", bytes: [0xff, 0xfe, 0x34, 0xd8] },
    { name: "binary data", bytes: [0x80, 0xff, 0xfe] },
  ])("returns $name unchanged", ({ bytes }) => {
    expect([...asUtf8(Uint8Array.from(bytes))]).toEqual(bytes);
  });

  it.each([
    {
      name: "a gzip archive",
      text: Buffer.from("1f8b0800", "hex"),
      want: "it is a gzip archive",
    },
    {
      name: "a zip archive",
      text: Buffer.from("PK\x03\x04"),
      want: "it is a zip archive",
    },
    {
      name: "a WebAssembly module",
      text: Buffer.from("\0asm\x01"),
      want: "it is a WebAssembly module",
    },
    {
      name: "UTF-16 text",
      text: Uint8Array.of(0xff, 0xfe, 0x61),
      want: "it is UTF-16, save it as UTF-8",
    },
    {
      name: "Latin-1 text",
      text: Buffer.from("a: é\nb: \n", "latin1"),
      want: "line 1 has a character in another encoding, save it as UTF-8",
    },
    {
      name: "text with an invalid byte on line 3",
      text: Buffer.concat([Buffer.from("é\n\n"), Uint8Array.of(0xe4)]),
      want: "line 3 has",
    },
  ])("explains why $name is not valid UTF-8", ({ text, want }) => {
    expect(whyNotUtf8(text)).toContain(want);
  });
});
