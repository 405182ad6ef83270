import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { connect as connectHttp2, type IncomingHttpHeaders } from "node:http2";
import { connect as connectPlainly, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import {
  connect,
  createSecureContext,
  type SecureContext,
  type TLSSocket,
} from "node:tls";

import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../../support/harness/server.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";

const maker = createCertificateMaker();
const made = (file: string) => join(maker.directory, file);

/** Tests the built program with authenticated and unauthenticated clients on one IP address. */
describe.skipIf(missingTool("openssl"))("function/server/handshakes", () => {
  beforeAll(() => {
    for (const set of ["old", "new", "foreign"]) {
      const authority = `${set}-ca`;
      maker.authority(authority);
      maker.leaf({ name: set, authority, usage: "clientAuth" });
      maker.leaf({ name: `${set}-server`, authority, usage: "serverAuth" });
    }
    maker.leaf({
      name: "expired",
      authority: "old-ca",
      usage: "clientAuth",
      from: "20200101",
      to: "20200102",
    });
  });
  afterAll(() => maker.remove());

  let server: ServerProcess;
  let certs: string;
  let generation = 0;
  afterEach(() => server.stop());

  async function serve(): Promise<void> {
    certs = made(`certs-${generation}`);
    mkdirSync(certs);
    put("tls.crt", "old-server.crt");
    put("tls.key", "old-server.key");
    put("ca.crt", "old-ca.crt");
    server = await startFunction({
      moduleDir: maker.directory,
      cacheDir: made(`cache-${generation++}`),
      flags: ["--tls-certs-dir", certs],
    });
  }

  /** Atomically replaces one of the server's files with the concatenation of `files`. */
  function put(name: string, ...files: string[]): void {
    const content = files.map((file) => readFileSync(made(file), "utf8"));
    writeFileSync(join(certs, "next"), content.join(""));
    renameSync(join(certs, "next"), join(certs, name));
  }

  const serverAddress = () => ({
    host: "127.0.0.1",
    port: Number(server.address.split(":").at(-1)),
  });

  /** The TLS context for a named client certificate, or for no certificate. */
  const contextOf = (name?: string) =>
    name === undefined
      ? createSecureContext()
      : createSecureContext({
          cert: readFileSync(made(`${name}.crt`)),
          key: readFileSync(made(`${name}.key`)),
        });

  const secureSocket = (secureContext: SecureContext) =>
    connect({
      ...serverAddress(),
      servername: "localhost",
      ALPNProtocols: ["h2"],
      // OpenSSL clients cannot verify these certificates; Crossplane's Go client can.
      rejectUnauthorized: false,
      secureContext,
    }).on("error", () => undefined);

  /**
   * Makes a gRPC call on a new connection. Resolves to the fingerprint of the server's certificate,
   * or to null if there is no response within 10 s.
   */
  async function call(secureContext: SecureContext): Promise<string | null> {
    const socket = secureSocket(secureContext);
    const session = connectHttp2("https://localhost", {
      createConnection: () => socket,
    });
    session.on("error", () => undefined);
    const stream = session.request(
      {
        ":method": "POST",
        ":path": "/grpc.health.v1.Health/Check",
        "content-type": "application/grpc",
        te: "trailers",
      },
      { signal: AbortSignal.timeout(10_000) },
    );
    let status: unknown;
    stream.on("trailers", (trailers: IncomingHttpHeaders) => {
      status = trailers["grpc-status"];
    });
    stream.on("error", () => undefined);
    stream.resume();
    stream.end(Buffer.alloc(5));
    await new Promise((resolve) => stream.on("close", resolve));
    const shown = socket.getPeerX509Certificate()?.fingerprint256 ?? null;
    session.destroy();
    return status === "0" ? shown : null;
  }

  /** Starts a client that reconnects after every refusal. */
  function floodHandshakes(secureContext: SecureContext) {
    let socket: TLSSocket | undefined;
    let refused = 0;
    let isOver = false;
    async function run(): Promise<void> {
      while (!isOver) {
        socket = secureSocket(secureContext).resume();
        await new Promise((resolve) => socket?.on("close", resolve));
        if (!isOver) refused += 1;
        await delay(5);
      }
    }
    void run();
    return {
      refusals: () => refused,
      stop() {
        isOver = true;
        socket?.destroy();
      },
    };
  }

  /** Makes 30 calls per second until `stop` is called. */
  function callContinuously(clients: SecureContext[]) {
    const responses: Promise<string | null>[] = [];
    let pendingCalls = 0;
    const timer = setInterval(() => {
      const client = clients[responses.length % clients.length];
      // Limit the pending calls, so that the call rate drops on a busy machine.
      if (client === undefined || pendingCalls === 10) return;
      pendingCalls += 1;
      responses.push(call(client).finally(() => (pendingCalls -= 1)));
    }, 1_000 / 30);
    return {
      async untilMoreCalls(count: number) {
        const before = responses.length;
        await expect
          .poll(() => responses.length - before)
          .toBeGreaterThan(count);
      },
      stop() {
        clearInterval(timer);
        return Promise.all(responses);
      },
    };
  }

  const fingerprintOf = (name: string) =>
    new X509Certificate(readFileSync(made(`${name}.crt`))).fingerprint256;

  it("serves every valid client during certificate rotation and a flood of refused clients", async () => {
    await serve();
    const attackers = [undefined, "expired", "foreign"].map((name) =>
      floodHandshakes(contextOf(name)),
    );
    const clients = [contextOf("old")];
    const caller = callContinuously(clients);
    await caller.untilMoreCalls(50);
    for (const { refusals } of attackers)
      await expect.poll(refusals).toBeGreaterThan(5);

    // A mismatched key pair, then an empty ca.crt: the last valid set must stay in use.
    const failedReloads = () =>
      server.count(
        "cannot reload the certificates; keeping the last valid ones",
      );
    put("tls.crt", "new-server.crt");
    await expect.poll(failedReloads).toBe(1);
    put("tls.crt", "old-server.crt");
    writeFileSync(join(certs, "ca.crt"), "");
    await expect.poll(failedReloads).toBeGreaterThan(1);
    put("ca.crt", "old-ca.crt", "new-ca.crt");
    const newClient = contextOf("new");
    await expect
      .poll(() => call(newClient), { interval: 200 })
      .toBe(fingerprintOf("old-server"));
    clients.push(newClient);
    put("tls.crt", "new-server.crt");
    put("tls.key", "new-server.key");
    await expect
      .poll(() => call(newClient), { interval: 200 })
      .toBe(fingerprintOf("new-server"));
    await caller.untilMoreCalls(50);

    const responses = await caller.stop();
    expect(responses.filter((response) => response === null)).toHaveLength(0);
    expect(new Set(responses).size).toBe(2);
    for (const attacker of attackers) attacker.stop();
  });

  /** Creates a certificate chain that is slow to verify, for a client with the key `chain`. */
  function makeSlowChain(length: number): string[] {
    const openssl = (command: string) =>
      execFileSync("openssl", command.split(" "), {
        cwd: maker.directory,
        stdio: "pipe",
      });
    // sect571r1 is the slowest curve, but the client's own key must use a curve that TLS supports.
    for (const [name, curve] of [
      ["slow", "sect571r1"],
      ["chain", "prime256v1"],
    ]) {
      openssl(`ecparam -name ${curve} -genkey -noout -out ${name}.key`);
      openssl(`pkey -in ${name}.key -pubout -out ${name}.pub`);
    }
    writeFileSync(made("chain.ext"), "basicConstraints = CA:TRUE\n");
    for (let i = length - 1; i >= 0; i--) {
      const signer =
        i === length - 1
          ? "-signkey slow.key"
          : `-CA chain-${i + 1}.crt -CAkey slow.key`;
      openssl(
        `x509 -new -subj /CN=${i} -set_serial 1 -extfile chain.ext ${signer} ` +
          `-force_pubkey ${i === 0 ? "chain" : "slow"}.pub -out chain-${i}.crt`,
      );
    }
    return Array.from({ length }, (_, i) =>
      readFileSync(made(`chain-${i}.crt`), "utf8"),
    );
  }

  it("serves a valid client while others present chains that are slow to verify", async () => {
    const chain = makeSlowChain(97);
    await serve();
    // OpenSSL verifies at most 97 certificates, and 33 just fit in the handshake limit.
    const attackers = [97, 33].flatMap((length) => {
      const secureContext = createSecureContext({
        cert: chain.slice(0, length).join(""),
        key: readFileSync(made("chain.key")),
      });
      return Array.from({ length: 20 }, () => floodHandshakes(secureContext));
    });
    // A chain that fits is refused only after a slow verification.
    await expect
      .poll(() => attackers.slice(20).some(({ refusals }) => refusals() > 0))
      .toBe(true);

    const client = contextOf("old");
    for (let i = 0; i < 3; i++) expect(await call(client)).not.toBeNull();

    for (const attacker of attackers) attacker.stop();
  });

  it("closes the oldest connections when more than 1,024 send no data, and still serves valid clients", async () => {
    await serve();
    const client = contextOf("old");
    const authenticated = secureSocket(client).resume();
    await once(authenticated, "secureConnect");
    const silent: Socket[] = [];
    while (silent.length < 1_024 + 100) {
      const some = Array.from({ length: 100 }, () =>
        connectPlainly(serverAddress())
          .on("error", () => undefined)
          .resume(),
      );
      silent.push(...some);
      await Promise.all(some.map((socket) => once(socket, "connect")));
    }

    // Connections of one batch may have been accepted in any order.
    const closed = () => silent.map((socket) => socket.destroyed);
    await expect
      .poll(() => closed().indexOf(false))
      .toBeGreaterThanOrEqual(silent.length - 1_024 - 100);
    expect(closed().slice(-900)).not.toContain(true);
    const responses = Array.from({ length: 30 }, () => call(client));
    expect(await Promise.all(responses)).not.toContain(null);
    expect(authenticated.destroyed).toBe(false);

    for (const socket of [authenticated, ...silent]) socket.destroy();
  });
});
