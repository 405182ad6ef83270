import { createPublicKey, generateKeyPairSync } from "node:crypto";

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { isCommentedOut, readPem } from "../../../src/util/formats/pem.js";

const [A, B] = [1, 2].map(() =>
  generateKeyPairSync("ed25519").publicKey.export({
    type: "spki",
    format: "pem",
  }),
);
const prefixed = (text, prefix) => text.replace(/^(?=.)/gmu, prefix);
const bodyOf = (pem) => pem.split("\n")[1];
const bodiesIn = (text) => readPem(text).blocks.map(({ body }) => body.trim());

describe("util/formats/pem", () => {
  it.each([
    ["# and a space", prefixed(A, "# ")],
    ["#", prefixed(A, "#")],
    ["an indented #", prefixed(A, "  # ")],
    ["//", prefixed(A, "// ")],
    [";", prefixed(A, ";")],
    ["# on its first line", `#${A}`],
    ["# on one folded line", `# ${(A + A).replaceAll("\n", " ")}\n`],
  ])(
    "ignores a block that is commented out with %s, as OpenSSL does",
    (_, text) => {
      expect(() => createPublicKey(text)).toThrow();
      expect(bodiesIn(text + B + text)).toEqual([bodyOf(B)]);
      expect(readPem(text)).toEqual({
        blocks: [],
        damaged: [],
        ignoredLines: [1],
      });
      expect(isCommentedOut(text)).toBe(true);
      expect(isCommentedOut(text + B)).toBe(false);
    },
  );

  it.each([
    ["spaces", prefixed(A + B, "    ")],
    ["tabs", prefixed(A + B, "\t")],
    ["CRLF", `# a\n${A}${B}`.replaceAll("\n", "\r\n")],
    ["byte order marks", `\uFEFF${A}\uFEFF${B}`],
    ["no line break between them", A.trim() + B],
    ["folded lines", (A + B).replaceAll("\n", " ")],
    ["other text", `subject=a\n${A.trim()} # CI\n${B}`],
  ])("reads blocks with %s", (_, text) => {
    expect(bodiesIn(text)).toEqual([A, B].map(bodyOf));
    expect(readPem(text).ignoredLines).toEqual([]);
  });

  it.each([
    ["a folded comment", `${A}# Release key ${B.replaceAll("\n", " ")}`, 4],
    ["a comma", `${A.trim()},${B}`, 3],
    ["a literal \\n", `${A.trim()}\\n${B}`, 3],
    ["a quote", `"${B}${A}"`, 1],
    ["a list marker, with CRLF", `${A}- ${B}`.replaceAll("\n", "\r\n"), 4],
  ])("reports the line of a block that follows %s", (_, text, line) => {
    expect(bodiesIn(text)).toEqual([bodyOf(A)]);
    expect(readPem(text).ignoredLines).toEqual([line]);
  });

  it.each([
    ["a commented body", A.replace("\n", "\n# ")],
    ["a commented END marker", A.replace("-----END", "#-----END")],
    ["no END marker", A.replace(/-----END.*/u, "")],
  ])("reports a block with %s as damaged", (_, text) => {
    expect(readPem(text + B).damaged).toEqual(["PUBLIC KEY"]);
  });

  it.each(["", " \n", "cosign.pub", `key: ${A}`, `# CI\n${bodyOf(A)}`])(
    "does not take a file without keys for a withdrawal: case %#",
    (text) => expect(isCommentedOut(text)).toBe(false),
  );

  it("finds exactly the uncommented blocks among arbitrary comments", async () => {
    const entry = fc.record({
      pem: fc.constantFrom(A, B),
      prefix: fc.constantFrom("", " ", "\t", "#", " # ", "//"),
      comment: fc.oneof(fc.string(), fc.constant("-----BEGIN X")),
    });
    await fc.assert(
      fc.property(fc.array(entry), (entries) => {
        const parts = entries.map(
          ({ comment, pem, prefix }) => `#${comment}\n${prefixed(pem, prefix)}`,
        );
        const active = entries.filter(({ prefix }) => prefix.trim() === "");

        expect(bodiesIn(parts.join(""))).toEqual(
          active.map(({ pem }) => bodyOf(pem)),
        );
      }),
    );
  });
});
