import { createServer } from "node:https";
import { createSecureContext, type TLSSocket } from "node:tls";

import { beforeAll, describe, expect, it } from "vitest";

import { silentLogger } from "../../../src/runtime/noop.js";
import { createEgress } from "../../../src/egress/index.js";
import {
  createCertificateAuthorities,
  type CertificateAuthorities,
} from "../../support/harness/certificates.js";
import { buildRequest, rule, textOf, useRigs } from "../rig.js";

const rigs = useRigs();
const addresses = Array.from({ length: 20 }, (_, i) => `93.184.215.${i + 1}`);

let cas: CertificateAuthorities;
let ca: string;

beforeAll(() => {
  cas = createCertificateAuthorities();
  ca = cas.authority("egress");
});

/**
 * A test egress client whose server has a certificate for `altNames` and responds with the SNI name
 * that it received.
 */
async function secureRig(altNames: string, options: object = {}) {
  const server = createServer(
    cas.leaf({ authority: "egress", altNames }),
    (request, response) => {
      response.end(String((request.socket as TLSSocket).servername));
    },
  );
  return rigs.add(await rigs.servers.add(server), {
    rules: [rule({ scheme: "https" })],
    secureContext: createSecureContext({ ca }),
    ...options,
  });
}

describe("egress/dial", () => {
  it("verifies the certificate against the hostname and sends it as SNI", async () => {
    const rig = await secureRig("DNS:api.example.com");

    const result = await rig.send({ url: "https://api.example.com/" });

    expect(textOf(result)).toBe("api.example.com");
    expect(rig.dialled).toEqual(["93.184.215.14:443"]);
  });

  it.each(["DNS:other.example.com", "IP:93.184.215.14,IP:127.0.0.1"])(
    "refuses a certificate for %s",
    async (altNames) => {
      const rig = await secureRig(altNames);

      const result = await rig.send({ url: "https://api.example.com/" });

      expect(textOf(result)).toBe(
        'sandbox.egress: TLS with host "api.example.com" failed (ERR_TLS_CERT_ALTNAME_INVALID)',
      );
      expect(rig.outcomes).toEqual(["error"]);
      await expect.poll(() => rigs.servers.openConnections).toBe(0);
    },
  );

  it("refuses a certificate from an untrusted CA", async () => {
    const rig = await secureRig("DNS:api.example.com", {
      secureContext: createSecureContext(),
    });

    const result = await rig.send({ url: "https://api.example.com/" });

    expect(textOf(result)).toMatch(
      /failed \([A-Z_]*(?:CERT|VERIFY)[A-Z_]*\): .* --egress-ca$/u,
    );
  });

  it("verifies the certificate against the IP address when the URL has one", async () => {
    const rules = [rule({ scheme: "https", host: "93.184.215.14" })];
    const good = await secureRig("IP:93.184.215.14", { rules });
    const bad = await secureRig("IP:127.0.0.1,DNS:localhost", { rules });
    const url = "https://93.184.215.14/";

    expect(textOf(await good.send({ url }))).toBe("false");
    expect(textOf(await bad.send({ url }))).toBe(
      "sandbox.egress: TLS with an IP address failed (ERR_TLS_CERT_ALTNAME_INVALID)",
    );
  });

  it("refuses a redirect from https to http", async () => {
    const server = createServer(
      cas.leaf({
        authority: "egress",
        altNames: "DNS:api.example.com",
      }),
      (_, response) => {
        response.writeHead(302, { location: "http://api.example.com/" });
        response.end();
      },
    );
    const rig = rigs.add(await rigs.servers.add(server), {
      rules: [rule({ scheme: "https" }), rule()],
      secureContext: createSecureContext({ ca }),
    });

    const result = await rig.send({ url: "https://api.example.com/" });

    expect(textOf(result)).toBe(
      "sandbox.egress: redirected: a downgrade from https to http is not allowed",
    );
    expect(rig.dialled).toHaveLength(1);
  });

  it("connects to a hostname that has only IPv6 addresses", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"), {
      names: { "api.example.com": [["2606:4700::1111"]] },
    });

    expect(textOf(await rig.send({ url: "http://api.example.com/" }))).toBe(
      "reached",
    );
    expect(rig.dialled).toEqual(["2606:4700::1111:80"]);
  });

  it("tries each of 20 addresses in turn while connections are refused", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"), {
      names: { "api.example.com": [addresses] },
      refusing: addresses.slice(0, -1),
    });

    expect(textOf(await rig.send({ url: "http://api.example.com/" }))).toBe(
      "reached",
    );
    expect(rig.dialled).toEqual(addresses.map((address) => `${address}:80`));
    expect(rig.lines[0]?.fields["address"]).toBe(addresses.at(-1));
  });

  it("tries the next address when one does not respond", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"), {
      names: { "api.example.com": [addresses] },
      silent: addresses.slice(0, 2),
    });

    expect(textOf(await rig.send({ url: "http://api.example.com/" }))).toBe(
      "reached",
    );
    expect(rig.dialled).toHaveLength(3);
  });

  it("reveals no IP address in the error when every connection is refused", async () => {
    const rig = await rigs.http((_, response) => response.end(), {
      names: { "api.example.com": [addresses] },
      refusing: addresses,
    });

    expect(textOf(await rig.send({ url: "http://api.example.com/" }))).toBe(
      'sandbox.egress: host "api.example.com" could not be reached (ECONNREFUSED)',
    );
    expect(rigs.servers.connections).toBe(0);
  });

  it("uses the system's sockets by default", async () => {
    const port = await rigs.servers.http((_, response) => response.end("hi"));
    const permit = [{ cidr: "127.0.0.0/8", rule: "loopback" }];
    const egress = createEgress({
      clock: { nowMs: () => 0, monotonicMs: () => performance.now() },
      metrics: { egressEnded: () => undefined },
      maxRequests: 100,
      ratePerMinute: 0,
      rateBurst: 0,
    });
    const run = egress.open({
      rules: [rule({ host: "127.0.0.1", port })],
      dial: { permit, forbid: [] },
      digest: `sha256:${"0".repeat(64)}`,
      logger: silentLogger,
    });

    const result = await run.send(
      buildRequest({ url: `http://127.0.0.1:${port}/` }),
      new AbortController().signal,
      () => true,
    );
    await egress.close();

    expect(textOf(result)).toBe("hi");
  });

  it("fails when the hostname has no addresses", async () => {
    const rig = await rigs.http((_, response) => response.end(), {
      names: { "api.example.com": [[]] },
    });

    expect(textOf(await rig.send({ url: "http://api.example.com/" }))).toBe(
      'sandbox.egress: host "api.example.com" has no address',
    );
  });

  it.each([
    ["closes the connection", ""],
    ["speaks another protocol", "220 mail.example.com hunter2\r\n"],
    [
      "truncates the body",
      "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhunter2",
    ],
  ])("fails without quoting the server's bytes when it %s", async (_, text) => {
    const rig = await rigs.tcp((socket) => {
      socket.once("data", () => socket.end(text));
    });

    expect(textOf(await rig.send({ url: "http://api.example.com/" }))).toMatch(
      /^sandbox\.egress: host "api\.example\.com" sent no valid response(?: \([A-Z_]+\))?$/u,
    );
    expect(rigs.servers.connections).toBe(1);
  });
});
