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
} from "../../../bench/server-process.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../unit/function/certificates.js";

const maker = createCertificateMaker();
const made = (file: string) => join(maker.directory, file);

/** The built program, good clients and strangers, who all have one address. */
describe.skipIf(missingTool("openssl"))("integration/server/handshakes", () => {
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

  /** Replaces a file of the server by others, one after the other. */
  function put(name: string, ...files: string[]): void {
    const content = files.map((file) => readFileSync(made(file), "utf8"));
    writeFileSync(join(certs, "next"), content.join(""));
    renameSync(join(certs, "next"), join(certs, name));
  }

  const where = () => ({
    host: "127.0.0.1",
    port: Number(server.address.split(":").at(-1)),
  });

  /** Of a certificate made here; without a name there is none. */
  const contextOf = (name?: string) =>
    name === undefined
      ? createSecureContext()
      : createSecureContext({
          cert: readFileSync(made(`${name}.crt`)),
          key: readFileSync(made(`${name}.key`)),
        });

  const secureSocket = (secureContext: SecureContext) =>
    connect({
      ...where(),
      servername: "localhost",
      ALPNProtocols: ["h2"],
      // No OpenSSL client can judge these certificates; Crossplane's Go client can.
      rejectUnauthorized: false,
      secureContext,
    }).on("error", () => undefined);

  /**
   * Makes a gRPC call on a connection of its own; resolves to the SHA-256 of the server's
   * certificate, or to null when there was no answer within 10 s.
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

  /** Connects again and again, each time until it is refused; returns how often that was. */
  function knock(secureContext: SecureContext): () => number {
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
    return () => {
      isOver = true;
      socket?.destroy();
      return refused;
    };
  }

  /** Calls 30 times a second, until it is stopped. */
  function callAllTheTime(clients: SecureContext[]) {
    const answers: Promise<string | null>[] = [];
    let unanswered = 0;
    const timer = setInterval(() => {
      const client = clients[answers.length % clients.length];
      // A machine too busy for so many has fewer.
      if (client === undefined || unanswered === 10) return;
      unanswered += 1;
      answers.push(call(client).finally(() => (unanswered -= 1)));
    }, 1_000 / 30);
    return async (leastCalls: number) => {
      await expect.poll(() => answers.length).toBeGreaterThan(leastCalls);
      clearInterval(timer);
      return Promise.all(answers);
    };
  }

  const fingerprintOf = (name: string) =>
    new X509Certificate(readFileSync(made(`${name}.crt`))).fingerprint256;

  it("serve every good client while strangers knock and certificates change", async () => {
    await serve();
    const strangers = [undefined, "expired", "foreign"].map((name) =>
      knock(contextOf(name)),
    );
    const clients = [contextOf("old")];
    const stop = callAllTheTime(clients);
    await delay(1_000);

    // A pair that is torn, then no authority at all: the last good set stays.
    put("tls.crt", "new-server.crt");
    await delay(2_500);
    put("tls.crt", "old-server.crt");
    writeFileSync(join(certs, "ca.crt"), "");
    await delay(2_500);
    put("ca.crt", "old-ca.crt", "new-ca.crt");
    const newcomer = contextOf("new");
    await expect
      .poll(() => call(newcomer), { interval: 200 })
      .toBe(fingerprintOf("old-server"));
    clients.push(newcomer);
    put("tls.crt", "new-server.crt");
    put("tls.key", "new-server.key");
    await expect
      .poll(() => call(newcomer), { interval: 200 })
      .toBe(fingerprintOf("new-server"));
    await delay(1_000);

    const answers = await stop(100);
    expect(answers.filter((answer) => answer === null)).toHaveLength(0);
    expect(new Set(answers).size).toBe(2);
    for (const end of strangers) expect(end()).toBeGreaterThan(5);
  });

  /** A chain of certificates that OpenSSL checks slowly, for a client with the key `chain`. */
  function makeSlowChain(length: number): string[] {
    const openssl = (command: string) =>
      execFileSync("openssl", command.split(" "), {
        cwd: maker.directory,
        stdio: "pipe",
      });
    // No other curve takes as long, but the client's own has to be one of TLS.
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

  it("serve a good client while strangers show chains that are slow to check", async () => {
    const chain = makeSlowChain(97);
    await serve();
    // OpenSSL checks no more than 97 certificates, and 33 just fit into a handshake.
    const strangers = [97, 33].flatMap((length) => {
      const secureContext = createSecureContext({
        cert: chain.slice(0, length).join(""),
        key: readFileSync(made("chain.key")),
      });
      return Array.from({ length: 20 }, () => knock(secureContext));
    });
    await delay(1_000);

    const client = contextOf("old");
    for (let i = 0; i < 3; i++) expect(await call(client)).not.toBeNull();

    const refused = strangers.map((end) => end());
    expect(Math.max(...refused)).toBeGreaterThan(0);
  });

  it("let the newest in when more say nothing than there is room for", async () => {
    await serve();
    const client = contextOf("old");
    const proven = secureSocket(client).resume();
    await once(proven, "secureConnect");
    const silent: Socket[] = [];
    while (silent.length < 1_024 + 100) {
      const some = Array.from({ length: 100 }, () =>
        connectPlainly(where())
          .on("error", () => undefined)
          .resume(),
      );
      silent.push(...some);
      await Promise.all(some.map((socket) => once(socket, "connect")));
    }

    // Those that came together may have been accepted in any order.
    const closed = () => silent.map((socket) => socket.destroyed);
    await expect
      .poll(() => closed().indexOf(false))
      .toBeGreaterThanOrEqual(silent.length - 1_024 - 100);
    expect(closed().slice(-900)).not.toContain(true);
    const answers = Array.from({ length: 30 }, () => call(client));
    expect(await Promise.all(answers)).not.toContain(null);
    expect(proven.destroyed).toBe(false);

    for (const socket of [proven, ...silent]) socket.destroy();
  });
});
