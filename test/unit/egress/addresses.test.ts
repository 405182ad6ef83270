import fc from "fast-check";
import ipaddr from "ipaddr.js";
import { describe, expect, it } from "vitest";

import { createAddressJudge } from "../../../src/egress/addresses.js";
import type { AddressPrefix, DialRules } from "../../../src/common/ports.js";

const NO_RULES: DialRules = { permit: [], forbid: [] };

const closed = [
  ...["0.0.0.0", "0.1.2.3", "10.1.2.3", "100.64.0.1", "127.0.0.1"],
  ...["127.255.255.254", "169.254.169.254", "172.16.0.1", "172.31.255.255"],
  ...["192.0.0.8", "192.0.2.1", "192.88.99.1", "192.168.1.1", "198.18.0.1"],
  ...["198.19.255.255", "198.51.100.1", "203.0.113.1", "224.0.0.1"],
  ...["168.63.129.16", "::ffff:168.63.129.16", "64:ff9b::a83f:8110"],
  ...["239.255.255.255", "240.0.0.1", "255.255.255.255"],
  ...["::", "::1", "::2", "100::1", "2001::1", "2001:2::1", "2001:db8::1"],
  ...["2002:808:808::1", "3fff::1", "4000::1", "5f00::1", "64:ff9b:1::1"],
  ...["fc00::1", "fd00:ec2::254", "fe80::1", "fe80::1%eth0", "fec0::1"],
  ...["ff02::1", "::ffff:0:808:808", "::8.8.8.8", "::808:808", "", "x"],
];
const open = [
  ...["8.8.8.8", "93.184.215.14", "172.32.0.1", "100.128.0.1", "198.20.0.1"],
  ...["2606:4700::1111", "2a00:1450::1", "::ffff:8.8.8.8", "64:ff9b::808:808"],
];

/** Every way to write an IPv4 address in an IPv6 one, as groups of 16 bits. */
const forms: Readonly<Record<string, (a: string, b: string) => string>> = {
  mapped: (a, b) => `::ffff:${a}:${b}`,
  compatible: (a, b) => `::${a}:${b}`,
  translated: (a, b) => `::ffff:0:${a}:${b}`,
  nat64: (a, b) => `64:ff9b::${a}:${b}`,
  "local nat64": (a, b) => `64:ff9b:1::${a}:${b}`,
  "local nat64 of 48 bits": (a, b) =>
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
  it.each(closed)("keeps %s closed", (address) => {
    expect(createAddressJudge(NO_RULES)(address).isOpen).toBe(false);
  });

  it.each(open)("has %s open", (address) => {
    expect(createAddressJudge(NO_RULES)(address)).toEqual({
      isOpen: true,
      decidedBy: null,
    });
  });

  it.each(Object.keys(forms))(
    "closes each IPv4 address that is closed in its %s form, too",
    (form) => {
      const judge = createAddressJudge(NO_RULES);
      const anyAddress = fc.oneof(
        fc.ipV4(),
        fc.constantFrom(...closed.filter((one) => /^[\d.]+$/u.test(one))),
      );
      fc.assert(
        fc.property(anyAddress, (ipv4) => {
          fc.pre(!judge(ipv4).isOpen);
          const text = embedded(form, ipv4);
          // These two are unspecified and loopback, which are closed by themselves.
          expect(ipaddr.isValid(text)).toBe(true);
          expect(judge(text).isOpen).toBe(false);
        }),
      );
    },
  );

  it.each(Object.keys(forms))(
    "lets a forbid reach into the %s form, whatever is permitted",
    (form) => {
      fc.assert(
        fc.property(fc.ipV4(), (ipv4) => {
          fc.pre(!/^0\.0\.0\.[01]$/u.test(ipv4));
          const judge = createAddressJudge({
            permit: [prefix("0.0.0.0/0"), prefix("::/0")],
            forbid: [prefix(`${ipv4}/32`)],
          });

          expect(judge(embedded(form, ipv4))).toEqual({
            isOpen: false,
            decidedBy: `rule "${ipv4}/32"`,
          });
        }),
      );
    },
  );

  it("opens what a rule permits, and nothing beside it", () => {
    const judge = createAddressJudge({
      permit: [prefix("10.1.0.0/16"), prefix("fd00::/8")],
      forbid: [prefix("10.1.2.0/24"), prefix("8.8.8.8/32")],
    });

    expect(judge("10.1.3.4")).toEqual({
      isOpen: true,
      decidedBy: 'rule "10.1.0.0/16"',
    });
    expect(judge("::ffff:10.1.3.4").isOpen).toBe(true);
    expect(judge("64:ff9b::10.1.3.4").isOpen).toBe(true);
    expect(judge("2002:a01:304::1").isOpen).toBe(false);
    expect(judge("fd00::1").isOpen).toBe(true);
    expect(judge("10.2.0.1")).toEqual({
      isOpen: false,
      decidedBy: "range private",
    });
    expect(judge("10.1.2.3")).toEqual({
      isOpen: false,
      decidedBy: 'rule "10.1.2.0/24"',
    });
    expect(judge("8.8.8.8").isOpen).toBe(false);
    expect(judge("8.8.4.4")).toEqual({ isOpen: true, decidedBy: null });
  });
});
