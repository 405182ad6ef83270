/** The error of host.ts for an IPv6 address that embeds an IPv4 address. */
export const embeddedIpv4 = (host: string) =>
  `host "${host}" is an IPv6 address with an IPv4 address inside, write the IPv4 address`;
