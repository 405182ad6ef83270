import { createServer } from "node:https";
import { afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { withRedirects } from "../../../src/loader/transport/redirects.js";
import { readProxies } from "../../../src/util/proxies.js";
import type { Transport } from "../../../src/loader/transport/transport.js";
import { createTransport } from "../../../src/loader/transport/undici-transport.js";
import {
  type ConnectProxy,
  startConnectProxy,
} from "../../support/connect-proxy.js";
import {
  type CertificateAuthorities,
  createCertificateAuthorities,
  type KeyPair,
} from "../../support/harness/certificates.js";
import { scopeWithoutDeadline, get } from "./doubles.js";
import { createServers, type Servers } from "./servers.js";

const clock = { nowMs: () => 0, monotonicMs: () => 0 };

let authorities: CertificateAuthorities;
let ca: string;
let leaf: KeyPair;
let servers: Servers;
/** Resources to close after each test. */
let open: { close(): Promise<void> }[];

describe("loader/transport/tunnel", () => {
  beforeAll(() => {
    authorities = createCertificateAuthorities();
    ca = authorities.authority("one");
    leaf = authorities.leaf({
      authority: "one",
      altNames: "DNS:reg.test,DNS:localhost",
    });
  });
  beforeEach(() => {
    servers = createServers();
    open = [];
  });
  afterEach(async () => {
    await Promise.all(open.map((each) => each.close()));
    await servers.close();
  });

  it("tunnels to https and http servers, reusing one connection for each", async () => {
    const tls = await serveTls();
    const plain = await servers.http((_, response) => response.end("plain"));
    const proxy = await start((target) => ({
      port: target === "reg.test:443" ? tls : plain,
    }));
    const transport = create({
      HTTPS_PROXY: `http://me:hunter2@${proxy.authority}`,
      HTTP_PROXY: proxy.authority,
    });

    for (let i = 0; i < 2; i++) {
      expect(await textOf(transport, "https://reg.test/")).toBe("reg.test");
      expect(await textOf(transport, "http://plain.test:81/")).toBe("plain");
    }

    expect(proxy.targets).toEqual(["reg.test:443", "plain.test:81"]);
    expect(proxy.logins).toEqual(["me:hunter2", null]);
  });

  it("connects to an https proxy only if its CA is trusted", async () => {
    const port = await serveTls();
    const proxy = await start(() => ({ port }), leaf);
    const env = { HTTPS_PROXY: `https://${proxy.authority}` };

    expect(
      await textOf(create(env, { localhost: ca }), "https://reg.test/"),
    ).toBe("reg.test");
    await expect(
      textOf(create(env), "https://reg.test/"),
    ).rejects.toMatchObject({ code: "tls-failed" });
  });

  it.each([
    {
      name: "untrusted",
      host: "localhost",
      want: "does not verify, --registry-ca names a CA",
    },
    {
      name: "for another host",
      host: "127.0.0.1",
      want: "is for another host",
    },
  ])(
    "names the proxy in the error when its certificate is $name",
    async ({ host, want }) => {
      const proxy = await start(() => ({ status: 500 }), leaf);
      const url = `https://${proxy.authority.replace("localhost", host)}`;
      const transport = create({ HTTPS_PROXY: url }, { "127.0.0.1": ca });

      await expect(
        textOf(transport, "https://reg.test/"),
      ).rejects.toMatchObject({
        code: "tls-failed",
        message: expect.stringContaining(
          `the proxy ${url}: the TLS certificate ${want}`,
        ) as string,
      });
    },
  );

  it("treats a proxy that closes the connection as an outage", async () => {
    const port = await servers.tcp((socket) =>
      socket.once("data", () => socket.end()),
    );
    const transport = create({ HTTPS_PROXY: `127.0.0.1:${port}` });

    await expect(textOf(transport, "https://reg.test/")).rejects.toMatchObject({
      code: "registry-unreachable",
    });
  });

  it.each([
    { status: 403, scheme: "http" },
    { status: 405, scheme: "https" },
  ])(
    "forwards plain HTTP when an $scheme proxy refuses CONNECT with $status",
    async ({ scheme, status }) => {
      const port = await servers.http(({ headers }, response) =>
        response.end(headers.host),
      );
      const proxy = await start(
        (_, kind) => (kind === "connect" ? { status } : { port }),
        scheme === "https" ? leaf : undefined,
      );
      const url = `${scheme}://me:hunter2@${proxy.authority}`;
      const transport = create(
        { HTTP_PROXY: url, HTTPS_PROXY: url },
        { localhost: ca },
      );

      for (const path of ["a?b", "c"])
        expect(await textOf(transport, `http://plain.test:81/${path}`)).toBe(
          "plain.test:81",
        );
      await expect(
        textOf(transport, "https://reg.test/"),
      ).rejects.toMatchObject({
        code: "registry-unreachable",
      });

      expect(proxy.targets).toEqual(["plain.test:81", "reg.test:443"]);
      expect(proxy.forwarded).toEqual([
        "GET http://plain.test:81/a?b",
        "GET http://plain.test:81/c",
      ]);
      expect(new Set(proxy.logins)).toEqual(new Set(["me:hunter2"]));
    },
  );

  it.each([
    { forward: 403, want: 403 },
    { forward: 405, want: 403 },
    { forward: 407, want: 407 },
  ])(
    "treats HTTP $forward for a forwarded request as the proxy's refusal",
    async ({ forward, want }) => {
      const proxy = await start((_, kind) => ({
        status: kind === "connect" ? 403 : forward,
      }));
      const transport = create({ HTTP_PROXY: proxy.authority });

      await expect(
        textOf(transport, "http://plain.test/"),
      ).rejects.toMatchObject({
        code: "registry-unreachable",
        message: expect.stringMatching(
          `did not connect .*\\(HTTP ${want}\\)`,
        ) as string,
      });
    },
  );

  it("verifies the server's certificate through the tunnel", async () => {
    const port = await serveTls();
    const proxy = await start(() => ({ port }));
    const transport = create({ HTTPS_PROXY: proxy.authority });

    await expect(
      textOf(transport, "https://other.test/"),
    ).rejects.toMatchObject({
      code: "tls-failed",
      message: expect.stringMatching(
        /^other\.test through the proxy http:\/\/127\.0\.0\.1:[0-9]+: the TLS certificate/u,
      ) as string,
    });
  });

  it.each([403, 407, 502])(
    "attributes HTTP %i in response to CONNECT to the proxy, not the server",
    async (status) => {
      const proxy = await start(() => ({ status }));
      const transport = create({
        HTTPS_PROXY: `http://me:hunter2@${proxy.authority}`,
      });

      await expect(
        textOf(transport, "https://reg.test/"),
      ).rejects.toMatchObject({
        code: "registry-unreachable",
        message: expect.stringContaining(
          `reg.test: the proxy http://${proxy.authority} did not connect to it (HTTP ${status})`,
        ) as string,
      });
    },
  );

  it("names the proxy when it refuses the connection", async () => {
    const proxy = await startConnectProxy(() => ({ status: 500 }));
    await proxy.stop();
    const transport = create({ HTTPS_PROXY: proxy.authority });

    await expect(textOf(transport, "https://reg.test/")).rejects.toMatchObject({
      code: "registry-unreachable",
      message: `reg.test through the proxy http://${proxy.authority}: connection refused (ECONNREFUSED)`,
    });
  });

  it("fails instead of connecting directly when HTTPS_PROXY is invalid", async () => {
    const transport = create({ HTTPS_PROXY: "socks5://me:hunter2@proxy.test" });

    await expect(textOf(transport, "https://reg.test/")).rejects.toMatchObject({
      code: "registry-unreachable",
      message: expect.stringMatching(
        /^reg\.test: HTTPS_PROXY .*http:\/\/host:port/u,
      ) as string,
    });
  });

  it("selects the route for each redirect hop, and bypasses the proxy for localhost", async () => {
    const localPort = await servers.http((_, response) => response.end("here"));
    const port = await serveTls((url) =>
      url === "/" ? "/next" : `https://localhost:${localPort}/`,
    );
    const proxy = await start(() => ({ port }));
    const transport = create({ HTTPS_PROXY: proxy.authority });
    const admitted: string[] = [];
    const send = withRedirects(transport.send, (url) => {
      admitted.push(url.href);
      return undefined;
    });

    // The local server has no TLS, so a TLS failure proves a direct connection.
    await expect(
      send(get("https://reg.test/"), scopeWithoutDeadline()),
    ).rejects.toMatchObject({ code: "tls-failed" });

    expect(admitted).toEqual([
      "https://reg.test/next",
      `https://localhost:${localPort}/`,
    ]);
    expect(proxy.targets).toEqual(["reg.test:443"]);
  });
});

async function start(
  ...options: Parameters<typeof startConnectProxy>
): Promise<ConnectProxy> {
  const proxy = await startConnectProxy(...options);
  open.push({ close: () => proxy.stop() });
  return proxy;
}

/**
 * @param locationOf returns the redirect target for a path; without it, the server responds with
 * the Host header
 */
function serveTls(locationOf?: (path: string) => string): Promise<number> {
  return servers.add(
    createServer(leaf, ({ headers, url = "" }, response) => {
      if (locationOf === undefined) response.end(headers.host);
      else response.writeHead(302, { location: locationOf(url) }).end();
    }),
  );
}

function create(
  env: Readonly<Record<string, string>>,
  cas: Readonly<Record<string, string>> = {},
): Transport {
  const transport = createTransport(
    {
      insecureHosts: ["plain.test"],
      registryCas: new Map(Object.entries({ "reg.test": ca, ...cas })),
      proxies: readProxies(env),
    },
    clock,
  );
  open.push(transport);
  return transport;
}

async function textOf(transport: Transport, url: string): Promise<string> {
  const { body } = await transport.send(get(url), scopeWithoutDeadline());
  const chunks: Uint8Array[] = [];
  for await (const chunk of body) chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}
