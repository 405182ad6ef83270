import { describe, expect, it } from "vitest";

import { rule, textOf, useRigs } from "./rig.js";

const rigs = useRigs();

/**
 * Known SSRF bypasses. In each test a rule admits the host, and the test client routes every
 * address to a local server, which must not be reached.
 */
const literals = [
  ["IPv4-mapped metadata", "http://[::ffff:a9fe:a9fe]/"],
  ["IPv4-mapped loopback", "http://[::ffff:127.0.0.1]/"],
  ["IPv4-compatible", "http://[::127.0.0.1]/"],
  ["NAT64", "http://[64:ff9b::a9fe:a9fe]/"],
  ["local NAT64", "http://[64:ff9b:1::a9fe:a9fe]/"],
  ["6to4", "http://[2002:7f00:1::]/"],
  ["Teredo", "http://[2001:0:4136:e378:8000:63bf:80ff:fffe]/"],
  ["decimal", "http://2130706433/"],
  ["octal", "http://0177.0.0.1/"],
  ["hexadecimal", "http://0x7f.1/"],
  ["two-part IPv4", "http://127.1/"],
  ["unspecified", "http://0.0.0.0/"],
  ["unspecified IPv6", "http://[::]/"],
  ["loopback IPv6", "http://[::1]/"],
  ["metadata", "http://169.254.169.254/latest/meta-data/"],
  ["metadata with trailing dots", "http://169.254.169.254../"],
  ["private", "http://10.0.0.1/"],
  ["unique local", "http://[fd00:ec2::254]/"],
] as const;

const records = [
  ["mapped metadata", ["::ffff:169.254.169.254"]],
  ["mapped loopback", ["::ffff:127.0.0.1"]],
  ["NAT64 metadata", ["64:ff9b::169.254.169.254"]],
  ["loopback", ["127.0.0.1"]],
  ["public and private", ["93.184.215.14", "10.0.0.1"]],
  ["private and public", ["::1", "2606:4700::1111"]],
  ["link-local with a zone", ["fe80::1%eth0"]],
] as const;

const invalidUrls = [
  ["a backslash", "http://api.example.com\\@evil.test/", "a backslash"],
  ["a user name", "http://api.example.com@evil.test/", "a user or a password"],
  ["a password", "http://:hunter2@api.example.com/", "a user or a password"],
  ["two trailing dots", "http://api.example.com../", "no rule for host"],
  ["an unsupported scheme", "ftp://api.example.com/", 'got "ftp"'],
  ["no scheme", "api.example.com/v1", "not valid"],
  [
    "excessive length",
    `http://api.example.com/${"a".repeat(9_000)}`,
    "longer than",
  ],
  ["another host", "http://evil.test/", 'no rule for host "evil.test"'],
  [
    "a suffix after the permitted host",
    "http://api.example.com.evil.test/",
    "no rule for host",
  ],
  [
    "a prefix before the permitted host",
    "http://xapi.example.com/",
    "no rule for host",
  ],
  ["another port", "http://api.example.com:81/", "admits http on port 81"],
  [
    "a scheme that no rule permits",
    "https://api.example.com/",
    "admits https on port 443",
  ],
] as const;

/** Paths that some servers normalize to a different path. */
const ambiguous = [
  ["percent-encoded slash", "http://api.example.com/v1/..%2fadmin"],
  ["percent-encoded backslash", "http://api.example.com/v1/..%5Cadmin"],
  ["percent-encoded dot segment", "http://api.example.com/v1/%252e/%2e%2Ex"],
  ["dot segment with parameters", "http://api.example.com/v1/..;x/admin"],
] as const;

describe("egress/egress: SSRF protection", () => {
  it.each(ambiguous)(
    "admits a path with a %s only under a rule without a path prefix",
    async (_, url) => {
      const narrow = rule({ pathPrefix: "/v1/" });
      const rig = await rigs.http((_, response) => response.end("reached"), {
        rules: [narrow],
      });
      const open = await rigs.http((_, response) => response.end("reached"));

      expect(textOf(await rig.send({ url }))).toContain("no rule for host");
      expect(rig.dialled).toEqual([]);
      expect((await open.send({ url })).kind).toBe("response");
    },
  );

  it.each(literals)(
    "does not connect to a blocked IP literal (%s): %s",
    async (_, url) => {
      const { hostname } = new URL(url);
      const host = hostname.replace(/^\[|\]$|\.+$/gu, "");
      const rig = await rigs.http((_, response) => response.end("reached"), {
        rules: [rule({ host })],
      });

      const result = await rig.send({ url });

      expect(result.kind).toBe("refused");
      expect(textOf(result)).toMatch(/^sandbox\.egress: [^\n]*an IP address/u);
      expect(textOf(result)).not.toContain(host);
      expect(rig.dialled).toEqual([]);
      expect(rigs.servers.connections).toBe(0);
      expect(rig.outcomes).toEqual(["refused"]);
    },
  );

  it.each(records)(
    "does not connect to a hostname that resolves to a blocked address: %s",
    async (_, addresses) => {
      const rig = await rigs.http((_, response) => response.end("reached"), {
        names: { "api.example.com": [addresses] },
      });

      const result = await rig.send({ url: "http://api.example.com/" });

      expect(textOf(result)).toBe(
        'sandbox.egress: host "api.example.com" resolves to an address that is blocked for modules',
      );
      expect(rig.dialled).toEqual([]);
      expect(rigs.servers.connections).toBe(0);
      expect(rig.lines).toHaveLength(1);
      expect(addresses).toContain(rig.lines[0]?.fields["address"]);
      expect(rig.lines[0]?.fields["addressBy"]).toMatch(/^range \w+$/u);
    },
  );

  it.each(invalidUrls)("refuses a URL with %s", async (_, url, reason) => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    const result = await rig.send({ url });

    expect(result.kind).toBe("refused");
    expect(textOf(result)).toContain(reason);
    expect(rig.lookedUp).toEqual([]);
    expect(rigs.servers.connections).toBe(0);
  });

  it("blocks DNS rebinding by resolving once per connection and checking every result", async () => {
    const rig = await rigs.http(
      (_, response) => {
        response.writeHead(200, { connection: "close" });
        response.end("reached");
      },
      {
        names: { "api.example.com": [["93.184.215.14"], ["127.0.0.1"]] },
      },
    );

    const first = await rig.send({ url: "http://api.example.com/" });
    expect(textOf(first)).toBe("reached");
    expect(rig.lookedUp).toHaveLength(1);
    expect(rig.dialled).toEqual(["93.184.215.14:80"]);

    const second = await rig.send({ url: "http://api.example.com/" });
    expect(second.kind).toBe("refused");
    expect(rig.dialled).toHaveLength(1);
    expect(rigs.servers.connections).toBe(1);
  });
});
