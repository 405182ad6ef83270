import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  parseHost,
  parseHostPattern,
} from "../../../src/admission/manifest/host.js";

const LONGEST_LABEL = "a".repeat(63);
const LONGEST_NAME = [
  LONGEST_LABEL,
  LONGEST_LABEL,
  LONGEST_LABEL,
  "b".repeat(61),
].join(".");

const URL_HINT = ": a host has no scheme and no path";
const PORT_HINT = ": the port has its own field";
const ASCII_HINT = ": write an international name in its ASCII form (xn--…)";
const IPV4_HINT = ": an IPv4 address is four decimal numbers";

describe("admission/manifest/host", () => {
  describe("parseHost", () => {
    it.each([
      { name: "a name", text: "api.example.com", want: "api.example.com" },
      { name: "one label", text: "vault", want: "vault" },
      { name: "upper case", text: "API.Example.COM", want: "api.example.com" },
      { name: "a trailing dot", text: "example.com.", want: "example.com" },
      {
        name: "hyphens and digits",
        text: "a-1.2b.example",
        want: "a-1.2b.example",
      },
      {
        name: "underscores",
        text: "_api.my_service.example",
        want: "_api.my_service.example",
      },
      {
        name: "an international name in ASCII",
        text: "xn--mnchen-3ya.de",
        want: "xn--mnchen-3ya.de",
      },
      { name: "the longest label", text: LONGEST_LABEL, want: LONGEST_LABEL },
      {
        name: "the longest name",
        text: `${LONGEST_NAME}.`,
        want: LONGEST_NAME,
      },
      { name: "IPv4", text: "169.254.169.254", want: "169.254.169.254" },
      { name: "IPv6", text: "2001:DB8:0:0::1", want: "2001:db8::1" },
      {
        name: "IPv6 in brackets",
        text: "[2001:db8::0001]",
        want: "2001:db8::1",
      },
      { name: "the IPv6 loopback", text: "::1", want: "::1" },
      { name: "the unspecified IPv6 address", text: "::", want: "::" },
    ])("reads $name", ({ text, want }) => {
      expect(parseHost(text)).toEqual({ kind: "ok", value: want });
    });

    it.each([
      { name: "an empty string", text: "", hint: "" },
      {
        name: "a URL",
        text: "https://example.com",
        hint: URL_HINT,
      },
      {
        name: "a path",
        text: "example.com/v1",
        hint: URL_HINT,
      },
      {
        name: "a port",
        text: "example.com:443",
        hint: PORT_HINT,
      },
      {
        name: "a port after IPv6",
        text: "[::1]:443",
        hint: PORT_HINT,
      },
      {
        name: "a host with userinfo",
        text: "user@example.com",
        hint: ": a host has no user",
      },
      {
        name: "a wildcard",
        text: "*.example.com",
        hint: ": a wildcard belongs in hostPattern",
      },
      {
        name: "an IPv6 zone ID",
        text: "fe80::1%eth0",
        hint: ": an address has no zone",
      },
      {
        name: "an international name",
        text: "münchen.de",
        hint: ASCII_HINT,
      },
      {
        name: "a name with a fullwidth lookalike character",
        text: "ｅxample.com",
        hint: ASCII_HINT,
      },
      {
        name: "a shortened IPv4 address",
        text: "127.1",
        hint: IPV4_HINT,
      },
      {
        name: "an IPv4 address as one integer",
        text: "2130706433",
        hint: IPV4_HINT,
      },
      {
        name: "a hexadecimal IPv4 address",
        text: "0x7f.0.0.1",
        hint: IPV4_HINT,
      },
      {
        name: "an octal IPv4 address",
        text: "0177.0.0.1",
        hint: IPV4_HINT,
      },
      {
        name: "an out-of-range IPv4 address",
        text: "1.2.3.256",
        hint: IPV4_HINT,
      },
      { name: "an overlong IPv6 address", text: "1:2:3:4:5:6:7:8:9", hint: "" },
      { name: "an unclosed bracket", text: "[::1", hint: "" },
      { name: "an unopened bracket", text: "::1]", hint: "" },
      { name: "brackets around IPv4", text: "[127.0.0.1]", hint: "" },
      { name: "two trailing dots", text: "example.com..", hint: "" },
      { name: "a leading dot", text: ".example.com", hint: "" },
      { name: "a leading hyphen", text: "-a.example", hint: "" },
      { name: "a trailing hyphen", text: "a-.example", hint: "" },
      { name: "an overlong label", text: `${LONGEST_LABEL}a`, hint: "" },
      { name: "a space", text: "exa mple.com", hint: "" },
      { name: "invalid punycode", text: "xn--a.example", hint: "" },
    ])("refuses $name", ({ text, hint }) => {
      expect(parseHost(text)).toEqual({
        kind: "error",
        message: `expected a DNS name or an IP address, got "${text}"${hint}`,
      });
    });

    it.each([
      { name: "IPv4-mapped", text: "::ffff:127.0.0.1" },
      { name: "IPv4-mapped, in hex", text: "::FFFF:7f00:1" },
      { name: "IPv4-mapped, in brackets", text: "[::ffff:10.0.0.1]" },
      { name: "IPv4-mapped, uncompressed", text: "0:0:0:0:0:ffff:a00:1" },
      { name: "IPv4-compatible", text: "::127.0.0.1" },
      { name: "IPv4-compatible, adjacent to loopback", text: "::2" },
      { name: "IPv4-translated", text: "::ffff:0:127.0.0.1" },
      { name: "NAT64", text: "64:ff9b::169.254.169.254" },
      { name: "local-use NAT64", text: "64:ff9b:1::a9fe:a9fe" },
      { name: "6to4", text: "2002:7f00:1::1" },
      { name: "Teredo", text: "2001:0:a00:1::1" },
    ])("refuses an IPv4 address embedded in IPv6 ($name)", ({ text }) => {
      expect(parseHost(text)).toEqual({
        kind: "error",
        message: `"${text}" is an IPv6 address with an IPv4 address inside, write the IPv4 address`,
      });
    });

    it("refuses a name longer than 253 characters", () => {
      expect(parseHost(`${LONGEST_NAME}b`).kind).toBe("error");
    });

    it.each([
      { name: "hexadecimal numbers", filler: "0x11" },
      { name: "colons", filler: ":" },
    ])("refuses a long invalid host of $name", ({ filler }) => {
      expect(parseHost(`${filler.repeat(16_000)}!`)).toEqual({
        kind: "error",
        message: expect.stringMatching(/^expected a DNS name .*…"$/u),
      });
    });

    it("returns only hosts that the URL parser leaves unchanged", async () => {
      const text = fc.oneof(
        fc.domain(),
        fc.ipV4Extended(),
        fc.ipV6(),
        fc.stringMatching(/^[\da-fx.:[\]%A-Z-]{1,12}$/),
        fc.string(),
      );

      await fc.assert(
        fc.property(text, (host) => {
          const parsed = parseHost(host);
          if (parsed.kind === "error") return;
          const { value } = parsed;
          const inUrl = value.includes(":") ? `[${value}]` : value;
          expect(new URL(`https://${inUrl}/`).hostname).toBe(inUrl);
          expect(parseHost(value)).toEqual(parsed);
        }),
      );
    });
  });

  describe("parseHostPattern", () => {
    it.each([
      { text: "*.example.com", want: "*.example.com" },
      { text: "*.EXAMPLE.com.", want: "*.example.com" },
      { text: "*.svc", want: "*.svc" },
      { text: "*.my_team.svc", want: "*.my_team.svc" },
    ])("reads $text", ({ text, want }) => {
      expect(parseHostPattern(text)).toEqual({ kind: "ok", value: want });
    });

    it.each([
      { name: "a bare *", text: "*" },
      { name: "nothing after the dot", text: "*." },
      { name: "a name without a wildcard", text: "example.com" },
      { name: "a wildcard in the middle", text: "api.*.com" },
      { name: "two wildcards", text: "*.*.com" },
      { name: "a wildcard at the end of a label", text: "api*.example.com" },
      { name: "a wildcard at the start of a label", text: "*api.example.com" },
      { name: "IPv4", text: "*.0.0.1" },
      {
        name: "a wildcard followed by a complete IPv4 address",
        text: "*.127.0.0.1",
      },
      { name: "IPv6", text: "*.::1" },
      { name: "a port", text: "*.example.com:443" },
    ])("refuses $name", ({ text }) => {
      expect(parseHostPattern(text)).toEqual({
        kind: "error",
        message: `expected "*." and a DNS name, such as "*.example.com", got "${text}"`,
      });
    });
  });
});
