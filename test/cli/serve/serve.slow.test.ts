import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { Command } from "commander";
import { service as healthService } from "grpc-health-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { AdmissionError } from "../../../src/admission/index.js";
import { addServeCommand } from "../../../src/cli/serve.js";
import { ConfigError, type Environment } from "../../../src/config/config.js";
import { createEgress, type EgressOptions } from "../../../src/egress/index.js";
import type { EngineOptions } from "../../../src/engine/index.js";
import { LoaderError } from "../../../src/loader/index.js";
import { unsupportedFlags } from "../../../src/config/unsupported-flags.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import { recordOutput } from "../../support/output/suite-output.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";
import {
  fakeEngine,
  realClock,
  recordingLogger,
  requestBytes,
  responseBytes,
} from "../../function/fixtures.js";
import { createServers } from "../../loader/transport/servers.js";
import { connectFunction } from "../../support/harness/client.js";
import { tempDir, dirOf } from "../../support/harness/workspace.js";

/** Creates a `serve` command with a fake host that records what the command does. */
function createTestHost(
  env: Environment = {},
  /** Called when the engine loads a module. */
  onLoad: () => Promise<void> = () => Promise.resolve(),
  /** Called when the engine is closed. */
  onClose: () => Promise<void> = () => Promise.resolve(),
) {
  const { logger, lines } = recordingLogger();
  const egressOptions: EgressOptions[] = [];
  const engineOptions: EngineOptions[] = [];
  const exits: number[] = [];
  let closed = 0;
  let respond: () => void = () => undefined;
  let started: () => void = () => undefined;
  let exited: () => void = () => undefined;
  const held = new Promise<void>((resolve) => (respond = resolve));
  const whenStarted = new Promise<void>((resolve) => (started = resolve));
  const whenExited = new Promise<void>((resolve) => (exited = resolve));
  let terminate: () => void = () => undefined;
  let closeTerminal: () => void = () => undefined;
  let reload: () => void = () => undefined;
  const program = new Command().exitOverride();
  addServeCommand(program, {
    env,
    clock: realClock,
    createEgress(options) {
      egressOptions.push(options);
      return createEgress(options);
    },
    createEngine(options) {
      engineOptions.push(options);
      const engine = fakeEngine(async () => {
        started();
        await held;
        return responseBytes({ meta: { tag: "held" } });
      });
      return {
        ...engine,
        async load(module, scope) {
          await onLoad();
          return await engine.load(module, scope);
        },
        close() {
          closed++;
          return onClose();
        },
      };
    },
    createPolicyEngine: createTestPolicyEngine,
    createLogger: () => logger,
    onTermination: (listener) => (terminate = listener),
    onTerminalClosed: (listener) => (closeTerminal = listener),
    onReload: (listener) => (reload = listener),
    watchFile: () => () => undefined,
    tuneGarbageCollector: () => undefined,
    exit(code) {
      exits.push(code);
      exited();
    },
  });
  const listening = () =>
    lines.find((line) => line.message === "listening")?.fields;
  onTestFinished(async () => {
    if (listening() === undefined || exits.length > 0) return;
    respond();
    terminate();
    await whenExited;
  });
  return {
    run: (...argv: string[]) => program.parseAsync(argv, { from: "user" }),
    egressOptions,
    engineOptions,
    exits,
    lines,
    closed: () => closed,
    listening,
    respond: () => respond(),
    terminate: () => terminate(),
    closeTerminal: () => closeTerminal(),
    reload: () => reload(),
    whenStarted,
    whenExited,
  };
}

async function fetchEndpoint(address: string, path: string): Promise<string> {
  const body = await (await fetch(`http://${address}${path}`)).text();
  recordOutput("page", body);
  return body;
}

const insecure = [
  "--cache-dir",
  join(tempDir(), "cache"),
  "--insecure",
  "--address",
  "127.0.0.1:0",
  "--metrics-address",
  "127.0.0.1:0",
  "--health-address",
  "127.0.0.1:0",
];

const moduleDir = dirOf({ "m.wasm": "module" });

function call(address: unknown): Promise<Buffer> {
  const client = connectFunction(String(address));
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "Path", path: join(moduleDir, "m.wasm") },
  };
  return client.call(requestBytes({ input })).finally(() => client.close());
}

/** Returns the server's gRPC health check response. */
function healthOf(address: unknown): Promise<unknown> {
  const check = healthService["Check"];
  if (check === undefined) throw new Error("no Check");
  const client = connectFunction(String(address));
  return new Promise((resolve, reject) => {
    client.grpc.makeUnaryRequest(
      check.path,
      check.requestSerialize,
      check.responseDeserialize,
      { service: "" },
      (error, value: unknown) => {
        client.close();
        if (error === null) resolve(value);
        else reject(error);
      },
    );
  });
}

describe("cli/serve", () => {
  it("is the default command, and logs the bound address", async () => {
    const host = createTestHost();

    await host.run(...insecure);

    expect(host.listening()).toMatchObject({
      address: expect.stringMatching(/^127\.0\.0\.1:[1-9]\d*$/) as string,
      insecure: true,
    });
  });

  it("passes flags and environment variables to the engine", async () => {
    const host = createTestHost({ ENGINE_WORKERS: "2" });

    await host.run(
      "serve",
      ...insecure,
      "--module-memory-limit",
      "64",
      "--no-enable-memory-cache",
    );

    expect(host.engineOptions).toMatchObject([
      {
        engineWorkers: 2,
        keepsIdleModules: false,
        memoryLimitBytes: 64 * 1024 * 1024,
        maxResponseBytes: 16 * 1024 * 1024,
        artifactKey: null,
      },
    ]);
  });

  it("passes the rate limit flags to the egress client", async () => {
    const host = createTestHost({ EGRESS_RATE_LIMIT_BURST: "5" });

    await host.run(...insecure, "--egress-rate-limit-per-minute=60");

    expect(host.egressOptions).toMatchObject([
      { ratePerMinute: 60, rateBurst: 5 },
    ]);
  });

  it("finishes the call in flight on a termination signal, then exits with 0", async () => {
    const host = createTestHost();
    await host.run(...insecure, "--module-dir", moduleDir);
    const response = call(host.listening()?.["address"]);
    await host.whenStarted;

    host.terminate();
    host.respond();

    expect((await response).toString()).toContain("held");
    await host.whenExited;
    expect(host.exits).toEqual([0]);
    expect(host.closed()).toBe(1);
  });

  it("finishes the call in flight when the terminal closes, even after two SIGHUPs", async () => {
    const host = createTestHost();
    await host.run(...insecure, "--module-dir", moduleDir);
    const response = call(host.listening()?.["address"]);
    await host.whenStarted;

    host.closeTerminal();
    host.closeTerminal();
    expect(host.exits).toEqual([]);
    host.respond();

    expect((await response).toString()).toContain("held");
    await host.whenExited;
    expect(host.exits).toEqual([0]);
  });

  it("exits with 1 after 25 s if the shutdown hangs", async () => {
    const host = createTestHost(
      {},
      undefined,
      () => new Promise(() => undefined),
    );
    await host.run(...insecure);
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());

    host.terminate();
    await vi.waitUntil(() => host.closed() === 1);
    vi.advanceTimersByTime(20_000);
    expect(host.exits).toEqual([]);
    vi.advanceTimersByTime(5_000);
    await host.whenExited;

    expect(host.exits).toEqual([1]);
    expect(host.lines.at(-1)?.message).toBe("graceful shutdown failed");
  });

  it("exits immediately on a termination signal during startup", async () => {
    const file = join(tempDir(), "policy.cedar");
    writeFileSync(file, "");
    const host = createTestHost();

    const starting = host.run(...insecure, "--sandbox-policy-file", file);
    host.terminate();
    await host.whenExited;

    expect(host.exits).toEqual([0]);
    expect(host.listening()).toBeUndefined();
    await starting;
  });

  it("reports not ready during shutdown", async () => {
    const host = createTestHost();
    await host.run(...insecure, "--module-dir", moduleDir);
    const address = String(host.listening()?.["healthAddress"]);
    const readiness = async () =>
      (await fetch(`http://${address}/readyz`)).status;
    await expect.poll(readiness).toBe(200);
    const response = call(host.listening()?.["address"]);
    await host.whenStarted;

    host.terminate();

    expect(await readiness()).toBe(503);
    host.respond();
    await response;
    await host.whenExited;
  });

  it("does not become ready if the warm-up finishes after shutdown began", async () => {
    let isWarming = false;
    let warm: () => void = () => undefined;
    const warmed = new Promise<void>((resolve) => (warm = resolve));
    const host = createTestHost({}, () => {
      isWarming = true;
      return warmed;
    });
    await host.run(
      ...insecure,
      "--module-dir",
      moduleDir,
      "--warm-modules=path:m.wasm",
    );
    await expect.poll(() => isWarming).toBe(true);

    host.terminate();
    await host.whenExited;
    warm();
    const messages = () => host.lines.map(({ message }) => message);
    await expect.poll(messages).toContain("module is warm");

    expect(messages()).not.toContain("ready");
  });

  const shortKey = join(tempDir(), "key");
  writeFileSync(shortKey, "hunter2");

  it.each([
    {
      name: "neither certificates nor --insecure",
      argv: [],
      want: "neither --tls-certs-dir (TLS_SERVER_CERTS_DIR) nor --insecure (INSECURE) is set: expected one of them",
    },
    {
      name: "a missing artifact key file",
      argv: [...insecure, "--artifact-key-file", "/nowhere"],
      want: "--artifact-key-file: ENOENT",
    },
    {
      name: "an artifact key that is too short",
      argv: [...insecure, "--artifact-key-file", shortKey],
      want: "--artifact-key-file: expected at least 32 bytes in",
    },
    {
      name: "an artifact key file that is a device",
      argv: [...insecure, "--artifact-key-file", "/dev/zero"],
      want: "--artifact-key-file: expected a regular file, got /dev/zero",
    },
    {
      name: "a missing module directory",
      argv: [...insecure, "--module-dir", "/nowhere"],
      want: "--module-dir: ENOENT: no such file or directory, stat '/nowhere'",
    },
    {
      name: "a module directory that is a file",
      argv: [...insecure, "--module-dir", shortKey],
      want: `--module-dir: expected a directory, got ${shortKey}`,
    },
    {
      name: "an invalid boolean flag value",
      argv: [...insecure, "--debug=maybe"],
      want: '--debug: expected true or false, got "maybe"',
    },
    {
      name: "--insecure=false and no certificates",
      argv: [...insecure, "--insecure=false"],
      want: "neither --tls-certs-dir",
    },
    {
      name: "a missing MODULE_DIR",
      argv: insecure,
      env: { MODULE_DIR: "/nowhere" },
      want: "--module-dir (MODULE_DIR): ENOENT: no such file or directory, stat '/nowhere'",
    },
  ])("does not start with $name", async ({ argv, env = {}, want }) => {
    const host = createTestHost(env);

    const started = host.run(...argv);

    await expect(started).rejects.toThrow(ConfigError);
    await expect(started).rejects.toThrow(want);
    expect(host.engineOptions).toEqual([]);
  });

  it.each(
    unsupportedFlags.flatMap(({ name, env }) => [
      { argv: [`--${name}`, "planted"], env: {}, want: `--${name}: ` },
      { argv: [`--${name}=planted`], env: {}, want: `--${name}: ` },
      { argv: [`--${name}`], env: {}, want: `--${name}: ` },
      ...(env === null
        ? []
        : [
            { argv: [], env: { [env]: "planted" }, want: `--${name} (${env})` },
          ]),
    ]),
  )(
    "does not start with an unsupported setting (arguments $argv, environment $env)",
    async (row) => {
      const host = createTestHost(row.env);

      const started = host.run(...insecure, ...row.argv);

      await expect(started).rejects.toThrow(ConfigError);
      await expect(started).rejects.toThrow(row.want);
      await expect(started).rejects.toThrow("not supported: ");
      await expect(started).rejects.not.toThrow("planted");
      expect(host.engineOptions).toEqual([]);
    },
  );

  it("accepts --network=tcp", async () => {
    const host = createTestHost();

    await host.run(...insecure, "--network=tcp");

    expect(host.listening()).toBeDefined();
  });

  it("does not start when the certificate directory is missing", async () => {
    const host = createTestHost({ TLS_SERVER_CERTS_DIR: "/nowhere" });

    await expect(
      host.run(...insecure.filter((flag) => flag !== "--insecure")),
    ).rejects.toThrow(/tls\.crt of --tls-certs-dir .*: ENOENT/);
  });

  it("ignores the certificate directory with --insecure, and logs a warning", async () => {
    const host = createTestHost({ TLS_SERVER_CERTS_DIR: "/nowhere" });

    await host.run(...insecure);

    expect(host.listening()).toMatchObject({ insecure: true });
    expect(host.lines.filter(({ level }) => level === "warn")).toEqual([
      {
        level: "warn",
        message: "serving without TLS",
        fields: { tlsCertsDir: "/nowhere" },
      },
    ]);
  });
});

describe.skipIf(missingTool("openssl"))("cli/serve with TLS", () => {
  async function serveWithTls() {
    const maker = createCertificateMaker();
    onTestFinished(() => maker.remove());
    maker.authority("ca");
    maker.leaf({ name: "tls", authority: "ca", usage: "serverAuth" });
    const host = createTestHost({ INSECURE: "true" });
    await host.run(
      ...insecure.filter((flag) => flag !== "--insecure"),
      "--insecure=false",
      "--tls-certs-dir",
      maker.directory,
    );
    return host;
  }

  it("logs insecure: false and no warning", async () => {
    const host = await serveWithTls();

    expect(host.listening()).toMatchObject({ insecure: false });
    expect(host.lines.filter(({ level }) => level === "warn")).toEqual([]);
  });

  it("counts refused clients in a metric", async () => {
    const host = await serveWithTls();

    const refused = await healthOf(host.listening()?.["address"]).catch(String);

    expect(refused).toContain("UNAVAILABLE");
    const address = String(host.listening()?.["metricsAddress"]);
    expect(await fetchEndpoint(address, "/metrics")).toMatch(
      /^function_wasm_clients_refused_total\{reason="handshake"\} [1-9]/m,
    );
  });
});

describe("cli/serve policy and metrics", () => {
  const permitEnv =
    'permit (principal, action == Action::"setEnv", resource);\n';

  it("does not start with an operator policy that does not compile", async () => {
    const file = join(tempDir(), "policy.cedar");
    writeFileSync(file, 'permit (principal, action == Action::"setEnvv");');
    const host = createTestHost();

    const started = host.run(...insecure, "--sandbox-policy-file", file);

    await expect(started).rejects.toThrow(AdmissionError);
    await expect(started).rejects.toThrow(
      `cannot compile the operator policy (--sandbox-policy-file) ${file}: `,
    );
    expect(host.engineOptions).toEqual([]);
  });

  it("reloads the operator policy on SIGHUP and counts the reload in a metric", async () => {
    const file = join(tempDir(), "policy.cedar");
    writeFileSync(file, permitEnv);
    const host = createTestHost();
    await host.run(...insecure, "--sandbox-policy-file", file);
    const address = String(host.listening()?.["metricsAddress"]);
    const reloads = async () => {
      const body = await fetchEndpoint(address, "/metrics");
      return body
        .split("\n")
        .filter((line) =>
          line.startsWith("function_wasm_policy_reloads_total"),
        );
    };
    expect(await reloads()).toEqual([
      'function_wasm_policy_reloads_total{result="ok"} 0',
      'function_wasm_policy_reloads_total{result="error"} 0',
    ]);

    writeFileSync(file, permitEnv + permitEnv);
    host.reload();

    await expect
      .poll(reloads)
      .toContain('function_wasm_policy_reloads_total{result="ok"} 1');
  });

  it("keeps running on SIGHUP without an operator policy", async () => {
    const host = createTestHost();
    await host.run(...insecure);

    host.reload();

    expect(host.exits).toEqual([]);
  });

  it("does not start when the metrics address is in use", async () => {
    const host = createTestHost();
    await host.run(...insecure);
    const taken = String(host.listening()?.["metricsAddress"]);
    const other = createTestHost();

    await expect(
      other.run(...insecure, "--metrics-address", taken),
    ).rejects.toThrow(`cannot listen on --metrics-address ${taken}: `);
  });
});

describe("cli/serve health", () => {
  const statusProbe =
    (host: ReturnType<typeof createTestHost>) => async (path: string) => {
      const address = String(host.listening()?.["healthAddress"]);
      const response = await fetch(`http://${address}${path}`);
      recordOutput("page", await response.text());
      return response.status;
    };

  it("logs the health address, and is ready immediately without --warm-modules", async () => {
    const host = createTestHost();
    await host.run(...insecure);
    const statusOf = statusProbe(host);

    expect(host.listening()).toMatchObject({
      healthAddress: expect.stringMatching(/^127\.0\.0\.1:[1-9]\d*$/) as string,
    });
    expect(await statusOf("/livez")).toBe(200);
    await expect.poll(() => statusOf("/readyz")).toBe(200);
    expect(host.lines.map(({ message }) => message)).toContain("ready");
  });

  it("binds the HTTP endpoints of a loopback-only server to free loopback ports", async () => {
    const cacheDir = join(tempDir(), "cache");
    const argv = ["--insecure", "--address=localhost:0"];
    const hosts = [createTestHost(), createTestHost()];

    for (const host of hosts) await host.run(...argv, "--cache-dir", cacheDir);

    const addresses = hosts.flatMap((host) => {
      const { healthAddress, metricsAddress } = host.listening() ?? {};
      return [String(healthAddress), String(metricsAddress)];
    });
    expect(new Set(addresses).size).toBe(4);
    for (const address of addresses)
      expect(address).toMatch(/^(?:127\.0\.0\.1|\[::1\]):[1-9]\d*$/);
  });

  it("disables the metrics and health endpoints when their addresses are empty", async () => {
    const host = createTestHost();

    await host.run(...insecure, "--health-address=", "--metrics-address=");

    expect(host.listening()).toMatchObject({
      address: expect.any(String) as string,
      healthAddress: undefined,
      metricsAddress: undefined,
    });
    await expect
      .poll(() => host.lines.map(({ message }) => message))
      .toContain("ready");
  });

  it("skips and logs an unpinned module in --warm-modules", async () => {
    const host = createTestHost({ WARM_MODULES: "ghcr.io/a/b:1" });

    await host.run(...insecure);

    expect(host.lines).toContainEqual(
      expect.objectContaining({
        message: "cannot load a module of --warm-modules",
        fields: {
          reason: expect.stringMatching(
            /^--warm-modules \(WARM_MODULES\) "ghcr\.io\/a\/b:1": .* with a digest/u,
          ) as string,
        },
      }),
    );
  });

  it("becomes ready once every module in --warm-modules has loaded or failed", async () => {
    let finish = (): void => undefined;
    const loaded = new Promise<void>((resolve) => (finish = resolve));
    const host = createTestHost({}, () => loaded);
    await host.run(
      ...insecure,
      `--module-dir=${moduleDir}`,
      "--warm-modules=path:gone.wasm,path:m.wasm",
    );
    const statusOf = statusProbe(host);
    const grpcHealth = () => healthOf(host.listening()?.["address"]);

    expect(await statusOf("/livez")).toBe(200);
    expect(await statusOf("/readyz")).toBe(503);
    expect(await grpcHealth()).toEqual({ status: "NOT_SERVING" });
    finish();
    await expect.poll(() => statusOf("/readyz")).toBe(200);
    expect(await grpcHealth()).toEqual({ status: "SERVING" });
    const messages = host.lines
      .filter(({ message }) => /warm|ready/.test(message))
      .map(({ message, fields }) => [message, fields["reason"]]);
    expect(messages).toEqual([
      [
        "cannot load a module of --warm-modules",
        expect.stringContaining("gone.wasm") as string,
      ],
      ["module is warm", undefined],
      ["ready", undefined],
    ]);
  });

  it("does not start when the health address is in use", async () => {
    const host = createTestHost();
    await host.run(...insecure);
    const taken = String(host.listening()?.["healthAddress"]);

    await expect(
      createTestHost().run(...insecure, "--health-address", taken),
    ).rejects.toThrow(`cannot listen on --health-address ${taken}: `);
  });

  it("closes the health endpoint on shutdown", async () => {
    const host = createTestHost();
    await host.run(...insecure);
    const statusOf = statusProbe(host);
    await expect.poll(() => statusOf("/readyz")).toBe(200);

    host.terminate();
    await host.whenExited;

    await expect(statusOf("/livez")).rejects.toThrow();
  });
});

describe("cli/serve loader", () => {
  it("opens its caches in --cache-dir and reports their size in a metric", async () => {
    const cacheDir = join(tempDir(), "cache");
    mkdirSync(join(cacheDir, "blobs"), { recursive: true });
    writeFileSync(join(cacheDir, "blobs", "sha256-0"), "12345");
    const host = createTestHost();

    await host.run(...insecure, "--cache-dir", cacheDir);

    expect(readdirSync(cacheDir).sort()).toEqual([
      "access",
      "blobs",
      "manifests",
      "refs",
    ]);
    const address = String(host.listening()?.["metricsAddress"]);
    const body = () => fetchEndpoint(address, "/metrics");
    await expect
      .poll(body)
      .toContain('\nfunction_wasm_module_cache_bytes{cache="blob"} 5\n');
  });

  it("does not start with a cache directory that cannot be opened", async () => {
    const file = join(tempDir(), "file");
    writeFileSync(file, "no directory");
    const host = createTestHost();

    const started = host.run(...insecure, "--cache-dir", file);

    await expect(started).rejects.toThrow(LoaderError);
    await expect(started).rejects.toMatchObject({ code: "cache-unwritable" });
    await expect(started).rejects.toThrow(
      `directory (--cache-dir): \`${join(file, "blobs")}\``,
    );
    expect(host.listening()).toBeUndefined();
  });

  it.each([
    {
      name: "a missing --registry-ca file",
      argv: ["--registry-ca", "ghcr.io=/nowhere"],
      want: "--registry-ca ghcr.io: ENOENT",
    },
    {
      name: "an invalid reference in --warm-modules",
      argv: ["--warm-modules", "https://ghcr.io/a"],
      want: '--warm-modules "https://ghcr.io/a": ',
    },
  ])("does not start with $name", async ({ argv, want }) => {
    const host = createTestHost();

    const started = host.run(...insecure, ...argv);

    await expect(started).rejects.toThrow(ConfigError);
    await expect(started).rejects.toThrow(want);
    expect(host.engineOptions).toEqual([]);
    expect(host.listening()).toBeUndefined();
  });

  it("closes registry connections on shutdown", async () => {
    const servers = createServers();
    onTestFinished(() => servers.close());
    const port = await servers.http((_, response) => {
      response.end("{}");
    });
    const reference = `127.0.0.1:${port}/a/b@sha256:${"a".repeat(64)}`;
    const host = createTestHost();
    await host.run(
      ...insecure,
      "--cache-dir",
      join(tempDir(), "cache"),
      "--warm-modules",
      reference,
    );
    await expect
      .poll(() => host.lines.map(({ message }) => message))
      .toContain("ready");
    expect(servers.openConnections).toBe(1);

    host.terminate();
    await host.whenExited;

    await expect.poll(() => servers.openConnections).toBe(0);
  });
});
