import { createServer } from "node:https";
import { createSecureContext, type TLSSocket } from "node:tls";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { silentLogger } from "../../../src/runtime/noop.js";
import { createEgress } from "../../../src/egress/index.js";
import {
  createCertificateAuthorities,
  type CertificateAuthorities,
} from "../loader/transport/certificates.js";
import { asked, rule, textOf, useRigs } from "./rig.js";

const rigs = useRigs();
const addresses = Array.from({ length: 20 }, (_, i) => `93.184.215.${i + 1}`);

let authorities: CertificateAuthorities;
let ca: string;

beforeAll(() => {
  authorities = createCertificateAuthorities();
  ca = authorities.authority("egress");
});
afterAll(() => authorities.remove());

/** A rig whose listener has a certificate for `altNames`, and says which name it was asked for. */
async function secureRig(altNames: string, options: object = {}) {
  const server = createServer(
    authorities.leaf({ authority: "egress", altNames }),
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
  it("judges the certificate for the name, and sends it", async () => {
    const rig = await secureRig("DNS:api.example.com");

    const answer = await rig.ask({ url: "https://api.example.com/" });

    expect(textOf(answer)).toBe("api.example.com");
    expect(rig.dialled).toEqual(["93.184.215.14:443"]);
  });

  it.each(["DNS:other.example.com", "IP:93.184.215.14,IP:127.0.0.1"])(
    "refuses a certificate for %s",
    async (altNames) => {
      const rig = await secureRig(altNames);

      const answer = await rig.ask({ url: "https://api.example.com/" });

      expect(textOf(answer)).toBe(
        'sandbox.egress: TLS with host "api.example.com" failed (ERR_TLS_CERT_ALTNAME_INVALID)',
      );
      expect(rig.outcomes).toEqual(["error"]);
      await expect.poll(() => rigs.servers.openConnections).toBe(0);
    },
  );

  it("refuses a certificate of an authority that nobody trusts", async () => {
    const rig = await secureRig("DNS:api.example.com", {
      secureContext: createSecureContext(),
    });

    const answer = await rig.ask({ url: "https://api.example.com/" });

    expect(textOf(answer)).toMatch(
      /failed \([A-Z_]*(?:CERT|VERIFY)[A-Z_]*\): .* --egress-ca$/u,
    );
  });

  it("judges the certificate of an address for the address", async () => {
    const rules = [rule({ scheme: "https", host: "93.184.215.14" })];
    const good = await secureRig("IP:93.184.215.14", { rules });
    const bad = await secureRig("IP:127.0.0.1,DNS:localhost", { rules });
    const url = "https://93.184.215.14/";

    expect(textOf(await good.ask({ url }))).toBe("false");
    expect(textOf(await bad.ask({ url }))).toBe(
      "sandbox.egress: TLS with an IP address failed (ERR_TLS_CERT_ALTNAME_INVALID)",
    );
  });

  it("never goes from https to http", async () => {
    const server = createServer(
      authorities.leaf({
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

    const answer = await rig.ask({ url: "https://api.example.com/" });

    expect(textOf(answer)).toBe(
      "sandbox.egress: redirected: it leads from https to http",
    );
    expect(rig.dialled).toHaveLength(1);
  });

  it("reaches a name that has IPv6 addresses only", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"), {
      names: { "api.example.com": [["2606:4700::1111"]] },
    });

    expect(textOf(await rig.ask({ url: "http://api.example.com/" }))).toBe(
      "reached",
    );
    expect(rig.dialled).toEqual(["2606:4700::1111:80"]);
  });

  it("tries the next of 20 addresses when one refuses", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"), {
      names: { "api.example.com": [addresses] },
      refusing: addresses.slice(0, -1),
    });

    expect(textOf(await rig.ask({ url: "http://api.example.com/" }))).toBe(
      "reached",
    );
    expect(rig.dialled).toEqual(addresses.map((address) => `${address}:80`));
    expect(rig.lines[0]?.fields["address"]).toBe(addresses.at(-1));
  });

  it("does not wait for an address that says nothing", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"), {
      names: { "api.example.com": [addresses] },
      silent: addresses.slice(0, 2),
    });

    expect(textOf(await rig.ask({ url: "http://api.example.com/" }))).toBe(
      "reached",
    );
    expect(rig.dialled).toHaveLength(3);
  });

  it("says no address when none of them answers", async () => {
    const rig = await rigs.http((_, response) => response.end(), {
      names: { "api.example.com": [addresses] },
      refusing: addresses,
    });

    expect(textOf(await rig.ask({ url: "http://api.example.com/" }))).toBe(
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
      ratePerMinute: 0,
      rateBurst: 0,
    });
    const run = egress.open({
      rules: [rule({ host: "127.0.0.1", port })],
      dial: { permit, forbid: [] },
      digest: `sha256:${"0".repeat(64)}`,
      logger: silentLogger,
    });

    const answer = await run.ask(
      asked({ url: `http://127.0.0.1:${port}/` }),
      new AbortController().signal,
      () => true,
    );
    await egress.close();

    expect(textOf(answer)).toBe("hi");
  });

  it("says when a name has no address", async () => {
    const rig = await rigs.http((_, response) => response.end(), {
      names: { "api.example.com": [[]] },
    });

    expect(textOf(await rig.ask({ url: "http://api.example.com/" }))).toBe(
      'sandbox.egress: host "api.example.com" has no address',
    );
  });

  it.each([
    ["closes the connection", ""],
    ["speaks something else", "220 mail.example.com hunter2\r\n"],
    ["ends early", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhunter2"],
  ])("says that a server %s, and not what it sent", async (_, text) => {
    const rig = await rigs.tcp((socket) => {
      socket.once("data", () => socket.end(text));
    });

    expect(textOf(await rig.ask({ url: "http://api.example.com/" }))).toMatch(
      /^sandbox\.egress: host "api\.example\.com" sent no valid response(?: \([A-Z_]+\))?$/u,
    );
    expect(rigs.servers.connections).toBe(1);
  });
});
