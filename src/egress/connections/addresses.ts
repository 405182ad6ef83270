import ipaddr from "ipaddr.js";

import type { AddressPrefix, DialRules } from "../../common/ports.js";

type Address = ipaddr.IPv4 | ipaddr.IPv6;

export interface AddressDecision {
  readonly isAllowed: boolean;
  /**
   * The `dialAddress` rule that allowed or blocked the address, or the name of the range that is
   * blocked by default. Logged for the operator.
   */
  readonly decidedBy: string | null;
}

/** Decides whether a module may connect to an IP address. */
export type AddressFilter = (address: string) => AddressDecision;

/** The global unicast range, which holds all public IPv6 addresses. */
const GLOBAL_IPV6 = ipaddr.IPv6.parseCIDR("2000::/3");
/** IPv4-compatible addresses. The range includes the unspecified and loopback addresses. */
const COMPATIBLE_IPV6 = ipaddr.IPv6.parseCIDR("::/96");
/** The well-known NAT64 prefix, through which IPv6-only networks reach IPv4 servers. */
const NAT64 = ipaddr.IPv6.parseCIDR("64:ff9b::/96");
/** Azure's WireServer: a public address that serves a VM's configuration and certificates. */
const AZURE_PLATFORM = "168.63.129.16";

/**
 * SSRF protection. An address is allowed if it is public or a rule permits it, and no rule forbids
 * it. An IPv6 address that embeds an IPv4 address is allowed only if both are, because the kernel
 * or a translator may deliver the packet to the IPv4 address.
 */
export function createAddressFilter(rules: DialRules): AddressFilter {
  const forbids = rules.forbid.map(parsePrefix);
  const permits = rules.permit.map(parsePrefix);

  return (text) => {
    if (!ipaddr.isValid(text))
      return { isAllowed: false, decidedBy: "invalid" };
    const address = ipaddr.parse(withoutDots(text));
    const embedded =
      address instanceof ipaddr.IPv6 ? embeddedIpv4(address) : [];
    const all = [address, ...embedded];
    const forbid = forbids.find((rule) => all.some((one) => isIn(one, rule)));
    if (forbid !== undefined)
      return { isAllowed: false, decidedBy: `rule ${forbid.rule}` };
    let decidedBy: string | null = null;
    for (const one of all.filter((one) => !isPublic(one))) {
      const permit = permits.find((rule) => isIn(one, rule));
      if (permit === undefined)
        return { isAllowed: false, decidedBy: `range ${rangeOf(one)}` };
      decidedBy ??= `rule ${permit.rule}`;
    }
    return { isAllowed: true, decidedBy };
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

function isPublic(address: Address): boolean {
  const range = address.range();
  if (address instanceof ipaddr.IPv4)
    return range === "unicast" && address.toString() !== AZURE_PLATFORM;
  // For IPv4-mapped and NAT64 addresses, only the embedded IPv4 address determines the result.
  if (range === "ipv4Mapped" || address.match(NAT64)) return true;
  return range === "unicast" && address.match(GLOBAL_IPV6);
}

function rangeOf(address: Address): string {
  if (address.toString() === AZURE_PLATFORM) return "azurePlatform";
  const range = address.range();
  return range === "unicast" ? "unassigned" : range;
}

/**
 * Rewrites a dotted IPv4 suffix as hex. Resolvers return `::127.0.0.1`, which ipaddr.js wrongly
 * parses as IPv4-mapped.
 */
function withoutDots(text: string): string {
  const url = `http://[${text}]`;
  return URL.parse(url)?.hostname.slice(1, -1) ?? text;
}

function embeddedIpv4(address: ipaddr.IPv6): ipaddr.IPv4[] {
  const range = address.range();
  const bytes = address.toByteArray();
  const last = bytes.slice(12);
  if (range === "unspecified" || range === "loopback") return [];
  if (range === "rfc6052") return [new ipaddr.IPv4(nat64Ipv4(bytes))];
  if (range === "6to4") return [new ipaddr.IPv4(bytes.slice(2, 6))];
  if (range === "teredo") {
    // Teredo embeds the server's address and the client's address with its bits inverted.
    const client = last.map((byte) => byte ^ 0xff);
    return [new ipaddr.IPv4(bytes.slice(4, 8)), new ipaddr.IPv4(client)];
  }
  const isIpv4 =
    range === "ipv4Mapped" ||
    range === "rfc6145" ||
    address.match(COMPATIBLE_IPV6);
  return isIpv4 ? [new ipaddr.IPv4(last)] : [];
}

/**
 * Extracts the IPv4 address per RFC 6052 section 2.2. After a /48 prefix, the address skips byte 8
 * and is followed by zeros.
 */
function nat64Ipv4(bytes: readonly number[]): number[] {
  const hasPrefix48 =
    bytes[5] === 1 && bytes.slice(11).every((byte) => byte === 0);
  return hasPrefix48
    ? [...bytes.slice(6, 8), ...bytes.slice(9, 11)]
    : bytes.slice(12);
}
