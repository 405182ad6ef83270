import { canonicalHost } from "../../util/formats/canonical-host.js";
import { quoted } from "../../common/errors.js";
import type { Parsed } from "../../common/ports.js";

/** An IPv6 address without brackets. */
const BARE_IPV6 = /^[0-9a-f.]*:[0-9a-f:.]*$/iu;
/** Decimal digits, and hexadecimal ones after `0x`. */
const NUMERIC_PART = /^\d*(?:(?<=0)x[\da-f]*)*$/iu;

/**
 * Parses a DNS name or IP address and normalizes it like {@link canonicalHost}, except that IPv6
 * has no brackets.
 */
export function parseHost(text: string): Parsed<string> {
  const found = canonicalHost(BARE_IPV6.test(text) ? `[${text}]` : text);
  switch (found.kind) {
    case "ok":
      return { kind: "ok", value: found.host.replace(/^\[|\]$/gu, "") };
    case "ipv4-inside-ipv6":
      return {
        kind: "error",
        message: `${quoted(text)} is an IPv6 address with an IPv4 address inside, write the IPv4 address`,
      };
    case "no-host":
    case "other-spelling":
      return {
        kind: "error",
        message: `expected a DNS name or an IP address, got ${quoted(text)}${hint(text)}`,
      };
  }
}

/** Parses `*.<domain>`, which matches the domain's subdomains but not the domain itself. */
export function parseHostPattern(text: string): Parsed<string> {
  const found = text.startsWith("*.") ? canonicalHost(text.slice(2)) : null;
  if (found?.kind === "ok" && !isAddress(found.host))
    return { kind: "ok", value: `*.${found.host}` };
  return {
    kind: "error",
    message: `expected "*." and a DNS name, such as "*.example.com", got ${quoted(text)}`,
  };
}

function isAddress(host: string): boolean {
  return /^(?:\[|[\d.]+$)/u.test(host);
}

function hint(text: string): string {
  if (text.includes("*")) return ": a wildcard belongs in hostPattern";
  if (text.includes("/")) return ": a host has no scheme and no path";
  if (text.includes("@")) return ": a host has no user";
  if (text.includes("%")) return ": an address has no zone";
  if (/^[^:]*:\d*$|\]:\d*$/u.test(text)) return ": the port has its own field";
  if (/[^\p{ASCII}]/u.test(text))
    return ": write an international name in its ASCII form (xn--…)";
  if (text !== "" && text.split(".").every((part) => NUMERIC_PART.test(part)))
    return ": an IPv4 address is four decimal numbers";
  return "";
}
