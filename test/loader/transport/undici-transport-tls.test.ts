import { createSecureServer } from "node:http2";
import { createServer } from "node:https";
import {
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  vi,
} from "vitest";
import { createTransport } from "../../../src/loader/transport/undici-transport.js";
import {
  type CertificateAuthorities,
  createCertificateAuthorities,
  type KeyPair,
} from "../../support/harness/certificates.js";
import { scopeWithoutDeadline, get } from "./doubles.js";
import { createServers, type Servers } from "./servers.js";

const clock = { nowMs: () => 0, monotonicMs: () => 0 };
const BOTH = "DNS:localhost,IP:127.0.0.1";

let authorities: CertificateAuthorities;
let ca: { one: string; two: string };
let leaf: Record<"ofOne" | "ofTwo" | "nameOnly" | "otherName", KeyPair>;
let servers: Servers;

describe("loader/transport/undici-transport: TLS", () => {
  beforeAll(() => {
    authorities = createCertificateAuthorities();
    ca = {
      one: authorities.authority("one"),
      two: authorities.authority("two"),
    };
    leaf = {
      ofOne: authorities.leaf({ authority: "one", altNames: BOTH }),
      ofTwo: authorities.leaf({ authority: "two", altNames: BOTH }),
      nameOnly: authorities.leaf({
        authority: "one",
        altNames: "DNS:localhost",
      }),
      otherName: authorities.leaf({
        authority: "one",
        altNames: "DNS:SECRET.test",
      }),
    };
  });
  beforeEach(() => {
    servers = createServers();
  });
  afterEach(async () => {
    vi.unstubAllEnvs();
    await servers.close();
  });

  it("trusts a CA configured by hostname, IP address or host:port", async () => {
    const port = await serve(leaf.ofOne);

    expect(
      await fetchText(`https://localhost:${port}/`, { localhost: ca.one }),
    ).toBe("hello");
    expect(
      await fetchText(`https://127.0.0.1:${port}/`, { "127.0.0.1": ca.one }),
    ).toBe("hello");
    expect(
      await fetchText(`https://localhost:${port}/`, {
        [`localhost:${port}`]: ca.one,
      }),
    ).toBe("hello");
  });

  it("uses HTTP/1.1 with a server that prefers HTTP/2", async () => {
    const port = await servers.add(
      createSecureServer(
        { ...leaf.ofOne, allowHTTP1: true },
        (request, response) => response.end(request.httpVersion),
      ),
    );

    expect(
      await fetchText(`https://localhost:${port}/`, { localhost: ca.one }),
    ).toBe("1.1");
  });

  it("trusts each of several CAs of a host", async () => {
    const port = await serve(leaf.ofTwo);

    expect(
      await fetchText(`https://localhost:${port}/`, {
        localhost: ca.one + ca.two,
      }),
    ).toBe("hello");
  });

  it.each([
    { name: "no CA", casFor: () => ({}) },
    {
      name: "its CA only for another host",
      casFor: () => ({ "127.0.0.1": ca.one }),
    },
    {
      name: "its CA only for another port",
      casFor: (port: number) => ({ [`localhost:${port + 1}`]: ca.one }),
    },
    {
      name: "a different CA",
      casFor: () => ({ localhost: ca.two }),
      hasCa: true,
    },
    {
      name: "a different CA for this port",
      casFor: (port: number) => ({
        localhost: ca.one,
        [`localhost:${port}`]: ca.two,
      }),
      hasCa: true,
    },
  ])(
    "does not trust a server when configured with $name",
    async ({ casFor, hasCa }) => {
      const port = await serve(leaf.ofOne);
      const hint = hasCa
        ? "its chain does not lead to a CA in --registry-ca for this host"
        : "--registry-ca names a CA to trust for this host";

      await expect(
        fetchText(`https://localhost:${port}/`, casFor(port)),
      ).rejects.toMatchObject({
        code: "tls-failed",
        message: `localhost:${port}: the TLS certificate does not verify, ${hint} (UNABLE_TO_GET_ISSUER_CERT_LOCALLY)`,
      });
    },
  );

  it("does not reuse one host's CA for another host", async () => {
    const one = await serve(leaf.ofOne);
    const two = await serve(leaf.ofOne);
    const transport = create({ [`localhost:${one}`]: ca.one });

    const first = await transport.send(
      get(`https://localhost:${one}/`),
      scopeWithoutDeadline(),
    );
    await first.discard();

    await expect(
      transport.send(get(`https://localhost:${two}/`), scopeWithoutDeadline()),
    ).rejects.toMatchObject({ code: "tls-failed" });
    await transport.close();
  });

  it("verifies certificates despite NODE_TLS_REJECT_UNAUTHORIZED=0", async ({
    onTestFinished,
  }) => {
    vi.stubEnv("NODE_TLS_REJECT_UNAUTHORIZED", "0");
    // Node.js warns about the variable.
    const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const port = await serve(leaf.ofOne);

    await expect(
      fetchText(`https://localhost:${port}/`, {}),
    ).rejects.toMatchObject({
      code: "tls-failed",
    });
  });

  it("verifies the certificate of a host in --insecure-registry", async () => {
    const port = await serve(leaf.ofOne);

    await expect(
      fetchText(`https://localhost:${port}/`, {}, ["localhost"]),
    ).rejects.toMatchObject({ code: "tls-failed" });
  });

  it.each([
    { name: "another host", pair: () => leaf.otherName, host: "localhost" },
    {
      name: "a hostname when connecting by IP address",
      pair: () => leaf.nameOnly,
      host: "127.0.0.1",
    },
  ])("rejects a certificate for $name", async ({ pair, host }) => {
    const port = await serve(pair());

    await expect(
      fetchText(`https://${host}:${port}/`, { [host]: ca.one }),
    ).rejects.toMatchObject({
      code: "tls-failed",
      message: expect.stringMatching(
        `^${host}:${port}: .* another host \\(ERR_TLS_CERT_ALTNAME_INVALID\\)$`,
      ) as string,
    });
  });

  it("reports a plain HTTP server as tls-failed, not as unreachable", async () => {
    const port = await servers.http((_, response) => response.end());

    await expect(
      fetchText(`https://127.0.0.1:${port}/`, {}),
    ).rejects.toMatchObject({
      code: "tls-failed",
      message: expect.stringMatching(
        new RegExp(
          `^127\\.0\\.0\\.1:${port}: TLS failed \\((?:EPROTO|ERR_SSL_[A-Z_]+)\\): .* --insecure-registry$`,
          "u",
        ),
      ) as string,
    });
  });

  it("reports unsupported TLS versions as tls-failed, not as unreachable", async () => {
    const server = createServer({
      ...leaf.ofOne,
      minVersion: "TLSv1",
      maxVersion: "TLSv1.1",
    });
    const port = await servers.add(server);

    await expect(
      fetchText(`https://localhost:${port}/`, { localhost: ca.one }),
    ).rejects.toMatchObject({
      code: "tls-failed",
      message: expect.stringMatching(
        /TLS failed \((?:EPROTO|ERR_SSL_[A-Z0-9_]+)\)$/u,
      ) as string,
    });
  });

  it("reports a connection closed during the handshake as unreachable", async () => {
    const port = await servers.tcp((socket) => {
      socket.once("data", () => socket.end());
    });

    await expect(
      fetchText(`https://127.0.0.1:${port}/`, {}),
    ).rejects.toMatchObject({
      code: "registry-unreachable",
    });
  });
});

function create(
  registryCas: Readonly<Record<string, string>>,
  insecureHosts: readonly string[] = [],
) {
  return createTransport(
    { insecureHosts, registryCas: new Map(Object.entries(registryCas)) },
    clock,
  );
}

function serve(pair: KeyPair): Promise<number> {
  return servers.add(
    createServer(pair, (_, response) => response.end("hello")),
  );
}

async function fetchText(
  url: string,
  registryCas: Readonly<Record<string, string>>,
  insecureHosts?: readonly string[],
): Promise<string> {
  const transport = create(registryCas, insecureHosts);
  try {
    const response = await transport.send(get(url), scopeWithoutDeadline());
    const chunks: Uint8Array[] = [];
    for await (const chunk of response.body) chunks.push(chunk);
    return Buffer.concat(chunks).toString();
  } finally {
    await transport.close();
  }
}
