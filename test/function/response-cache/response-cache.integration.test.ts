import { once } from "node:events";
import {
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  writeFile,
} from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";

import { connectFunction } from "../../support/harness/client.js";
import { startFunction } from "../../support/harness/server.js";
import { shuffleMaps } from "../../../bench/shuffle-maps.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import { assembleText, guest } from "../../support/guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import { tempDir } from "../../support/harness/workspace.js";
import { moduleRun } from "../../support/harness/command.js";

const CONFIG_MAP = {
  desired: {
    resources: { cm: { resource: { apiVersion: "v1", kind: "ConfigMap" } } },
  },
};
const PERMIT_ALL = "permit (principal, action, resource);";

/**
 * A module that returns `response` with eight random bytes in an unknown field, after an optional
 * HTTP request.
 */
function moduleOf(response: object, url?: string): Promise<Uint8Array> {
  const bytes = Buffer.concat([
    toBinary(
      RunFunctionResponseSchema,
      create(RunFunctionResponseSchema, response),
    ),
    Buffer.of(0x7a, 8),
  ]);
  const request = Buffer.from(JSON.stringify({ url }));
  const escape = (data: Buffer) => data.toString("hex").replace(/../gu, "\\$&");
  return assembleText(`(module
    (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 8)
    (data (i32.const 0) "${escape(bytes)}")
    (data (i32.const 262144) "${escape(request)}")
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 266240))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      ${url ? `(drop (call $http (i32.const 262144) (i32.const ${request.length})))` : ""}
      (drop (call $random (i32.const ${bytes.length}) (i32.const 8)))
      (i64.const ${bytes.length + 8})))`);
}

async function startServer(flags: string[] = [], policy = PERMIT_ALL) {
  const dir = tempDir();
  const moduleDir = join(dir, "modules");
  const policyFile = join(dir, "policy.cedar");
  await mkdir(moduleDir);
  await writeFile(
    policyFile,
    `${policy}
    forbid (principal, action == Action::"requireSignature", resource);`,
  );
  const server = await startFunction({
    moduleDir,
    cacheDir: join(dir, "cache"),
    flags: [
      "--sandbox-policy-file",
      policyFile,
      "--record-dir",
      join(dir, "recorded"),
      ...flags,
    ],
  });
  const client = connectFunction(server.address);
  async function stop(): Promise<void> {
    client.close();
    await server.stop();
  }
  return { client, dir, moduleDir, policyFile, server, stop };
}

let sharedServer: ReturnType<typeof startServer> | undefined;
afterAll(async () => (await sharedServer)?.stop());

/**
 * Installs a module in its own directory on a new server.
 * @param isShared reuses one server, for tests that read no metrics and change no policy
 */
async function start(
  module: Promise<Uint8Array>,
  {
    flags = [] as string[],
    requires = {},
    policy = PERMIT_ALL,
    isShared = false,
  } = {},
) {
  const { client, dir, moduleDir, policyFile, server, stop } = await (isShared
    ? (sharedServer ??= startServer())
    : startServer(flags, policy));
  if (!isShared) onTestFinished(stop);
  const own = basename(await mkdtemp(join(moduleDir, "test-")));
  const file = (name: string) => join(moduleDir, own, name);
  await writeFile(file("fn.wasm"), await module);
  await writeFile(file("fn.yaml"), JSON.stringify({ abi: 1, requires }));
  const { metricsAddress } = await server.logged("listening");

  async function call({
    tag = "tag",
    input = {},
    xr = {},
    ...request
  }: Record<string, object | string> = {}) {
    const resource = {
      apiVersion: "example.org/v1",
      kind: "App",
      metadata: { name: "shop" },
      ...xr,
    };
    const message = create(RunFunctionRequestSchema, {
      meta: { tag },
      observed: { composite: { resource } },
      input: {
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        module: {
          type: "Path",
          path: `${own}/fn.wasm`,
          manifestPath: `${own}/fn.yaml`,
        },
        responseCache: { maxAge: "1h" },
        ...input,
      },
      ...request,
    });
    const bytes = shuffleMaps(toBinary(RunFunctionRequestSchema, message));
    const response = fromBinary(
      RunFunctionResponseSchema,
      await client.call(bytes),
    );
    const random = response.$unknown?.[0]?.data;
    return { ...response, run: random && Buffer.from(random).toString("hex") };
  }

  async function metric(name: string, labels = {}) {
    const page = await fetch(`http://${metricsAddress as string}/metrics`);
    const families = readMetricsPage(await page.text());
    return sampleOf(families, `function_wasm_response_cache_${name}`, labels);
  }

  return { call, dir, file, metric, policyFile, server };
}

const credentials = (password: string) => ({
  db: {
    source: {
      case: "credentialData",
      value: { data: { password: Buffer.from(password) } },
    },
  },
});

describe("the response cache", () => {
  it.each([
    ["its own", { meta: { tag: "own", ttl: { seconds: 300n } } }, 300n],
    ["no", {}, 60n],
  ])(
    "serves a cached response with the current request's tag when the module sets %s meta field",
    async (_, response, seconds) => {
      const { call, metric } = await start(moduleOf(response));

      const first = await call({ tag: "one" });

      expect(first.run).toBeDefined();
      for (const tag of ["two", ""])
        expect(await call({ tag })).toMatchObject({
          run: first.run,
          meta: { tag, ttl: { seconds } },
        });
      expect(await metric("lookups_total", { result: "miss" })).toBe(1);
      expect(await metric("lookups_total", { result: "hit" })).toBe(2);
      expect(await metric("bytes")).toBeGreaterThan(0);
    },
  );

  it("runs the module again after any change that the module can observe, even with the same request tag", async () => {
    const env = [
      { name: "PASSWORD", fromCredential: { name: "db", key: "password" } },
    ];
    const { call, file } = await start(moduleOf({}), {
      requires: { env },
      isShared: true,
    });
    const base = { credentials: credentials("hunter2-a") };
    const changes = [
      {},
      { xr: { spec: { size: 2 } } },
      { desired: CONFIG_MAP.desired },
      { context: { a: 1 } },
      { requiredResources: { a: { items: [{ resource: { data: 1 } }] } } },
      { requiredResources: { a: { items: [{ resource: { data: 2 } }] } } },
      { input: { config: { a: 1 } } },
      { input: { limits: { memory: "1Mi" } } },
      { credentials: credentials("hunter2-b") },
    ];
    const runs = async () =>
      await Promise.all(
        changes.map(async (change) => (await call({ ...base, ...change })).run),
      );

    const first = await runs();
    expect(new Set(first).size).toBe(changes.length);
    expect(await runs()).toEqual(first);

    // These changes affect the module or its grants, but not the request.
    const seen = [first[0]];
    for (const [name, content] of [
      [
        "fn.yaml",
        JSON.stringify({
          abi: 1,
          requires: { env: [{ ...env[0], name: "RENAMED" }] },
        }),
      ],
      [
        "fn.yaml",
        JSON.stringify({
          abi: 1,
          requires: { env, filesystem: { privateTmp: true } },
        }),
      ],
      ["fn.wasm", await moduleOf(CONFIG_MAP)],
    ] as const) {
      await writeFile(file(name), content);
      const { run } = await call(base);
      expect([undefined, ...seen]).not.toContain(run);
      seen.push(run);
    }
  });

  it("still hits when a credential that the module does not receive changes", async () => {
    const { call } = await start(moduleOf({}), { isShared: true });

    const { run } = await call({ credentials: credentials("hunter2-a") });

    expect(await call({ credentials: credentials("hunter2-b") })).toMatchObject(
      { run },
    );
  });

  it.each([
    ["the step does not opt in", [], { responseCache: null }],
    ["--response-cache-size is 0", ["--response-cache-size=0"], {}],
  ])("is not used when %s", async (_, flags, input) => {
    const { call, metric } = await start(moduleOf({}), { flags });

    expect((await call({ input })).run).not.toBe((await call({ input })).run);
    expect(await metric("lookups_total", { result: "miss" })).toBe(0);
  });

  it("runs the module again after maxAge", async () => {
    const { call } = await start(moduleOf({}), { isShared: true });
    const input = { responseCache: { maxAge: "50ms" } };
    const { run } = await call({ input });

    await delay(60);

    expect((await call({ input })).run).not.toBe(run);
  });

  it.each([
    [
      "fatal",
      () => moduleOf({ results: [{ severity: Severity.FATAL }] }),
      "returns a fatal result",
    ],
    [
      "zero-ttl",
      () => moduleOf({ meta: { ttl: { seconds: 0n } } }),
      "sets a TTL of 0",
    ],
    [
      "zero-ttl",
      () => moduleOf({ meta: { tag: "no TTL" } }),
      "sets meta without a TTL",
    ],
    ["failed", () => guest("v1/abort"), "aborts"],
    [
      "failed",
      () =>
        moduleOf({
          meta: { ttl: { seconds: 60n } },
          results: Array(100_001).fill({}),
        }),
      "returns too many results",
    ],
    [
      "egress",
      () => moduleOf({}, "http://127.0.0.1:1/not-granted"),
      "attempts an HTTP request",
    ],
  ])(
    "caches nothing and reports the reason `%s` when the module $2",
    async (reason, module) => {
      const { call, metric } = await start(module());

      await call();
      await call();

      expect(await metric("uncacheable_total", { reason })).toBe(2);
      expect(await metric("bytes")).toBe(0);
    },
  );

  it("does not cache the response of a run that made a successful HTTP request", async () => {
    let requests = 0;
    const upstream = createServer((_, response) =>
      response.end(`${++requests}`),
    );
    await once(upstream.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void upstream.close().closeAllConnections());
    const { port } = upstream.address() as AddressInfo;
    const http = [
      { host: "127.0.0.1", port, scheme: "http", methods: ["GET"] },
    ];
    const { call } = await start(moduleOf({}, `http://127.0.0.1:${port}/`), {
      requires: { egress: { http } },
      policy: `${PERMIT_ALL} permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`,
    });

    await call();
    await call();

    expect(requests).toBe(2);
  });

  it("bypasses the cache for a request that is nested too deeply", async () => {
    const { call, metric } = await start(moduleOf({}));
    let context = {};
    for (let level = 0; level < 140; level++) context = { a: context };

    expect((await call({ context })).run).toBeDefined();
    expect(await metric("uncacheable_total", { reason: "request" })).toBe(1);
  });

  it("applies a changed response policy to a cached response", async () => {
    const { call, metric, policyFile } = await start(moduleOf(CONFIG_MAP));
    expect((await call()).results).toEqual([]);

    await writeFile(
      policyFile,
      'forbid (principal, action == Action::"composeResource", resource);',
    );

    await expect
      .poll(async () => (await call()).results[0]?.message)
      .toMatch(/ConfigMap/u);
    expect(await metric("lookups_total", { result: "miss" })).toBe(1);
  });

  it("refuses a cached step once its grant is revoked or its module is removed", async () => {
    const requires = { filesystem: { privateTmp: true } };
    const { call, file, policyFile } = await start(moduleOf({}), { requires });
    const message = async () => (await call()).results[0]?.message;
    expect(await message()).toBeUndefined();

    await writeFile(
      policyFile,
      'forbid (principal, action == Action::"usePrivateTmp", resource);',
    );
    await expect.poll(message).toMatch(/tmp/iu);
    await rm(file("fn.wasm"));
    expect(await message()).not.toMatch(/private/iu);
    expect(await message()).toMatch(/fn\.wasm/u);
  });

  it("records a cache hit, and reports caching in the request trace", async () => {
    const { call, dir, server } = await start(moduleOf({}), { isShared: true });
    const annotations = { "wasm.fn.crossplane.io/explain": "true" };
    const xr = { metadata: { name: "shop", annotations } };
    await call({ xr, tag: "first" });
    expect(await server.logged("request explained")).toMatchObject({
      responseCache: "stored",
    });

    await call({ xr, tag: "the-hit" });

    const recorded = async () => {
      const names = (await readdir(join(dir, "recorded"))).filter((name) =>
        name.endsWith(".json"),
      );
      return (
        await Promise.all(
          names.map((name) => readFile(join(dir, "recorded", name), "utf8")),
        )
      ).join();
    };
    await expect.poll(recorded).toContain("the-hit");
  });

  it("module run accepts an Input with responseCache and runs the module", async () => {
    const { dir, file } = await start(guest("v1/log"), { isShared: true });
    const input = {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path: "fn.wasm" },
      responseCache: { maxAge: "1h" },
    };
    await writeFile(file("request.json"), JSON.stringify({ input }));

    const { code, stderr } = await moduleRun(
      [file("fn.wasm"), "--request", file("request.json")],
      { XDG_CACHE_HOME: dir },
    );

    expect(code).toBe(0);
    expect(stderr).toContain("rendered");
  });
});
