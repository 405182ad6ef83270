import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { cp, mkdir, readFile, writeFile } from "node:fs/promises";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { ECHO_WHOLE } from "../../../bench/echo-methods.js";
import {
  buildGrpcGoClient,
  createGrpcGoClient,
  runGrpcGo,
  type CallResult,
} from "../../../bench/grpc-go-client.js";
import { assemble } from "../../../bench/guests.js";
import {
  runFunctionRequest,
  smallState,
  treeState,
} from "../../../bench/request.js";
import { readResponse } from "../../../bench/response.js";
import { percentile } from "../../../bench/percentile.js";
import {
  startEcho,
  startFunction,
  type ServerProcess,
} from "../../support/harness/server.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";

const MB = 1024 * 1024;

/** Calls the built program with grpc-go, the client that Crossplane uses. */
describe.skipIf(missingTool("go"))("function/server/grpc-go", () => {
  let dir: string;
  let client: string;
  const servers: ServerProcess[] = [];

  beforeAll(async () => {
    dir = tempDir();
    await mkdir(join(dir, "modules"));
    client = await buildGrpcGoClient();
    for (const name of ["echo", "echo-component", "spin"])
      await assemble(join(dir, "modules"), name);
  }, 300_000);

  afterAll(async () => {
    await Promise.all(servers.map((server) => server.stop()));
  });

  async function serve(...flags: string[]): Promise<ServerProcess> {
    const cacheDir = join(dir, `cache-${servers.length}`);
    const server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir,
      flags,
    });
    servers.push(server);
    return server;
  }

  async function call(
    server: ServerProcess,
    request: Uint8Array,
    ...flags: string[]
  ): Promise<CallResult> {
    const file = join(dir, "request");
    await writeFile(file, request);
    return (await runGrpcGo(client, [
      "call",
      "--address",
      server.address,
      "--request",
      file,
      ...flags,
    ])) as CallResult;
  }

  describe("a server with its defaults", () => {
    let server: ServerProcess;

    beforeAll(async () => {
      server = await serve();
    });

    it.each([
      {
        name: "a core module over the v1 API",
        method: "v1",
        modulePath: "echo.wasm",
      },
      {
        name: "a core module over the v1beta1 API",
        method: "v1beta1",
        modulePath: "echo.wasm",
      },
      {
        name: "a component over the v1 API",
        method: "v1",
        modulePath: "echo-component.wasm",
      },
      {
        name: "a component over the v1beta1 API",
        method: "v1beta1",
        modulePath: "echo-component.wasm",
      },
    ])("serves $name", async ({ method, modulePath }) => {
      const request = runFunctionRequest({ modulePath, timeout: "5s" });

      const result = await call(server, request, "--method", method);

      expect(result).toMatchObject({ code: "OK", message: "" });
      const response = readResponse(Buffer.from(result.responseHex, "hex"));
      expect(response.fatal).toBeNull();
      expect(response.tag).toBe("c0ffee");
      expect(hex(response.desired)).toBe(hex(smallState()));
    });

    it("returns identical responses to 100 concurrent calls on one connection", async () => {
      const file = join(dir, "concurrent");
      const request = runFunctionRequest({
        modulePath: "echo.wasm",
        timeout: "5s",
        desired: treeState(100_000),
      });
      await writeFile(file, request);

      const [result] = await createGrpcGoClient(client).load({
        targets: [
          {
            name: "echo",
            address: server.address,
            method: "v1",
            requestFile: file,
          },
        ],
        rounds: 1,
        roundCalls: 100,
        warmupCalls: 0,
        concurrency: 100,
        deadlineMs: 30_000,
        maxDurationMs: 30_000,
      });

      expect(result).toMatchObject({ codes: { OK: 100 }, differentAnswers: 0 });
      const response = readResponse(result?.firstResponse ?? Buffer.alloc(0));
      expect(hex(response.desired)).toBe(hex(treeState(100_000)));
    });

    it("stops an endless module at the call's deadline", async () => {
      const request = runFunctionRequest({
        modulePath: "spin.wasm",
        timeout: "20s",
      });

      const result = await call(server, request, "--deadline", "300ms");

      // Either the client or the server may detect the deadline first.
      const fatal =
        result.code === "OK"
          ? readResponse(Buffer.from(result.responseHex, "hex")).fatal
          : null;
      expect(
        result.code === "DeadlineExceeded" || fatal !== null,
        JSON.stringify(result),
      ).toBe(true);
    });

    it("stops a module at the Input's limits.timeout, and names the limit", async () => {
      const request = runFunctionRequest({
        modulePath: "spin.wasm",
        timeout: "200ms",
      });

      const result = await call(server, request);

      expect(result.code).toBe("OK");
      expect(
        readResponse(Buffer.from(result.responseHex, "hex")).fatal,
      ).toMatch(/spin\.wasm.*limits\.timeout allows: 200ms/);
      expect(result.elapsedUs).toBeGreaterThanOrEqual(200_000);
    });

    it("refuses a request of 5 MB with RESOURCE_EXHAUSTED", async () => {
      const request = runFunctionRequest({
        modulePath: "echo.wasm",
        timeout: "5s",
        observed: treeState(5 * MB),
      });

      const result = await call(server, request);

      expect(result).toMatchObject({
        code: "ResourceExhausted",
        message: expect.stringMatching(
          /^Received message larger than max .*: raise --max-recv-message-size$/,
        ) as string,
      });
    });

    it("refuses a request that is not protobuf with INVALID_ARGUMENT", async () => {
      const result = await call(
        server,
        Buffer.from("<html>no protobuf</html>"),
      );

      expect(result.code).toBe("InvalidArgument");
    });

    it("returns a fatal result that names a missing module", async () => {
      const result = await call(
        server,
        runFunctionRequest({ modulePath: "absent.wasm", timeout: "5s" }),
      );

      expect(result.code).toBe("OK");
      expect(
        readResponse(Buffer.from(result.responseHex, "hex")).fatal,
      ).toContain("absent.wasm");
    });
  });

  describe("a server with one run slot and a raised receive limit", () => {
    let server: ServerProcess;

    beforeAll(async () => {
      server = await serve(
        "--max-concurrent-runs",
        "1",
        "--max-recv-message-size",
        "16",
        "--module-timeout",
        "1h",
      );
    });

    it.each([
      { name: "a core module", modulePath: "echo.wasm" },
      { name: "a component", modulePath: "echo-component.wasm" },
    ])(
      "runs $name for a request with 11 MB of observed state",
      async ({ modulePath }) => {
        const request = runFunctionRequest({
          modulePath,
          timeout: "5s",
          observed: treeState(11 * MB),
        });

        const result = await call(server, request);

        expect(request.length).toBeGreaterThan(11 * MB);
        expect(result).toMatchObject({ code: "OK" });
        const response = readResponse(Buffer.from(result.responseHex, "hex"));
        expect(response.fatal).toBeNull();
        expect(hex(response.desired)).toBe(hex(smallState()));
      },
    );

    it("stops a cancelled run and frees its slot", async () => {
      const spin = runFunctionRequest({
        modulePath: "spin.wasm",
        timeout: "1h",
      });
      const echo = runFunctionRequest({
        modulePath: "echo.wasm",
        timeout: "5s",
      });

      const cancelled = await call(server, spin, "--cancel-after", "300ms");
      const next = await call(server, echo);

      expect(cancelled.code).toBe("Canceled");
      // There is one slot, so this call succeeds only if the cancelled run has stopped.
      expect(next).toMatchObject({ code: "OK" });
      expect(
        readResponse(Buffer.from(next.responseHex, "hex")).fatal,
      ).toBeNull();
    });
  });

  describe("a server with Crossplane's certificates", () => {
    let server: ServerProcess;
    let certs: string;
    /** Certificates from another CA with the same name. */
    let foreign: string;

    beforeAll(async () => {
      certs = join(dir, "certs");
      foreign = join(dir, "foreign");
      await runGrpcGo(client, ["certs", "--out", certs]);
      await runGrpcGo(client, ["certs", "--out", foreign]);
      server = await serve("--tls-certs-dir", join(certs, "server"));
    });

    /** The flags for a client that trusts one CA and optionally presents a certificate. */
    const flagsOf = (trusted: string, presented: string | null) => [
      "--ca",
      join(trusted, "client", "ca.crt"),
      "--server-name",
      "function-wasm.crossplane-system",
      ...(presented === null
        ? []
        : [
            "--cert",
            join(presented, "tls.crt"),
            "--key",
            join(presented, "tls.key"),
          ]),
    ];

    it.skipIf(missingTool("openssl"))(
      "generates leaf certificates that OpenSSL considers self-signed",
      () => {
        for (const name of ["server", "client"]) {
          const verify = () =>
            execFileSync(
              "openssl",
              [
                "verify",
                "-CAfile",
                join(certs, name, "ca.crt"),
                join(certs, name, "tls.crt"),
              ],
              { stdio: "pipe" },
            );

          expect(verify).toThrow("error 18 at 0 depth lookup");
        }
      },
    );

    it.each(["server", "client"])(
      "generates a %s certificate like Crossplane's",
      async (name) => {
        const read = (file: string) => readFile(join(certs, name, file));
        const authority = new X509Certificate(await read("ca.crt"));
        const leaf = new X509Certificate(await read("tls.crt"));
        const ends = new Date(leaf.validTo);
        // The DER encodings of subjectKeyIdentifier (2.5.29.14) and authorityKeyIdentifier
        // (2.5.29.35).
        const identifiers = ["0603551d0e", "0603551d23"];

        expect(leaf.subject.split("\n").sort()).toEqual([
          "C=Earth",
          "CN=Crossplane",
          "L=Earth",
          "O=Crossplane",
          "ST=Earth",
        ]);
        expect(leaf.issuer).toBe(leaf.subject);
        expect(authority.subject).toBe(leaf.subject);
        expect([leaf.serialNumber, authority.serialNumber]).toEqual([
          "07E6",
          "07E6",
        ]);
        expect(leaf.publicKey.asymmetricKeyDetails?.modulusLength).toBe(2048);
        expect(
          identifiers.filter((der) => leaf.raw.toString("hex").includes(der)),
        ).toEqual([]);
        expect(ends.getUTCFullYear()).toBe(new Date().getUTCFullYear() + 10);
        expect((await read("tls.key")).toString()).toMatch(
          /^-----BEGIN RSA PRIVATE KEY-----/,
        );
      },
    );

    it.each(["v1", "v1beta1"])(
      "serves a %s client that has a valid certificate",
      async (method) => {
        const result = await call(
          server,
          runFunctionRequest({ modulePath: "echo.wasm", timeout: "5s" }),
          "--method",
          method,
          ...flagsOf(certs, join(certs, "client")),
        );

        expect(result).toMatchObject({ code: "OK" });
        expect(
          readResponse(Buffer.from(result.responseHex, "hex")).fatal,
        ).toBeNull();
      },
    );

    it.each([
      { name: "no certificate", trusted: "certs", shown: null },
      {
        name: "a certificate from another CA with the same name",
        trusted: "certs",
        shown: "foreign/client",
      },
      { name: "a server certificate", trusted: "certs", shown: "certs/server" },
      {
        name: "a valid certificate but does not trust the server certificate",
        trusted: "foreign",
        shown: "certs/client",
      },
    ])(
      "does not serve a client that presents $name",
      async ({ trusted, shown: presented }) => {
        // Use a new server: after a refusal, it throttles handshakes from that address.
        const strict = await serve("--tls-certs-dir", join(certs, "server"));
        const result = await call(
          strict,
          runFunctionRequest({ modulePath: "echo.wasm", timeout: "5s" }),
          ...flagsOf(
            join(dir, trusted),
            presented === null ? null : join(dir, presented),
          ),
          "--connect-within",
          "100ms",
          "--deadline",
          "500ms",
        );

        // The server closes the connection: a pending call waits until its deadline, and a started
        // call fails.
        expect(["DeadlineExceeded", "Unavailable"]).toContain(result.code);
      },
    );

    it("serves a waiting call once a CA rotation makes its client trusted", async () => {
      const mounted = join(dir, "mounted");
      await cp(join(certs, "server"), mounted, { recursive: true });
      await cp(join(foreign, "server", "ca.crt"), join(mounted, "ca.crt"));
      const strict = await serve("--tls-certs-dir", mounted);

      const pending = call(
        strict,
        runFunctionRequest({ modulePath: "echo.wasm", timeout: "5s" }),
        ...flagsOf(certs, join(certs, "client")),
        "--connect-within",
        "100ms",
        "--deadline",
        "60s",
      );
      await strict.logged("client refused");
      await cp(join(certs, "server", "ca.crt"), join(mounted, "ca.crt"));

      expect((await pending).code).toBe("OK");
    });

    it("does not serve a plaintext client", async () => {
      const result = await call(
        server,
        runFunctionRequest({ modulePath: "echo.wasm", timeout: "5s" }),
        "--connect-within",
        "100ms",
        "--deadline",
        "500ms",
      );

      expect(result.code).toBe("DeadlineExceeded");
    });

    it("exits with 0 on SIGTERM", async () => {
      expect(await server.stop()).toBe(0);
    });

    describe("with --max-connection-age", () => {
      let aging: ServerProcess;
      let relay: Relay;

      beforeAll(async () => {
        aging = await serve(
          "--tls-certs-dir",
          join(certs, "server"),
          "--max-connection-age",
          "300ms",
        );
        relay = await startRelay(aging.address);
      });
      afterAll(() => relay.close());

      it("fails no call while connections are recycled", async () => {
        const file = join(dir, "aging-request");
        await writeFile(
          file,
          // grpc-go retries refused streams only for requests up to 256 KB.
          runFunctionRequest({
            modulePath: "echo.wasm",
            timeout: "5s",
            observed: treeState(400_000),
          }),
        );

        const output = (await runGrpcGo(client, [
          "load",
          "--round-calls",
          "100000",
          "--max-duration",
          "9s",
          "--concurrency",
          "8",
          "--connections",
          "4",
          ...flagsOf(certs, join(certs, "client")),
          "--target",
          `aging,${relay.address},v1,${file}`,
        ])) as { targets: { calls: number; codes: unknown }[] };

        const [target] = output.targets;
        expect(target).toMatchObject({
          codes: { OK: target?.calls },
          firstError: "",
          differentAnswers: 0,
        });
        // Four initial connections, and about four more every 300 ms.
        expect(relay.connections()).toBeGreaterThan(20);
      });

      it("completes a call that outlives the maximum connection age", async () => {
        const before = relay.connections();

        const result = await call(
          { ...aging, address: relay.address },
          runFunctionRequest({ modulePath: "spin.wasm", timeout: "4s" }),
          ...flagsOf(certs, join(certs, "client")),
        );

        expect(result).toMatchObject({ code: "OK" });
        expect(
          readResponse(Buffer.from(result.responseHex, "hex")).fatal,
        ).toContain("spin.wasm");
        expect(result.elapsedUs).toBeGreaterThan(3_900_000);
        // The client reconnects while the old connection still carries the call.
        expect(relay.connections()).toBeGreaterThan(before + 1);
      });
    });
  });

  describe("the grpc-go test client", () => {
    it("prints the percentiles of the latencies it measured", async () => {
      const server = await startEcho();
      servers.push(server);
      const file = join(dir, "echo-request");
      await writeFile(file, "any bytes");

      const output = (await runGrpcGo(client, [
        "load",
        "--samples",
        "--round-calls",
        "150",
        "--connections",
        "2",
        "--target",
        `echo,${server.address},${ECHO_WHOLE},${file}`,
      ])) as { targets: Record<string, unknown>[] };

      const target = output.targets[0] ?? {};
      const samplesUs = target["samplesUs"] as number[];
      expect(samplesUs).toHaveLength(150);
      expect(target).toMatchObject({
        calls: 150,
        codes: { OK: 150 },
        differentAnswers: 0,
        p50Us: percentile(samplesUs, 50),
        p90Us: percentile(samplesUs, 90),
        p99Us: percentile(samplesUs, 99),
        maxUs: Math.max(...samplesUs),
      });
    });

    it("refuses to send load to another machine", async () => {
      const args = ["load", "--target", "a,192.0.2.1:9443,v1,request"];

      await expect(runGrpcGo(client, args)).rejects.toThrow("loopback address");
    });
  });
});

/** A TCP relay that counts connections. */
interface Relay {
  readonly address: string;
  connections(): number;
  close(): void;
}

async function startRelay(to: string): Promise<Relay> {
  let count = 0;
  const sockets = new Set<Socket>();
  const server = createServer((near) => {
    count++;
    const [host = "", port = ""] = to.split(":");
    const far = connect({ host, port: Number(port) });
    for (const socket of [near, far]) {
      sockets.add(socket);
      socket.on("error", () => undefined);
      socket.on("close", () => {
        sockets.delete(socket);
        near.destroy();
        far.destroy();
      });
    }
    near.pipe(far).pipe(near);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  const port = typeof address === "object" ? address?.port : undefined;
  return {
    address: `127.0.0.1:${String(port)}`,
    connections: () => count,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

function hex(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString("hex");
}
