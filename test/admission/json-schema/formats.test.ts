import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { formats } from "../../../src/admission/json-schema/formats.js";

const matches = (name: string, text: string) => formats.get(name)?.(text);

describe("admission/json-schema/formats", () => {
  it.each([
    { name: "uri", text: "https://example.com/a?b=c#d" },
    { name: "uri", text: "mailto:me@example.com" },
    { name: "uri", text: "urn:isbn:0451450523" },
    { name: "email", text: "first.last+tag@example.com" },
    { name: "email", text: "me@[192.0.2.1]" },
    { name: "ipv6", text: "::1" },
    { name: "hostname", text: "localhost" },
    { name: "date", text: "2024-02-29" },
    { name: "date-time", text: "2024-02-29T23:59:60.5+01:00" },
    { name: "date-time", text: "2024-02-29t00:00:00z" },
    { name: "uuid", text: "2EB8AA08-AA98-11EA-B4AA-73B441D16380" },
  ])("$name accepts $text", ({ name, text }) => {
    expect(matches(name, text)).toBe(true);
  });

  it("uri rejects a host that is too long to exist, and accepts that text elsewhere", () => {
    const label = `xn--${"a".repeat(200_000)}-${"ba".repeat(100_000)}`;

    expect(matches("uri", `https://${label}/`)).toBe(false);
    expect(matches("uri", `https://example.org/${label}`)).toBe(true);
    expect(matches("uri", `data:${label}`)).toBe(true);
  });

  it.each([
    { name: "uri", text: "example.com/a" },
    { name: "uri", text: "/a" },
    { name: "uri", text: "https://exa mple.com" },
    { name: "uri", text: "https://example.com/%zz" },
    { name: "uri", text: "" },
    { name: "email", text: "example.com" },
    { name: "email", text: "@example.com" },
    { name: "email", text: "a b@example.com" },
    { name: "email", text: "me@" },
    { name: "ipv4", text: "127.1" },
    { name: "ipv4", text: "256.0.0.1" },
    { name: "ipv6", text: "127.0.0.1" },
    { name: "ipv6", text: "fe80::1%eth0" },
    { name: "hostname", text: "a_b.example" },
    { name: "hostname", text: "-a.example" },
    { name: "hostname", text: `${"a".repeat(64)}.example` },
    { name: "date", text: "2023-02-29" },
    { name: "date", text: "2024-13-01" },
    { name: "date", text: "2024-01-00" },
    { name: "date", text: "24-01-01" },
    { name: "date-time", text: "2024-01-01" },
    { name: "date-time", text: "2024-01-01T00:00:00" },
    { name: "date-time", text: "2024-01-01T24:00:00Z" },
    { name: "uuid", text: "2eb8aa08aa9811eab4aa73b441d16380" },
  ])("$name rejects $text", ({ name, text }) => {
    expect(matches(name, text)).toBe(false);
  });

  it.each<{ name: string; texts: fc.Arbitrary<string> }>([
    { name: "uri", texts: fc.webUrl({ withQueryParameters: true }) },
    { name: "ipv4", texts: fc.ipV4() },
    { name: "ipv6", texts: fc.ipV6() },
    { name: "hostname", texts: fc.domain() },
    { name: "uuid", texts: fc.uuid() },
    {
      name: "date-time",
      texts: fc
        .date({
          min: new Date("0000-01-01T00:00:00Z"),
          max: new Date("9999-12-31T23:59:59Z"),
          noInvalidDate: true,
        })
        .map((date) => date.toISOString()),
    },
  ])("$name accepts every generated valid value", async ({ name, texts }) => {
    await fc.assert(
      fc.property(texts, (text) => {
        expect(matches(name, text)).toBe(true);
      }),
    );
  });

  it("never throws for any input", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary" }), (text) => {
        for (const name of formats.keys())
          expect(typeof matches(name, text)).toBe("boolean");
      }),
    );
  });
});
