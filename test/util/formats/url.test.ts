import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { parseUrl } from "../../../src/util/formats/url.js";

const BASE = "https://example.org/a/";
const LONG = "a".repeat(513);

describe("util/formats/url", () => {
  it.each([
    `https://${LONG}/`,
    `WSS://user:password@${LONG}`,
    `file://${LONG}/a`,
    `http:${LONG}`,
    `http:///\\${LONG}`,
    ` \0ht\ttp:/\n/${LONG}`,
    `//${LONG}`,
    `\\/${LONG}`,
  ])("refuses a long host in spelling %#", (text) => {
    expect(URL.parse(text, BASE)?.hostname).toBe(LONG);
    expect(parseUrl(text, BASE)).toBeNull();
  });

  it.each([
    `https://${"a.".repeat(126)}a:8443/`,
    `https://${encodeURIComponent("例え".repeat(9))}.example/`,
    `https://${LONG}:${LONG}@example.org/${LONG}?${LONG}#${LONG}`,
    `https://example.org?${LONG}`,
    `urn:${LONG}`,
    `/${LONG}`,
    LONG,
  ])("accepts the longest real host, and long text elsewhere (%#)", (text) => {
    expect(parseUrl(text, BASE)?.href).toBe(new URL(text, BASE).href);
  });

  it("does not parse a file URL's long authority, which has no user name", () => {
    const parse = vi.spyOn(URL, "parse");
    onTestFinished(() => parse.mockRestore());

    expect(parseUrl(`FILE://${LONG}.@a/`, BASE)).toBeNull();
    expect(parseUrl(`//${LONG}.@a/`, "file:///a")).toBeNull();
    expect(parse).not.toHaveBeenCalled();
  });

  it.each([
    `https://a[/.${LONG}`,
    `https://[::1]a[?${LONG}`,
    `//user@[#${LONG}`,
    `file://h/${"a".repeat(8_192)}`,
    ` FI\tLE:${"/..".repeat(3_000)}`,
  ])("does not parse an unclosed bracket or a long file URL (%#)", (text) => {
    const parse = vi.spyOn(URL, "parse");
    onTestFinished(() => parse.mockRestore());

    expect(parseUrl(text, BASE)).toBeNull();
    expect(parse).not.toHaveBeenCalled();
  });

  it.each([
    "https://[2001:db8::1]:8443/a[",
    "https://user[:pass[@example.org/",
    `file:///${"a/".repeat(2_000)}`,
    `data:text/plain,${"a".repeat(100_000)}`,
  ])("accepts other brackets and long URLs (%#)", (text) => {
    expect(parseUrl(text, BASE)?.href).toBe(new URL(text).href);
  });

  it("never returns a long domain name, and otherwise parses like URL.parse", async () => {
    const unit = fc.constantFrom(
      "http:",
      "ftp:",
      "a:",
      "/",
      "//",
      "\\",
      "@",
      "?",
      "#",
      "[",
      "]",
      ":",
      "\t",
      " ",
      "a",
      LONG,
    );

    await fc.assert(
      fc.property(fc.string({ unit }), (text) => {
        const url = parseUrl(text, BASE);
        if (!text.includes(LONG))
          expect(url?.href).toBe(URL.parse(text, BASE)?.href);
        else if (url !== null && /^(?:https?|ftp):$/u.test(url.protocol))
          expect(url.hostname).not.toContain(LONG);
      }),
    );
  });
});
