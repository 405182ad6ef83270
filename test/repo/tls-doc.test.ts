import { describe, expect, it } from "vitest";

import { textOf } from "./committed-files.js";

const doc = textOf("docs/log-messages.md").replace(/\s+/g, " ");

describe("TLS messages in docs/log-messages.md", () => {
  it.each([
    { file: "tls.ts", atLeast: 9 },
    { file: "tls-refusal.ts", atLeast: 6 },
    { file: "tls-reload.ts", atLeast: 1 },
    { file: "tls-expiry.ts", atLeast: 2 },
  ])("has every sentence of $file", ({ file, atLeast }) => {
    const sentences = [
      ...textOf(`src/function/tls/${file}`).matchAll(
        /"(?<text>[a-z][^"\n]* [^"\n]* [^"\n]+)"/g,
      ),
    ].map((match) => match.groups?.["text"] ?? "");

    expect(sentences.length).toBeGreaterThanOrEqual(atLeast);
    expect(sentences.filter((text) => !doc.includes(text))).toEqual([]);
  });
});
