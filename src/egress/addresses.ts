import ipaddr from "ipaddr.js";

import type { AddressPrefix, DialRules } from "../common/ports.js";

type Address = ipaddr.IPv4 | ipaddr.IPv6;

/** What the operator's log says of an address beside itself. */
export interface Verdict {
  readonly isOpen: boolean;
  /** The `dialAddress` rule that decided, or the name of the range that is closed by default. */
  readonly decidedBy: string | null;
}

/** Judges an address as text. */
export type AddressJudge = (address: string) => Verdict;

/** All that was given out, or ever will be, for the whole Internet. */
const GLOBAL_IPV6 = ipaddr.IPv6.parseCIDR("2000::/3");
/** IPv4-compatible, with the unspecified address and loopback. */
const COMPATIBLE_IPV6 = ipaddr.IPv6.parseCIDR("::/96");
/** What an IPv6-only network reaches IPv4 servers by. */
const NAT64 = ipaddr.IPv6.parseCIDR("64:ff9b::/96");
/** Azure's WireServer: a public address that serves a VM's configuration and certificates. */
const AZURE_PLATFORM = "168.63.129.16";

/**
 * An address is open when it is one of the whole Internet, or a rule permits it, and no rule forbids
 * it. One with an IPv4 address inside is open when both are: a translator on the way, or the system,
 * may send the packet there.
 */
export function createAddressJudge(rules: DialRules): AddressJudge {
  const forbids = rules.forbid.map(parsePrefix);
  const permits = rules.permit.map(parsePrefix);

  return (text) => {
    if (!ipaddr.isValid(text)) return { isOpen: false, decidedBy: "invalid" };
    const address = ipaddr.parse(withoutDots(text));
    const inside = address instanceof ipaddr.IPv6 ? ipv4Inside(address) : [];
    const all = [address, ...inside];
    const forbid = forbids.find((rule) => all.some((one) => isIn(one, rule)));
    if (forbid !== undefined)
      return { isOpen: false, decidedBy: `rule ${forbid.rule}` };
    let decidedBy: string | null = null;
    for (const one of all.filter((one) => !isOpenByDefault(one))) {
      const permit = permits.find((rule) => isIn(one, rule));
      if (permit === undefined)
        return { isOpen: false, decidedBy: `range ${rangeOf(one)}` };
      decidedBy ??= `rule ${permit.rule}`;
    }
    return { isOpen: true, decidedBy };
  };
}

interface Prefix {
  readonly rule: string;
  readonly range: [Address, number];
}

function parsePrefix({ cidr, rule }: AddressPrefix): Prefix {
  return { rule, range: ipaddr.parseCIDR(cidr) };
}

function isIn(address: Address, { range: [network, bits] }: Prefix): boolean {
  return address.kind() === network.kind() && address.match(network, bits);
}

function isOpenByDefault(address: Address): boolean {
  const range = address.range();
  if (address instanceof ipaddr.IPv4)
    return range === "unicast" && address.toString() !== AZURE_PLATFORM;
  // These two are as open as the IPv4 address inside.
  if (range === "ipv4Mapped" || address.match(NAT64)) return true;
  return range === "unicast" && address.match(GLOBAL_IPV6);
}

function rangeOf(address: Address): string {
  if (address.toString() === AZURE_PLATFORM) return "azurePlatform";
  const range = address.range();
  return range === "unicast" ? "unassigned" : range;
}

/** `::127.0.0.1`, which resolvers write, is IPv4-mapped to ipaddr.js, and is not. */
function withoutDots(text: string): string {
  const url = `http://[${text}]`;
  return URL.canParse(url) ? new URL(url).hostname.slice(1, -1) : text;
}

function ipv4Inside(address: ipaddr.IPv6): ipaddr.IPv4[] {
  const range = address.range();
  const bytes = address.toByteArray();
  const last = bytes.slice(12);
  if (range === "unspecified" || range === "loopback") return [];
  if (range === "rfc6052") return [new ipaddr.IPv4(translated(bytes))];
  if (range === "6to4") return [new ipaddr.IPv4(bytes.slice(2, 6))];
  if (range === "teredo") {
    // The server that relays, and the client, which is written inverted.
    const client = last.map((byte) => byte ^ 0xff);
    return [new ipaddr.IPv4(bytes.slice(4, 8)), new ipaddr.IPv4(client)];
  }
  const isIpv4 =
    range === "ipv4Mapped" ||
    range === "rfc6145" ||
    address.match(COMPATIBLE_IPV6);
  return isIpv4 ? [new ipaddr.IPv4(last)] : [];
}

/** RFC 6052, 2.2: behind a prefix of 48 bits the IPv4 address goes around byte 8, and zeros follow. */
function translated(bytes: readonly number[]): number[] {
  const isBehind48Bits =
    bytes[5] === 1 && bytes.slice(11).every((byte) => byte === 0);
  return isBehind48Bits
    ? [...bytes.slice(6, 8), ...bytes.slice(9, 11)]
    : bytes.slice(12);
}
