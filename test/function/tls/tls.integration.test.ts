import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  symlinkSync,
} from "node:fs";
import {
  connect as connectHttp2,
  type ClientHttp2Session,
  type IncomingHttpHeaders,
} from "node:http2";
import { join } from "node:path";
import {
  connect,
  createSecureContext,
  type SecureContext,
  type TLSSocket,
} from "node:tls";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../../support/harness/server.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";
import { runCli } from "../../support/harness/command.js";

const maker = createCertificateMaker();
const made = (file: string) => join(maker.directory, file);

/** Tests the built program's certificates and connections. */
describe.skipIf(missingTool("openssl"))("function/tls", () => {
  beforeAll(() => {
    for (const set of ["old", "new"]) {
      maker.authority(`${set}-ca`);
      for (const usage of ["serverAuth", "clientAuth"] as const) {
        maker.leaf({ name: `${set}-${usage}`, authority: `${set}-ca`, usage });
      }
    }
  });
  afterAll(() => maker.remove());

  let generation = 0;

  /** Swaps the symlinks of a mounted Secret, as the kubelet does. */
  function swap(certs: string, certificate: string, key: string, ca: string) {
    const next = `..${generation++}`;
    mkdirSync(join(certs, next));
    copyFileSync(made(`${certificate}.crt`), join(certs, next, "tls.crt"));
    copyFileSync(made(`${key}.key`), join(certs, next, "tls.key"));
    copyFileSync(made(`${ca}.crt`), join(certs, next, "ca.crt"));
    symlinkSync(next, join(certs, "..data_tmp"));
    renameSync(join(certs, "..data_tmp"), join(certs, "..data"));
  }

  /** Creates a mounted Secret with the old certificates. */
  function mount(name: string): string {
    const certs = made(name);
    mkdirSync(certs);
    swap(certs, "old-serverAuth", "old-serverAuth", "old-ca");
    for (const file of ["tls.crt", "tls.key", "ca.crt"]) {
      symlinkSync(join("..data", file), join(certs, file));
    }
    return certs;
  }

  const serve = (certs: string, ...flags: string[]) =>
    startFunction({
      moduleDir: maker.directory,
      cacheDir: made(`cache-${generation++}`),
      flags: ["--tls-certs-dir", certs, ...flags],
    });

  /** Cached, because parsing the key costs more than a handshake. */
  const clientContexts = new Map<string, SecureContext>();
  function clientContext(set: string): SecureContext {
    const context =
      clientContexts.get(set) ??
      createSecureContext({
        cert: readFileSync(made(`${set}-clientAuth.crt`)),
        key: readFileSync(made(`${set}-clientAuth.key`)),
      });
    clientContexts.set(set, context);
    return context;
  }

  async function secureSocket(
    server: ServerProcess,
    set: string,
  ): Promise<TLSSocket> {
    const socket = connect({
      host: "127.0.0.1",
      port: Number(server.address.split(":").at(-1)),
      servername: "localhost",
      ALPNProtocols: ["h2"],
      // OpenSSL clients cannot verify these certificates; Crossplane's Go client can.
      rejectUnauthorized: false,
      secureContext: clientContext(set),
    });
    socket.on("error", () => undefined);
    await once(socket, "secureConnect");
    return socket;
  }

  function session(socket: TLSSocket): ClientHttp2Session {
    const opened = connectHttp2("https://localhost", {
      createConnection: () => socket,
    });
    opened.on("error", () => undefined);
    return opened;
  }

  /** Whether a health check succeeds on the connection. */
  async function isServed(opened: ClientHttp2Session): Promise<boolean> {
    if (opened.destroyed) return false;
    const stream = opened.request({
      ":method": "POST",
      ":path": "/grpc.health.v1.Health/Check",
      "content-type": "application/grpc",
      te: "trailers",
    });
    let status = "";
    stream.on("trailers", (trailers: IncomingHttpHeaders) => {
      status = String(trailers["grpc-status"]);
    });
    stream.on("error", () => undefined);
    stream.resume();
    stream.end(Buffer.alloc(5));
    await new Promise((resolve) => stream.on("close", resolve));
    return status === "0";
  }

  const fingerprint = (file: string) =>
    new X509Certificate(readFileSync(file)).fingerprint256;

  describe("certificate rotation", () => {
    let server: ServerProcess;
    let certs: string;
    beforeAll(async () => {
      certs = mount("rotating");
      server = await serve(certs);
    });
    afterAll(() => server.stop());

    const shown = async () => {
      const socket = await secureSocket(server, "old");
      const found = socket.getPeerX509Certificate()?.fingerprint256;
      socket.destroy();
      return found;
    };

    const accepts = async (set: string) => {
      const opened = session(await secureSocket(server, set));
      const accepted = await isServed(opened);
      opened.destroy();
      return accepted;
    };

    it("keeps the last valid certificates while the new key does not match", async () => {
      swap(certs, "new-serverAuth", "old-serverAuth", "new-ca");
      await server.logged(
        "cannot reload the certificates; keeping the last valid ones",
      );

      expect(await shown()).toBe(fingerprint(made("old-serverAuth.crt")));
      expect(await accepts("old")).toBe(true);
    });

    it("uses new certificates for new connections, and keeps existing connections open", async () => {
      const before = session(await secureSocket(server, "old"));
      expect(await isServed(before)).toBe(true);

      swap(certs, "new-serverAuth", "new-serverAuth", "new-ca");

      await expect
        .poll(shown, { interval: 200 })
        .toBe(fingerprint(made("new-serverAuth.crt")));
      expect(await accepts("new")).toBe(true);
      expect(await accepts("old")).toBe(false);
      expect(await isServed(before)).toBe(true);
      before.destroy();
    });
  });

  describe("idle connections", () => {
    let server: ServerProcess;
    let listening: number;
    beforeAll(async () => {
      server = await serve(mount("idle"));
      listening = sockets();
    });
    afterAll(() => server.stop());

    const sockets = () => {
      const handles = `/proc/${server.pid}/fd`;
      return readdirSync(handles).filter((handle) => {
        try {
          return readlinkSync(join(handles, handle)).startsWith("socket:");
        } catch {
          // The descriptor was closed after it was listed.
          return false;
        }
      }).length;
    };
    const residentKb = () =>
      Number(
        /^VmRSS:\s+(?<kb>\d+)/m.exec(
          readFileSync(`/proc/${server.pid}/status`, "utf8"),
        )?.groups?.["kb"],
      );

    it("are all served, with bounded memory, when 1,000 are open", async () => {
      const beforeKb = residentKb();
      const opened: ClientHttp2Session[] = [];
      while (opened.length < 1_000) {
        const batch = Array.from({ length: 50 }, () =>
          secureSocket(server, "old"),
        );
        opened.push(...(await Promise.all(batch)).map(session));
      }
      const [first] = opened;
      expect(await Promise.all(opened.map(isServed))).not.toContain(false);
      expect(sockets()).toBe(listening + 1_000);

      expect(first !== undefined && (await isServed(first))).toBe(true);
      expect(residentKb() - beforeKb).toBeLessThan(1_000 * 256);

      for (const each of opened) each.destroy();
      await expect.poll(sockets).toBe(listening);
    });
  });

  describe("startup", () => {
    async function run(...argv: string[]) {
      const { code, stderr } = await runCli([
        "serve",
        "--cache-dir",
        made("cache-failed"),
        "--metrics-address",
        "127.0.0.1:0",
        "--health-address",
        "127.0.0.1:0",
        ...argv,
      ]);
      return { code, stderr };
    }

    it("fails when the key does not match the certificate", async () => {
      const certs = mount("mismatched");
      swap(certs, "new-serverAuth", "old-serverAuth", "new-ca");

      const { code, stderr } = await run(
        "--address",
        "127.0.0.1:0",
        "--tls-certs-dir",
        certs,
      );

      expect(code).toBe(1);
      expect(stderr).toMatch(/tls\.key is not .* tls\.crt/);
      expect(stderr).not.toContain("PRIVATE KEY");
    });
  });
});
