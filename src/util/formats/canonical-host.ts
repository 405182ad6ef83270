import { domainToUnicode } from "node:url";

import ipaddr from "ipaddr.js";

/** A host's canonical form, or the reason why the string has none. */
export type CanonicalHost =
  | { readonly kind: "ok"; readonly host: string }
  | { readonly kind: "no-host" }
  /** A URL parser would rewrite the string to `host`. */
  | { readonly kind: "other-spelling"; readonly host: string }
  | { readonly kind: "ipv4-inside-ipv6" };

const MAX_CHARS = 253;
/** Allows `_`, which is invalid in hostnames but common. */
const LABEL = /^[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?$/u;
const IPV6 = /^\[[0-9a-f:.]+\]$/u;
/** The ipaddr.js range names for IPv4-mapped, IPv4-translated, NAT64, 6to4 and Teredo addresses. */
const IPV4_EMBEDDING_RANGES = [
  "ipv4Mapped",
  "rfc6145",
  "rfc6052",
  "6to4",
  "teredo",
];
/** The IPv4-compatible range, which includes the unspecified and loopback addresses. */
const IPV4_COMPATIBLE = ipaddr.IPv6.parseCIDR("::/96");

/**
 * Converts a host (no port; IPv6 in brackets) to the canonical form used for both policy checks and
 * connections: lower case, one trailing dot removed, and IPv6 formatted as by a URL parser.
 *
 * Hosts that a URL parser would rewrite are refused: `0x7f.1` and `2130706433` connect to
 * 127.0.0.1, but would not match a policy for that address. IPv6 addresses that embed an IPv4
 * address, such as `[::ffff:127.0.0.1]`, are refused for the same reason.
 */
export function canonicalHost(text: string): CanonicalHost {
  const lower = text.toLowerCase();
  const isIpv6 = IPV6.test(lower);
  const host = isIpv6 ? lower : lower.replace(/\.$/u, "");
  const dialled = isIpv6 || isHostname(host) ? hostOfUrl(host) : undefined;
  if (dialled === undefined) return { kind: "no-host" };
  if (isIpv6 && embedsIpv4(dialled)) return { kind: "ipv4-inside-ipv6" };
  const isCanonical = isIpv6 || dialled === host;
  return { kind: isCanonical ? "ok" : "other-spelling", host: dialled };
}

function isHostname(host: string): boolean {
  return (
    host.length <= MAX_CHARS &&
    host
      .split(".")
      .every((label) => LABEL.test(label) && !isInvalidPunycode(label))
  );
}

/**
 * Whether a label has the `xn--` prefix but is invalid Punycode. Node's URL parser accepts such
 * labels.
 */
function isInvalidPunycode(label: string): boolean {
  if (!label.startsWith("xn--")) return false;
  const name = domainToUnicode(label);
  return name === "" || name.startsWith("xn--");
}

function embedsIpv4(literal: string): boolean {
  const address = ipaddr.IPv6.parse(literal.slice(1, -1));
  const range = address.range();
  if (range === "unspecified" || range === "loopback") return false;
  return (
    IPV4_EMBEDDING_RANGES.includes(range) || address.match(IPV4_COMPATIBLE)
  );
}

function hostOfUrl(host: string): string | undefined {
  const url = `https://${host}/`;
  return URL.parse(url)?.hostname;
}

/**
 * Whether a host from {@link canonicalHost} is a loopback host. The whole name must match, so
 * `localhost.example.com` and `127.0.0.1.example.com` are not.
 */
export function isLoopbackHost(host: string): boolean {
  return (
    host === "localhost" ||
    host === "[::1]" ||
    /^127\.[0-9]+\.[0-9]+\.[0-9]+$/u.test(host)
  );
}
