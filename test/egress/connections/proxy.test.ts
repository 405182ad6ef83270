import type { IncomingHttpHeaders, RequestListener } from "node:http";
import { createServer } from "node:https";
import { createSecureContext } from "node:tls";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { EgressFailure } from "../../../src/egress/failure.js";
import { parseProxy, readProxyBypass } from "../../../src/util/proxies.js";
import { startConnectProxy } from "../../support/connect-proxy.js";
import {
  type CertificateAuthorities,
  createCertificateAuthorities,
} from "../../support/harness/certificates.js";
import { type RigOptions, rule, textOf, useRigs } from "../rig.js";

const PROXY_ADDRESS = "10.0.0.9";
const NOT_FOUND = Object.assign(new Error("no such name"), {
  code: "ENOTFOUND",
});
const rigs = useRigs();

let cas: CertificateAuthorities;
let ca: string;

beforeAll(() => {
  cas = createCertificateAuthorities();
  ca = cas.authority("corporate");
});

function proxyOptions(
  {
    url = "http://me:hunter2@proxy.corp:3128",
    noProxy = "",
    resolvesNames = false,
  } = {},
  names: RigOptions["names"] = {},
) {
  const server = parseProxy(url);
  if (server === null) throw new Error("invalid proxy URL");
  const isBypassed = readProxyBypass({ NO_PROXY: noProxy });
  return {
    proxy: { server, isBypassed, resolvesNames },
    names: { "proxy.corp": [[PROXY_ADDRESS]], ...names },
  };
}

/** An HTTPS server for api.example.com behind a CONNECT proxy. */
async function tunnelRig(
  listener: RequestListener,
  options: Partial<RigOptions> = {},
  { isTls = false, status = 200 } = {},
) {
  const leaf = (name: string) =>
    cas.leaf({ authority: "corporate", altNames: `DNS:${name}` });
  const port = await rigs.servers.add(
    createServer(leaf("api.example.com"), listener),
  );
  const proxy = await startConnectProxy(
    () => (status === 200 ? { port } : { status }),
    isTls ? leaf("proxy.corp") : undefined,
  );
  onTestFinished(() => proxy.stop());
  const rig = rigs.add(Number(proxy.authority.split(":")[1]), {
    rules: [
      rule({ scheme: "https" }),
      rule({ scheme: "https", host: "db.example.com" }),
    ],
    secureContext: createSecureContext({ ca }),
    ...proxyOptions(),
    ...options,
  });
  return { proxy, rig };
}

const hello: RequestListener = (request, response) =>
  response.end(`hello ${request.headers["proxy-authorization"] ?? "-"}`);
const API = { url: "https://api.example.com/" };

describe("egress proxy: https", () => {
  it.each(["http", "https"])(
    "tunnels by hostname through an %s proxy, and sends the proxy credentials only to the proxy",
    async (scheme) => {
      const url = `${scheme}://me:hunter2@proxy.corp:3128`;
      const { proxy, rig } = await tunnelRig(hello, proxyOptions({ url }), {
        isTls: scheme === "https",
      });

      expect(textOf(await rig.send(API))).toBe("hello -");

      expect(rig.dialled).toEqual([`${PROXY_ADDRESS}:3128`]);
      expect(proxy.targets).toEqual(["api.example.com:443"]);
      expect(proxy.logins).toEqual(["me:hunter2"]);
      expect(rig.lines.at(-1)?.fields).toMatchObject({
        address: "93.184.215.14",
        proxy: `${scheme}://proxy.corp:3128`,
      });
      expect(JSON.stringify(rig.lines)).not.toContain("hunter2");
    },
  );

  it.each([
    ["https://other.example.com/", "no rule for host"],
    ["https://db.example.com/", "is blocked for modules"],
  ])(
    "refuses %s before contacting the proxy, also as a redirect target",
    async (url, want) => {
      const { proxy, rig } = await tunnelRig(
        (_, response) => response.writeHead(302, { location: url }).end(),
        proxyOptions(
          { resolvesNames: true },
          { "db.example.com": [["10.1.2.3"]] },
        ),
      );

      expect(textOf(await rig.send({ url }))).toContain(want);
      expect(rig.dialled).toEqual([]);
      expect(textOf(await rig.send(API))).toContain(want);
      expect(proxy.targets).toEqual(["api.example.com:443"]);
    },
  );

  it.each([
    {
      name: "fails for an unknown hostname when the proxy does not resolve hostnames",
      resolvesNames: false,
      error: NOT_FOUND,
      want: "was not found (ENOTFOUND)",
    },
    {
      name: "tunnels to an unknown hostname when the proxy resolves hostnames",
      resolvesNames: true,
      error: NOT_FOUND,
      want: "hello",
    },
    {
      name: "fails on a DNS queue timeout even when the proxy resolves hostnames",
      resolvesNames: true,
      error: new EgressFailure("error", "the lookup queue timed out"),
      want: "queue timed out",
    },
  ])("$name", async ({ error, resolvesNames, want }) => {
    const { proxy, rig } = await tunnelRig(hello, {
      ...proxyOptions({ resolvesNames }),
      lookupErrors: { "api.example.com": error },
    });

    expect(textOf(await rig.send(API))).toContain(want);
    expect(proxy.targets).toHaveLength(want === "hello" ? 1 : 0);
  });

  it.each([
    [403, "(HTTP 403)"],
    [407, "(HTTP 407): check the credentials in --egress-proxy"],
  ])("reports status %i from the proxy", async (status, want) => {
    const { rig } = await tunnelRig(hello, {}, { status });

    expect(textOf(await rig.send(API))).toBe(
      `sandbox.egress: the egress proxy did not connect to host "api.example.com" ${want}`,
    );
  });

  it("verifies the server's certificate, and names --egress-ca", async () => {
    const { rig } = await tunnelRig(hello, {
      secureContext: createSecureContext(),
    });

    expect(textOf(await rig.send(API))).toMatch(
      /TLS with host "api.example.com" failed .*--egress-ca$/u,
    );
  });

  it("hides the hostname of an unreachable proxy from the module", async () => {
    const { rig } = await tunnelRig(hello, { refusing: [PROXY_ADDRESS] });

    expect(textOf(await rig.send(API))).toBe(
      "sandbox.egress: the egress proxy could not be reached (ECONNREFUSED)",
    );
  });

  it("closes the connection to a proxy that never responds", async () => {
    let onClose = (): void => undefined;
    const closed = new Promise<void>((resolve) => (onClose = resolve));
    const rig = await rigs.tcp(
      (socket) => socket.resume().on("close", onClose),
      {
        rules: [rule({ scheme: "https" })],
        ...proxyOptions(),
      },
    );

    const result = await rig.send({ ...API, timeouts: { connectMs: 300 } });

    expect(result).toMatchObject({ timeout: "connect" });
    await closed;
  });
});

describe("egress proxy: http", () => {
  async function forwardRig(options: Partial<RigOptions>, status = 200) {
    const received: { url?: string; headers: IncomingHttpHeaders }[] = [];
    const rig = await rigs.http(({ headers, url }, response) => {
      received.push({ headers, ...(url !== undefined && { url }) });
      response.writeHead(status).end("body");
    }, options);
    return { received, rig };
  }
  const request = {
    url: "http://api.example.com/a?b",
    headers: [["Proxy-Authorization", "from the module"]],
  } as const;

  it.each([
    ["http://me:hunter2@proxy.corp:3128", `Basic ${btoa("me:hunter2")}`],
    ["http://proxy.corp:3128", undefined],
  ])(
    "sends the absolute URL, and only the credentials in the proxy URL, to %s",
    async (url, want) => {
      const { received, rig } = await forwardRig(proxyOptions({ url }));

      expect(textOf(await rig.send(request))).toBe("body");

      expect(rig.dialled).toEqual([`${PROXY_ADDRESS}:3128`]);
      expect(received).toMatchObject([
        { url: request.url, headers: { host: "api.example.com" } },
      ]);
      expect(received[0]?.headers["proxy-authorization"]).toBe(want);
    },
  );

  it("fails on 407 instead of returning the proxy's challenge", async () => {
    const { rig } = await forwardRig(proxyOptions(), 407);

    expect(textOf(await rig.send(request))).toContain("(HTTP 407)");
  });

  it("connects directly to a host in NO_PROXY, without the credentials", async () => {
    const { received, rig } = await forwardRig(
      proxyOptions({ noProxy: ".example.com" }),
    );

    await rig.send({ url: request.url });

    expect(rig.dialled).toEqual(["93.184.215.14:80"]);
    expect(received).toMatchObject([{ url: "/a?b" }]);
    expect(received[0]?.headers).not.toHaveProperty("proxy-authorization");
  });
});
