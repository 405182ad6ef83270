import * as fc from "fast-check";
import ipaddr from "ipaddr.js";
import { describe, expect, it } from "vitest";

import { createAddressFilter } from "../../../src/egress/connections/addresses.js";
import type { AddressPrefix, DialRules } from "../../../src/common/ports.js";
import { LOCAL_DIAL_RULES } from "../../../src/runtime/admission.js";

const NO_RULES: DialRules = { permit: [], forbid: [] };

const blocked = [
  "0.0.0.0",
  "0.1.2.3",
  "10.1.2.3",
  "100.64.0.1",
  "127.0.0.1",
  "127.255.255.254",
  "169.254.169.254",
  "172.16.0.1",
  "172.31.255.255",
  "192.0.0.8",
  "192.0.2.1",
  "192.88.99.1",
  "192.168.1.1",
  "198.18.0.1",
  "198.19.255.255",
  "198.51.100.1",
  "203.0.113.1",
  "224.0.0.1",
  "168.63.129.16",
  "::ffff:168.63.129.16",
  "64:ff9b::a83f:8110",
  "239.255.255.255",
  "240.0.0.1",
  "255.255.255.255",
  "::",
  "::1",
  "::2",
  "100::1",
  "2001::1",
  "2001:2::1",
  "2001:db8::1",
  "2002:808:808::1",
  "3fff::1",
  "4000::1",
  "5f00::1",
  "64:ff9b:1::1",
  "fc00::1",
  "fd00:ec2::254",
  "fe80::1",
  "fe80::1%eth0",
  "fec0::1",
  "ff02::1",
  "::ffff:0:808:808",
  "::8.8.8.8",
  "::808:808",
  "",
  "x",
];
const allowed = [
  "8.8.8.8",
  "93.184.215.14",
  "172.32.0.1",
  "100.128.0.1",
  "198.20.0.1",
  "2606:4700::1111",
  "2a00:1450::1",
  "::ffff:8.8.8.8",
  "64:ff9b::808:808",
];

/** Every way to embed an IPv4 address, given as two 16-bit groups, in an IPv6 address. */
const forms: Readonly<Record<string, (a: string, b: string) => string>> = {
  mapped: (a, b) => `::ffff:${a}:${b}`,
  compatible: (a, b) => `::${a}:${b}`,
  translated: (a, b) => `::ffff:0:${a}:${b}`,
  nat64: (a, b) => `64:ff9b::${a}:${b}`,
  "local nat64": (a, b) => `64:ff9b:1::${a}:${b}`,
  "local nat64 /48": (a, b) =>
    `64:ff9b:1:${a}:${b.padStart(4, "0").slice(0, 2)}:${b.padStart(4, "0").slice(2)}00::`,
  "6to4": (a, b) => `2002:${a}:${b}::1`,
  "teredo client": (a, b) => `2001:0:808:808:0:0:${inverted(a)}:${inverted(b)}`,
  "teredo server": (a, b) => `2001:0:${a}:${b}::f7f7:f7f7`,
};

function inverted(group: string): string {
  return (Number.parseInt(group, 16) ^ 0xffff).toString(16);
}

function embedded(form: string, ipv4: string): string {
  const [a = 0, b = 0, c = 0, d = 0] = ipv4.split(".").map(Number);
  const groups = [a * 256 + b, c * 256 + d].map((group) => group.toString(16));
  return forms[form]?.(groups[0] ?? "", groups[1] ?? "") ?? "";
}

function prefix(cidr: string): AddressPrefix {
  return { cidr, rule: `"${cidr}"` };
}

describe("egress/addresses", () => {
  it.each(blocked)("blocks %j by default", (address) => {
    expect(createAddressFilter(NO_RULES)(address).isAllowed).toBe(false);
  });

  it.each(allowed)("allows %j by default", (address) => {
    expect(createAddressFilter(NO_RULES)(address)).toEqual({
      isAllowed: true,
      decidedBy: null,
    });
  });

  it.each(Object.keys(forms))(
    "blocks the %s form of every blocked IPv4 address",
    async (form) => {
      const addressFilter = createAddressFilter(NO_RULES);
      const anyAddress = fc.oneof(
        fc.ipV4(),
        fc.constantFrom(...blocked.filter((one) => /^[\d.]+$/u.test(one))),
      );
      await fc.assert(
        fc.property(anyAddress, (ipv4) => {
          fc.pre(!addressFilter(ipv4).isAllowed);
          const text = embedded(form, ipv4);
          // An invalid address would be blocked for the wrong reason.
          expect(ipaddr.isValid(text)).toBe(true);
          expect(addressFilter(text).isAllowed).toBe(false);
        }),
      );
    },
  );

  it.each(Object.keys(forms))(
    "applies an IPv4 forbid rule to the %s form, despite permit rules",
    async (form) => {
      await fc.assert(
        fc.property(fc.ipV4(), (ipv4) => {
          fc.pre(!/^0\.0\.0\.[01]$/u.test(ipv4));
          const addressFilter = createAddressFilter({
            permit: [prefix("0.0.0.0/0"), prefix("::/0")],
            forbid: [prefix(`${ipv4}/32`)],
          });

          expect(addressFilter(embedded(form, ipv4))).toEqual({
            isAllowed: false,
            decidedBy: `rule "${ipv4}/32"`,
          });
        }),
      );
    },
  );

  it("allows only the ranges that a rule permits and none forbids", () => {
    const addressFilter = createAddressFilter({
      permit: [prefix("10.1.0.0/16"), prefix("fd00::/8")],
      forbid: [prefix("10.1.2.0/24"), prefix("8.8.8.8/32")],
    });

    expect(addressFilter("10.1.3.4")).toEqual({
      isAllowed: true,
      decidedBy: 'rule "10.1.0.0/16"',
    });
    expect(addressFilter("::ffff:10.1.3.4").isAllowed).toBe(true);
    expect(addressFilter("64:ff9b::10.1.3.4").isAllowed).toBe(true);
    expect(addressFilter("2002:a01:304::1").isAllowed).toBe(false);
    expect(addressFilter("fd00::1").isAllowed).toBe(true);
    expect(addressFilter("10.2.0.1")).toEqual({
      isAllowed: false,
      decidedBy: "range private",
    });
    expect(addressFilter("10.1.2.3")).toEqual({
      isAllowed: false,
      decidedBy: 'rule "10.1.2.0/24"',
    });
    expect(addressFilter("8.8.8.8").isAllowed).toBe(false);
    expect(addressFilter("8.8.4.4")).toEqual({
      isAllowed: true,
      decidedBy: null,
    });
  });

  it("allows private but no link-local or metadata addresses for --allow-egress without a policy", () => {
    const local = ["127.0.0.1", "10.1.2.3", "fc00::1"];
    const metadata = ["169.254.169.254", "fe80::1", "fd00:ec2::254"];
    const filter = createAddressFilter(LOCAL_DIAL_RULES);

    expect(
      [...local, ...metadata].filter((ip) => filter(ip).isAllowed),
    ).toEqual(local);
  });
});
