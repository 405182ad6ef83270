import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { X509Certificate } from "node:crypto";
import {
  copyFileSync,
  mkdtempSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { connect as connectPlainly } from "node:net";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { connect, type ConnectionOptions } from "node:tls";

import {
  afterAll,
  afterEach,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import {
  listen,
  type Listener,
} from "../../../src/function/server/listener.js";
import { verifyClient } from "../../../src/function/tls/tls.js";
import {
  parseTlsIdentity,
  readTlsFiles,
  type TlsIdentity,
} from "../../../src/function/tls/tls-files.js";
import { handshakeRefusal } from "../../../src/function/tls/tls-refusal.js";
import type { ClientRefusal, Clock } from "../../../src/common/ports.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";
import { realClock, recordingLogger, type LogLine } from "../fixtures.js";

const maker = createCertificateMaker();
type Pair = { cert: string; key: string };
const pairs: Record<string, Pair> = {};
let certsDir = "";

beforeAll(() => {
  for (const name of ["ca", "second", "foreign"]) maker.authority(name);
  maker.authority("renamed", { keyOf: "ca", subject: "/CN=renamed" });
  maker.authority("weak", { bits: 1024 });
  const leaves = [
    { name: "server", usage: "serverAuth" },
    { name: "client", usage: "clientAuth" },
    { name: "of-second", authority: "second", usage: "clientAuth" },
    { name: "of-foreign", authority: "foreign", usage: "clientAuth" },
    { name: "without-usage", usage: null },
    { name: "expired", usage: "clientAuth", to: "20210101" },
    { name: "not-yet", usage: "clientAuth", from: "20980101" },
    { name: "named", usage: "clientAuth", subject: "/CN=other" },
    { name: "named-server", usage: "serverAuth", subject: "/CN=other" },
    { name: "named-without-usage", usage: null, subject: "/CN=other" },
    { name: "long", usage: "clientAuth", to: "20990101" },
    { name: "signing", usage: "clientAuth", keyUsage: null },
    { name: "of-signing", authority: "signing", usage: "clientAuth" },
    {
      name: "named-of-signing",
      authority: "signing",
      usage: "clientAuth",
      subject: "/CN=other",
    },
    {
      name: "not-signing",
      usage: "clientAuth",
      isAuthority: true,
      keyUsage: "digitalSignature",
    },
    { name: "of-not-signing", authority: "not-signing", usage: "clientAuth" },
    { name: "sub-authority", usage: "clientAuth", isAuthority: true },
    {
      name: "named-sub-authority",
      usage: "clientAuth",
      subject: "/CN=other",
      isAuthority: true,
    },
    {
      name: "ca-of-2021",
      usage: null,
      keyOf: "ca",
      isAuthority: true,
      to: "20210101",
    },
    { name: "short", usage: "clientAuth", bits: 1024 },
    {
      name: "named-short",
      usage: "clientAuth",
      bits: 1024,
      subject: "/CN=other",
    },
    { name: "of-weak", authority: "weak", usage: "clientAuth" },
    { name: "pss", usage: "clientAuth", isPss: true },
    { name: "md5", usage: "clientAuth", hash: "md5" },
    { name: "sha1", usage: "clientAuth", hash: "sha1" },
    { name: "sha1-pss", usage: "clientAuth", hash: "sha1", isPss: true },
  ] as const;
  for (const leaf of leaves) {
    pairs[leaf.name] = maker.leaf({ authority: "ca", ...leaf });
  }
  pairs["ca"] = {
    cert: join(maker.directory, "ca.crt"),
    key: join(maker.directory, "ca.key"),
  };
  certsDir = directoryWith(pairOf("server"), ["ca", "second"]);
});

afterAll(() => maker.remove());

function pairOf(name: string): Pair {
  const pair = pairs[name];
  if (pair === undefined) throw new Error(`no certificate ${name}`);
  return pair;
}

function directoryWith(pair: Pair, authorities: readonly string[]): string {
  const directory = mkdtempSync(join(maker.directory, "certs-"));
  copyFileSync(pair.cert, join(directory, "tls.crt"));
  copyFileSync(pair.key, join(directory, "tls.key"));
  const bundle = authorities.map((name) =>
    readFileSync(join(maker.directory, `${name}.crt`), "utf8"),
  );
  writeFileSync(join(directory, "ca.crt"), `# comment\n${bundle.join("\n")}`);
  return directory;
}

describe.skipIf(missingTool("openssl"))("function/tls/tls", () => {
  let listener: Listener | undefined;
  let lines: LogLine[] = [];
  let refusals: ClientRefusal[] = [];
  let accepted = 0;
  let receivedBytes = 0;

  afterEach(() => listener?.close());

  const identityOf = async (directory: string) =>
    parseTlsIdentity(await readTlsFiles(directory), realClock.nowMs());

  async function start(
    clock: Clock = realClock,
    identity?: () => TlsIdentity,
  ): Promise<number> {
    const recording = recordingLogger();
    const usual = await identityOf(certsDir);
    lines = recording.lines;
    refusals = [];
    accepted = 0;
    receivedBytes = 0;
    listener = await listen(
      { host: "127.0.0.1", port: 0 },
      {
        identity: identity ?? (() => usual),
        onRefused: (refusal) => refusals.push(refusal),
      },
      {
        accept(socket) {
          accepted++;
          socket.on("data", (data) => (receivedBytes += data.length));
          socket.end("hello");
        },
        onShortage: () => undefined,
      },
      clock,
      recording.logger,
    );
    return Number(listener.address.split(":").at(-1));
  }

  /**
   * Connects as the named client, and returns what the server sent before it closed the connection.
   */
  async function call(
    port: number,
    name: string | null,
    {
      onShown,
      ...options
    }: ConnectionOptions & { onShown?: (certificate: string) => void } = {},
  ): Promise<{ received: string; session: Buffer; resumed: boolean }> {
    const pair = name === null ? null : pairOf(name);
    const socket = connect({
      host: "127.0.0.1",
      port,
      servername: "localhost",
      ALPNProtocols: ["h2"],
      // OpenSSL cannot verify the server's Crossplane-style certificate.
      rejectUnauthorized: false,
      ...options,
      ...(pair === null
        ? {}
        : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) }),
    });
    let session = Buffer.alloc(0);
    let resumed = false;
    let received = "";
    socket.on("secureConnect", () => {
      session = socket.getSession() ?? session;
      resumed = socket.isSessionReused();
      onShown?.(String(socket.getPeerX509Certificate()));
    });
    socket.on("data", (data: Buffer) => (received += data.toString()));
    socket.on("error", () => undefined);
    await new Promise((resolve) => socket.on("close", resolve));
    return { received, session, resumed };
  }

  describe("the test certificates", () => {
    it("look self-signed to OpenSSL", () => {
      const verify = () =>
        execFileSync(
          "openssl",
          [
            "verify",
            "-CAfile",
            join(certsDir, "ca.crt"),
            pairOf("client").cert,
          ],
          { stdio: "pipe" },
        );

      expect(verify).toThrow("error 18 at 0 depth lookup");
    });

    it.each(["ca", "server", "client"])(
      "include a %s certificate in Crossplane's format",
      (name) => {
        const { cert, key } = pairOf(name);
        const certificate = new X509Certificate(readFileSync(cert));
        const text = execFileSync(
          "openssl",
          ["x509", "-noout", "-text", "-in", cert],
          { encoding: "utf8" },
        );
        const years =
          (Date.parse(certificate.validTo) -
            Date.parse(certificate.validFrom)) /
          (365.25 * 86_400_000);

        expect(certificate.serialNumber).toBe("07E6");
        expect(certificate.subject).toBe(certificate.issuer);
        expect(certificate.subject).toContain("CN=Crossplane");
        expect(certificate.publicKey.asymmetricKeyType).toBe("rsa");
        expect(certificate.publicKey.asymmetricKeyDetails).toMatchObject({
          modulusLength: 2048,
        });
        expect(text).not.toContain("Key Identifier");
        expect(years).toBeCloseTo(10, 1);
        expect(readFileSync(key, "utf8")).toMatch(
          /^-----BEGIN RSA PRIVATE KEY-----/,
        );
      },
    );
  });

  it.each([
    { name: "a Crossplane client certificate", client: "client" },
    { name: "a certificate from the second CA in ca.crt", client: "of-second" },
    { name: "a certificate signed with RSASSA-PSS", client: "pss" },
    { name: "a certificate that OpenSSL can verify", client: "named" },
    {
      name: "a certificate without extended key usage that OpenSSL can verify",
      client: "named-without-usage",
    },
  ])("accepts $name", async ({ client }) => {
    const port = await start();

    expect((await call(port, client)).received).toBe("hello");
    expect(lines).toEqual([]);
    expect(refusals).toEqual([]);
  });

  it.each([
    {
      name: "a client without a certificate",
      client: null,
      reason: "no client certificate",
      kind: "no-certificate",
    },
    {
      name: "a certificate from an untrusted CA with the same subject",
      client: "of-foreign",
      reason: "client certificate is not signed by a CA in ca.crt",
      kind: "untrusted",
    },
    {
      name: "a server certificate",
      client: "server",
      reason: "client certificate: INVALID_PURPOSE",
      kind: "not-for-clients",
    },
    {
      name: "a Crossplane-style certificate without extended key usage",
      client: "without-usage",
      reason:
        "client certificate does not allow client authentication (clientAuth)",
      kind: "not-for-clients",
    },
    {
      name: "an expired certificate",
      client: "expired",
      reason: "client certificate: CERT_HAS_EXPIRED",
      kind: "expired",
    },
    {
      name: "a certificate that is not valid yet",
      client: "not-yet",
      reason: "client certificate: CERT_NOT_YET_VALID",
      kind: "expired",
    },
    {
      name: "the CA's own certificate",
      client: "ca",
      reason: "client certificate is a CA certificate (CA:TRUE)",
      kind: "not-for-clients",
    },
    {
      name: "an intermediate CA certificate",
      client: "sub-authority",
      reason: expect.stringContaining("CA:TRUE") as string,
      kind: "not-for-clients",
    },
    {
      name: "an intermediate CA certificate that OpenSSL would accept",
      client: "named-sub-authority",
      reason: expect.stringContaining("CA:TRUE") as string,
      kind: "not-for-clients",
    },
    {
      name: "a server certificate that OpenSSL can verify",
      client: "named-server",
      reason: "client certificate: INVALID_PURPOSE",
      kind: "not-for-clients",
    },
  ])("refuses $name", async ({ client, reason, kind }) => {
    const port = await start();

    expect((await call(port, client)).received).toBe("");
    expect(accepted).toBe(0);
    expect(lines).toMatchObject([
      { level: "warn", message: "client refused", fields: { reason } },
    ]);
    expect(refusals).toEqual([kind]);
  });

  it.each([
    {
      name: "a non-CA certificate (CA:FALSE) in ca.crt",
      client: "of-signing",
      authorities: ["ca", "signing"],
      reason: expect.stringContaining("not signed by") as string,
      kind: "untrusted",
    },
    {
      name: "a CA without keyCertSign",
      client: "of-not-signing",
      authorities: ["ca", "not-signing"],
      reason: expect.stringContaining("not signed by") as string,
      kind: "untrusted",
    },
    {
      name: "a CA that shares only its key with the CA in ca.crt",
      client: "client",
      authorities: ["renamed"],
      reason: expect.stringContaining("not signed by") as string,
      kind: "untrusted",
    },
    {
      name: "a CA whose key is too short",
      client: "of-weak",
      authorities: ["ca", "weak"],
      reason: "the CA in ca.crt has a key of less than 2048 bits (RSA)",
      kind: "untrusted",
    },
    {
      name: "a non-CA certificate in ca.crt, when OpenSSL can verify the chain",
      client: "named-of-signing",
      // Omit the authority named "ca": it has the same subject, and OpenSSL tries only the first
      // match.
      authorities: ["signing", "renamed"],
      // The reason depends on the OpenSSL version.
      reason: expect.stringMatching(/^client certificate: \w/) as string,
      kind: expect.any(String) as string,
    },
  ])(
    "refuses a certificate signed by $name",
    async ({ client, authorities, reason, kind }) => {
      const identity = await identityOf(
        directoryWith(pairOf("server"), authorities),
      );
      const port = await start(realClock, () => identity);

      expect((await call(port, client)).received).toBe("");
      expect(accepted).toBe(0);
      expect(lines).toMatchObject([{ fields: { reason } }]);
      expect(refusals).toEqual([kind]);
    },
  );

  it.each([
    {
      name: "an expired leaf",
      client: "client",
      nowMs: Date.UTC(2100, 0),
      reason: "client certificate is expired or not valid yet",
    },
    {
      name: "a leaf that is not valid yet",
      client: "client",
      nowMs: Date.UTC(2019, 0),
      reason: expect.stringContaining(
        "client certificate is expired",
      ) as string,
    },
    {
      name: "an expired CA",
      client: "long",
      nowMs: Date.UTC(2090, 0),
      reason: "the CA in ca.crt is expired or not valid yet",
    },
  ])(
    "refuses $name by checking validity dates itself, not through OpenSSL",
    async ({ client, nowMs, reason }) => {
      const port = await start({ ...realClock, nowMs: () => nowMs });

      expect((await call(port, client)).received).toBe("");
      expect(lines).toMatchObject([{ fields: { reason } }]);
      expect(refusals).toEqual(["expired"]);
    },
  );

  /**
   * Calls verifyClient with a given OpenSSL result, so the test does not depend on the OpenSSL
   * version.
   */
  function verify(
    { cert }: Pair,
    authorities: readonly X509Certificate[],
    authorizationError: string | null = "DEPTH_ZERO_SELF_SIGNED_CERT",
  ) {
    const leaf = new X509Certificate(readFileSync(cert));
    const socket = {
      authorized: authorizationError === null,
      authorizationError: authorizationError as never,
      getPeerX509Certificate: () => leaf,
    };
    return verifyClient(socket, authorities, realClock.nowMs());
  }

  const certificateOf = (name: string) =>
    new X509Certificate(readFileSync(pairOf(name).cert));

  it.each([
    {
      name: "a key that is too short",
      client: "short",
      reason: "client certificate has a key of less than 2048 bits (RSA)",
    },
    {
      name: "a short key that OpenSSL accepts",
      client: "named-short",
      authorizationError: null,
      reason: expect.stringMatching(
        /^client certificate .* 2048 bits/,
      ) as string,
    },
    {
      name: "an MD5 signature",
      client: "md5",
      reason: "client certificate is signed with MD5 or SHA-1",
    },
    {
      name: "a SHA-1 signature",
      client: "sha1",
      reason: expect.stringContaining("MD5 or SHA-1") as string,
    },
    {
      name: "a SHA-1 RSASSA-PSS signature",
      client: "sha1-pss",
      reason: expect.stringContaining("MD5 or SHA-1") as string,
    },
  ])(
    "refuses a certificate with $name",
    ({ client, authorizationError, reason }) => {
      expect(
        verify(pairOf(client), [certificateOf("ca")], authorizationError),
      ).toEqual({ kind: "refused", refusal: { kind: "untrusted", reason } });
    },
  );

  it("accepts a client when ca.crt holds both the expired and the renewed CA", () => {
    const [old, ca] = [certificateOf("ca-of-2021"), certificateOf("ca")];
    const client = pairOf("client");

    expect(verify(client, [old, ca])).toEqual({ kind: "accepted" });
    expect(verify(client, [ca, old])).toEqual({ kind: "accepted" });
    expect(verify(client, [old])).toMatchObject({
      refusal: { kind: "expired" },
    });
  });

  it("skips a CA whose key OpenSSL cannot read", () => {
    const bytes = certificateOf("ca").raw;
    const rsa = Buffer.from("2a864886f70d010101", "hex");
    const unknown = Buffer.from("2a864886f70d010163", "hex");
    bytes.set(unknown, bytes.indexOf(rsa));
    const unreadable = new X509Certificate(bytes);
    expect(() => unreadable.publicKey).toThrow();

    expect(verify(pairOf("client"), [unreadable])).toMatchObject({
      refusal: { kind: "untrusted" },
    });
    expect(verify(pairOf("client"), [unreadable, certificateOf("ca")])).toEqual(
      {
        kind: "accepted",
      },
    );
  });

  it("refuses a resumed session without a certificate, even if Node reports it as authorized", () => {
    const socket = {
      authorized: true,
      authorizationError: null as never,
      getPeerX509Certificate: () => undefined,
    };

    expect(verifyClient(socket, [], realClock.nowMs())).toEqual({
      kind: "refused",
      refusal: { kind: "no-certificate", reason: "no client certificate" },
    });
  });

  it("refuses a server certificate, even if OpenSSL accepts it", () => {
    expect(verify(pairOf("named-server"), [], null)).toEqual({
      kind: "refused",
      refusal: {
        kind: "not-for-clients",
        reason: expect.stringContaining("(clientAuth)") as string,
      },
    });
  });

  it("does not resume TLS sessions", async () => {
    const port = await start();
    const { session } = await call(port, "client", { maxVersion: "TLSv1.2" });

    const again = await call(port, "client", {
      maxVersion: "TLSv1.2",
      session,
    });

    expect(again.received).toBe("hello");
    expect(again.resumed).toBe(false);
  });

  describe("when the certificates change", () => {
    /** Starts a listener that trusts the first CA; `change` switches it to the second CA. */
    async function startChangeable() {
      const old = await identityOf(directoryWith(pairOf("server"), ["ca"]));
      const next = await identityOf(
        directoryWith(pairOf("of-second"), ["second"]),
      );
      let current = old;
      const identity = vi.fn(() => current);
      const port = await start(realClock, identity);
      return { port, identity, old, next, change: () => (current = next) };
    }

    it("accepts only clients of the new CA", async () => {
      const { port, change } = await startChangeable();
      expect((await call(port, "client")).received).toBe("hello");
      expect((await call(port, "of-second")).received).toBe("");

      change();

      expect((await call(port, "client")).received).toBe("");
      expect((await call(port, "of-second")).received).toBe("hello");
    });

    it("finishes a handshake with the certificates that it began with", async () => {
      const { port, identity, old, change } = await startChangeable();
      const plain = connectPlainly({ host: "127.0.0.1", port });
      await vi.waitFor(() => {
        expect(identity).toHaveBeenCalledOnce();
      });

      change();
      let shown: string | undefined;
      const { received } = await call(port, "client", {
        socket: plain,
        onShown: (certificate) => (shown = certificate),
      });

      expect(shown).toBe(old.leaf.toString());
      expect(received).toBe("hello");
    });

    it("does not resume a session that was created with the old certificates", async () => {
      const { port, change } = await startChangeable();
      const maxVersion = "TLSv1.2";
      const { session } = await call(port, "client", { maxVersion });

      change();
      const again = await call(port, "client", { maxVersion, session });

      expect(again).toMatchObject({ received: "", resumed: false });
    });
  });

  it("counts each refusal, and logs each reason once", async () => {
    const port = await start();

    await call(port, null);
    await call(port, null);
    await call(port, "of-foreign");

    expect(lines[0]?.fields["peer"]).toBe("127.0.0.1");
    expect(lines.map((line) => line.fields["reason"])).toEqual([
      "no client certificate",
      expect.stringContaining("not signed by"),
    ]);
    expect(refusals).toEqual(["no-certificate", "no-certificate", "untrusted"]);
  });

  it("receives a large first call that arrives with the end of the handshake", async () => {
    const port = await start();
    const plain = connectPlainly({ host: "127.0.0.1", port });
    let held = Buffer.alloc(0);
    const holding = new Duplex({
      read: () => undefined,
      write(chunk: Buffer, _encoding, done) {
        if (plain.bytesWritten === 0) plain.write(chunk);
        else held = Buffer.concat([held, chunk]);
        done();
      },
    });
    plain.on("data", (chunk) => holding.push(chunk));
    const socket = connect({
      socket: holding,
      ALPNProtocols: ["h2"],
      rejectUnauthorized: false,
      cert: readFileSync(pairOf("client").cert),
      key: readFileSync(pairOf("client").key),
    });
    await once(socket, "secureConnect");

    socket.write(Buffer.alloc(50_000));
    await expect.poll(() => held.length).toBeGreaterThan(50_000);
    plain.end(held);

    await expect.poll(() => receivedBytes).toBe(50_000);
  });

  describe("a failed handshake", () => {
    it.each([
      {
        name: "a client without HTTP/2",
        options: { ALPNProtocols: ["http/1.1"] },
        reason: expect.stringContaining("HTTP/2") as string,
        kind: "no-http2",
      },
      {
        name: "a client without ALPN",
        options: { ALPNProtocols: [] },
        reason: expect.stringContaining("HTTP/2") as string,
        kind: "no-http2",
      },
      {
        name: "a TLS 1.1 client",
        options: {
          minVersion: "TLSv1.1",
          maxVersion: "TLSv1.1",
          ciphers: "DEFAULT@SECLEVEL=0",
        },
        reason: "the client does not support TLS 1.2 or newer",
        kind: "handshake",
      },
    ] as const)("is logged for $name", async ({ options, reason, kind }) => {
      const port = await start();

      await call(port, "client", options);

      expect(accepted).toBe(0);
      await expect.poll(() => lines).toMatchObject([{ fields: { reason } }]);
      expect(refusals).toEqual([kind]);
    });

    it("is logged with the address of a client that disconnects", async () => {
      const port = await start();
      const socket = connectPlainly({ host: "127.0.0.1", port });
      socket.on("error", () => undefined);
      socket.write(Buffer.from("1603010005010000", "hex"));
      await once(socket, "connect");

      socket.resetAndDestroy();

      await expect
        .poll(() => lines)
        .toMatchObject([
          {
            fields: {
              peer: "127.0.0.1",
              reason: "the client disconnected during the TLS handshake",
            },
          },
        ]);
    });

    it.each([
      { name: "sends nothing", sent: "" },
      { name: "sends a partial ClientHello", sent: "1603010005010000" },
    ])("times out after 10 s if the client $name", async ({ sent }) => {
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
      onTestFinished(() => void vi.useRealTimers());
      const usual = await identityOf(certsDir);
      const identity = vi.fn(() => usual);
      const port = await start(realClock, identity);
      const socket = connectPlainly({ host: "127.0.0.1", port }).resume();
      socket.on("error", () => undefined);
      socket.write(Buffer.from(sent, "hex"));
      while (identity.mock.calls.length === 0) await setImmediate();

      vi.advanceTimersByTime(9_999);
      expect(refusals).toEqual([]);
      vi.advanceTimersByTime(1);
      await new Promise((resolve) => socket.on("close", resolve));

      expect(lines).toMatchObject([
        { fields: { reason: "the TLS handshake took more than 10 s" } },
      ]);
      expect(refusals).toEqual(["handshake"]);
    });

    it("is aborted when the client sends more than 16 KiB", async () => {
      const port = await start();
      const socket = connectPlainly({ host: "127.0.0.1", port }).resume();
      socket.on("error", () => undefined);
      // A ClientHello of 64 KiB, in records of 4 KiB.
      const record = Buffer.alloc(5 + 4096);
      record.set([22, 3, 1, 16, 0, 1, 1, 0, 0, 3, 3]);
      socket.write(record);
      record.fill(0, 5);
      for (let i = 0; i < 4; i++) socket.write(record);
      await new Promise((resolve) => socket.on("close", resolve));

      await expect
        .poll(() => lines)
        .toMatchObject([
          {
            fields: {
              reason: "the client sent more than 16 KiB in the TLS handshake",
            },
          },
        ]);
    });

    it.each([
      ["HTTP/1.1", "GET / HTTP/1.1\r\n\r\n"],
      ["HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"],
    ])("is logged for a plaintext %s client", async (_name, text) => {
      const port = await start();
      const socket = connectPlainly({ host: "127.0.0.1", port });
      socket.on("error", () => undefined);
      socket.end(text);
      await new Promise((resolve) => socket.on("close", resolve));

      await expect
        .poll(() => lines)
        .toMatchObject([{ fields: { reason: "the client does not use TLS" } }]);
      expect(refusals).toEqual(["handshake"]);
    });
  });

  it.each([
    {
      code: "ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE",
      kind: "distrusts-us",
      reason:
        "the client does not accept tls.crt: ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE",
    },
    {
      code: "ERR_SSL_TLSV1_ALERT_UNKNOWN_CA",
      kind: "distrusts-us",
      reason: expect.stringContaining(
        "tls.crt: ERR_SSL_TLSV1_ALERT_UNKNOWN_CA",
      ) as string,
    },
    {
      code: "ERR_SSL_BAD_PACKET_LENGTH",
      kind: "handshake",
      reason: "TLS handshake: ERR_SSL_BAD_PACKET_LENGTH",
    },
    {
      code: "ERR_SSL_NO_APPLICATION_PROTOCOL",
      kind: "no-http2",
      reason: "the client does not offer HTTP/2",
    },
  ])("classifies the handshake error $code", ({ code, kind, reason }) => {
    const error = Object.assign(new Error("over\nthere"), { code });

    expect(handshakeRefusal(error)).toEqual({ kind, reason });
  });

  it.each(["ECONNRESET", "EPIPE", ""])(
    "does not treat the connection error %j as a refusal",
    (code) => {
      const error = Object.assign(new Error("over"), { code });

      expect(handshakeRefusal(error)).toBeNull();
    },
  );
});
