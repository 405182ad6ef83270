import { domainToUnicode } from "node:url";

import ipaddr from "ipaddr.js";

/** A host in its one spelling, or why a text has none. */
export type CanonicalHost =
  | { readonly kind: "ok"; readonly host: string }
  | { readonly kind: "no-host" }
  /** A URL parser takes it for `host`. */
  | { readonly kind: "other-spelling"; readonly host: string }
  | { readonly kind: "ipv4-inside-ipv6" };

const MAX_CHARS = 253;
/** With `_`, which no host name should have, and many have. */
const LABEL = /^[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?$/u;
const IPV6 = /^\[[0-9a-f:.]+\]$/u;
/** By ipaddr.js's names: IPv4-mapped, IPv4-translated, NAT64, 6to4 and Teredo. */
const IPV4_INSIDE = ["ipv4Mapped", "rfc6145", "rfc6052", "6to4", "teredo"];
/** IPv4-compatible, which includes the unspecified address and loopback. */
const COMPATIBLE = ipaddr.IPv6.parseCIDR("::/96");

/**
 * Reads a host without its port, an IPv6 address in brackets, and writes it in the one way that fences
 * see and that is dialled: lower case, one trailing dot of a name dropped, an IPv6 address as a URL
 * parser writes it.
 *
 * What a URL parser would read as another host has no such spelling: `0x7f.1` and `2130706433` are
 * 127.0.0.1 to whoever dials, and neither to a fence. The same goes for an IPv4 address inside an IPv6
 * one, such as `[::ffff:127.0.0.1]`.
 */
export function canonicalHost(text: string): CanonicalHost {
  const lower = text.toLowerCase();
  const isIpv6 = IPV6.test(lower);
  const host = isIpv6 ? lower : lower.replace(/\.$/u, "");
  const dialled = isIpv6 || isName(host) ? hostOfUrl(host) : undefined;
  if (dialled === undefined) return { kind: "no-host" };
  if (isIpv6 && hasIpv4Inside(dialled)) return { kind: "ipv4-inside-ipv6" };
  const isCanonical = isIpv6 || dialled === host;
  return { kind: isCanonical ? "ok" : "other-spelling", host: dialled };
}

function isName(host: string): boolean {
  return (
    host.length <= MAX_CHARS &&
    host.split(".").every((label) => LABEL.test(label) && !isBroken(label))
  );
}

/** Whether a label is no international name in spite of its prefix: Node 24 parses those, too. */
function isBroken(label: string): boolean {
  if (!label.startsWith("xn--")) return false;
  const name = domainToUnicode(label);
  return name === "" || name.startsWith("xn--");
}

function hasIpv4Inside(literal: string): boolean {
  const address = ipaddr.IPv6.parse(literal.slice(1, -1));
  const range = address.range();
  if (range === "unspecified" || range === "loopback") return false;
  return IPV4_INSIDE.includes(range) || address.match(COMPATIBLE);
}

function hostOfUrl(host: string): string | undefined {
  const url = `https://${host}/`;
  return URL.canParse(url) ? new URL(url).hostname : undefined;
}

/**
 * Whether a host, as {@link canonicalHost} writes it, is this very machine: the whole name counts, so
 * that `localhost.example.com` and `127.0.0.1.example.com` are not.
 */
export function isLoopbackHost(host: string): boolean {
  return (
    host === "localhost" ||
    host === "[::1]" ||
    /^127\.[0-9]+\.[0-9]+\.[0-9]+$/u.test(host)
  );
}
