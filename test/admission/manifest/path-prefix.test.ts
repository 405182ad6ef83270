import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { parsePathPrefix } from "../../../src/admission/manifest/path-prefix.js";

const QUERY_OR_FRAGMENT = "it has a query or a fragment";
const DOT_SEGMENT = 'it has a segment "." or ".."';
const ESCAPED_SEPARATOR = "it has an escaped slash, backslash or dot";
const NEEDS_ESCAPING = "it has characters that a URL escapes";

describe("admission/manifest/path-prefix", () => {
  it.each([
    "/",
    "/v1",
    "/v1/",
    "/v1/prices.json",
    "/.well-known/x",
    "/a..b/...",
    "/a//b",
    "/~user/a;b=c,d!$&'()*+:@",
    "/a..;b/...;c/.d;",
    "/caf%C3%A9",
  ])("reads %s", (text) => {
    expect(parsePathPrefix(text)).toEqual({ kind: "ok", value: text });
  });

  it.each([
    { text: "v1", problem: 'it does not start with "/"' },
    { text: "/v1?x=1", problem: QUERY_OR_FRAGMENT },
    { text: "/v1#x", problem: QUERY_OR_FRAGMENT },
    { text: "/a/../b", problem: DOT_SEGMENT },
    { text: "/a/.", problem: DOT_SEGMENT },
    { text: "/..", problem: DOT_SEGMENT },
    { text: "/a/..;/b", problem: DOT_SEGMENT },
    { text: "/a/..;x=y", problem: DOT_SEGMENT },
    { text: "/a/.;/b", problem: DOT_SEGMENT },
    { text: "/a/..%3b/b", problem: DOT_SEGMENT },
    { text: "/a/..%3Bx", problem: DOT_SEGMENT },
    {
      text: "/a/%2e%2e;x/b",
      problem: ESCAPED_SEPARATOR,
    },
    { text: "/a%2Fb", problem: ESCAPED_SEPARATOR },
    { text: "/a%5cb", problem: ESCAPED_SEPARATOR },
    { text: "/%2e%2E/b", problem: ESCAPED_SEPARATOR },
    { text: "/a b", problem: NEEDS_ESCAPING },
    { text: "/café", problem: NEEDS_ESCAPING },
    { text: "/a%", problem: NEEDS_ESCAPING },
    { text: "/a%zz", problem: NEEDS_ESCAPING },
    { text: "/{id}", problem: NEEDS_ESCAPING },
  ])("refuses $text", ({ text, problem }) => {
    expect(parsePathPrefix(text)).toEqual({
      kind: "error",
      message: `expected a path such as "/v1/", got "${text}": ${problem}`,
    });
  });

  it("refuses a backslash", () => {
    expect(parsePathPrefix("/a\\b")).toMatchObject({
      message: expect.stringMatching(/: it has a backslash$/) as unknown,
    });
  });

  it("returns only paths that the URL parser leaves unchanged", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme-ascii" }), (text) => {
        const parsed = parsePathPrefix(`/${text}`);
        if (parsed.kind === "error") return;
        expect(new URL(`https://h${parsed.value}`).pathname).toBe(`/${text}`);
      }),
    );
  });
});
