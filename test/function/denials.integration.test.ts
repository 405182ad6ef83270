import { randomUUID } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { connectFunction } from "../support/harness/client.js";
import {
  type ServerProcess,
  startFunction,
} from "../support/harness/server.js";
import {
  RunFunctionResponseSchema,
  Severity,
} from "../../src/gen/run_function_pb.js";
import {
  type EgressServers,
  startEgressServers,
} from "../support/egress-server.js";
import { assembleText } from "../support/guests.js";
import { requestBytes } from "./fixtures.js";
import { tempDir } from "../support/harness/workspace.js";

/** Instructions that store `text` in memory, and leave its address and length on the stack. */
function stored(text: string): string {
  const stores = [...Buffer.from(text)].map(
    (byte, index) => `(i32.store8 (i32.const ${index}) (i32.const ${byte}))`,
  );
  return `${stores.join("")} (i32.const 0) (i32.const ${stores.length})`;
}

const log = (msg: string, kv = {}) =>
  `(i32.const 1) ${stored(JSON.stringify({ msg, kv }))} (call $log)`;
const strict = (features: string) => log("wasmfn.strict", { features });
const denied = (feature: string, reason: string) =>
  log("wasmfn.denied", { feature, reason });
const http = (url: string, timeoutMs?: number) =>
  `${stored(JSON.stringify({ url, timeoutMs }))} (call $http) (drop)`;
const GROW_BY_1_GIB = "(drop (memory.grow (i32.const 16384)))";
const SYMLINK = `${stored("tmp/a")} (i32.const 3) ${stored("tmp/a")} (call $symlink) (drop)`;
const FLOOD_LOG =
  "(call $log (i32.const 1) (i32.const 0) (i32.const 0))".repeat(1_100);

/** Modules that ignore an error, and return an empty response. */
describe("function/denials", () => {
  let dir: string;
  let servers: EgressServers;
  let server: ServerProcess;
  let client: ReturnType<typeof connectFunction>;

  beforeAll(async () => {
    dir = tempDir();
    servers = await startEgressServers();
    await writeFile(
      join(dir, "policy.cedar"),
      `permit (principal, action in [Action::"grantEgress", Action::"usePrivateTmp"], resource);
      permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`,
    );
    server = await startFunction({
      moduleDir: dir,
      cacheDir: join(dir, "cache"),
      flags: ["--sandbox-policy-file", join(dir, "policy.cedar")],
    });
    client = connectFunction(server.address);
  });
  afterAll(async () => {
    client.close();
    await server.stop();
    await servers.close();
  });

  /** Returns the module's path, and its fatal result or null. */
  async function run(
    body: string,
    { manifest = "", input = {}, context = {} } = {},
  ) {
    const path = randomUUID();
    const manifestPath = `${path}.yaml`;
    await writeFile(join(dir, manifestPath), `abi: 1\n${manifest}`);
    await writeFile(
      join(dir, path),
      await assembleText(`(module
        (import "wasmfn" "log" (func $log (param i32 i32 i32)))
        (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
        (import "wasi_snapshot_preview1" "path_symlink" (func $symlink (param i32 i32 i32 i32 i32) (result i32)))
        (memory (export "memory") 2)
        (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 65536))
        (func (export "wasmfn_run") (param i32 i32) (result i64) ${body} (i64.const 0)))`),
    );
    const request = requestBytes({
      context,
      input: {
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        module: { type: "Path", path, manifestPath },
        ...input,
      },
    });
    const call = async () => {
      const { results } = fromBinary(
        RunFunctionResponseSchema,
        await client.call(request),
      );
      return (
        results.find(({ severity }) => severity === Severity.FATAL)?.message ??
        null
      );
    };
    const logged = () =>
      server
        .recentLines()
        .filter((line) => JSON.stringify(line).includes(path));
    return { fatal: await call(), call, logged };
  }

  describe.each([
    {
      feature: "memory",
      body: GROW_BY_1_GIB,
      code: "run-memory",
      want: "--module-memory-limit is 512Mi",
    },
    {
      feature: "files",
      body: SYMLINK,
      code: "run-denied",
      want: "/tmp cannot hold links",
    },
    {
      feature: "http",
      body: http("http://127.0.0.1/"),
      code: "run-denied",
      want: "no egress is granted",
    },
  ])("a denial of $feature by the host", ({ feature, body, code, want }) => {
    const manifest = "requires: {filesystem: {privateTmp: true}}\n";

    it("fails the call of a strict module", async () => {
      const { fatal, logged } = await run(strict(`other,${feature}`) + body, {
        manifest: `${manifest}fallbacks: [threads]`,
      });

      expect(fatal).toContain(want);
      expect(fatal).toContain(`add ${feature} to fallbacks`);
      await expect
        .poll(logged)
        .toContainEqual(expect.objectContaining({ code }));
    });

    it.each([
      { name: "names other features", start: strict("other") },
      { name: "is not sent", start: "" },
    ])(
      `${feature === "memory" ? "does not fail" : "fails"} the call if wasmfn.strict $name`,
      async ({ start }) => {
        const { fatal } = await run(start + body, { manifest });

        expect(fatal).toEqual(
          feature === "memory" ? null : expect.stringContaining(want),
        );
      },
    );

    it("is only logged if the module has a fallback", async () => {
      const { fatal, logged } = await run(strict(feature) + body, {
        manifest: `${manifest}fallbacks: [${feature}]`,
      });

      expect(fatal).toBeNull();
      await expect.poll(logged).toContainEqual(
        expect.objectContaining({
          level: "warn",
          detail: expect.stringContaining(want),
        }),
      );
    });
  });

  it.each([
    { name: "a denial", body: denied("threads", "no thread") },
    {
      name: "a denial beyond the log limit",
      body: FLOOD_LOG + denied("threads", "no thread"),
    },
    { name: "an unknown feature", body: denied("newer", "no thread") },
    {
      name: "a denial after one with a fallback",
      body: denied("env", "TZ") + denied("threads", "no thread"),
    },
  ])("fails the call when the adapter reports $name", async ({ body }) => {
    const { fatal } = await run(body, { manifest: "fallbacks: [env, newer]" });

    expect(fatal).toContain("failed: no thread; the function continued");
  });

  it("keeps the adapter's reason out of the result when the request has secrets", async () => {
    const secret = { apiVersion: "v1", kind: "Secret", stringData: { a: "b" } };

    const { fatal, logged } = await run(denied("files", "quoted"), {
      context: { secret },
    });

    expect(fatal).toContain("the sandbox denied a use of files");
    expect(fatal).not.toContain("quoted");
    await expect
      .poll(logged)
      .toContainEqual(expect.objectContaining({ detail: "quoted" }));
  });

  it.each([
    { body: denied("threads", "no thread"), want: "no thread" },
    { body: http("http://127.0.0.1/"), want: "no egress is granted" },
    { body: SYMLINK, want: "cannot hold links" },
  ])(
    "fails every call of a step with a response cache: $want",
    async ({ body, want }) => {
      const { fatal, call } = await run(body, {
        manifest: "requires: {filesystem: {privateTmp: true}}",
        input: { responseCache: { maxAge: "1h" } },
      });

      expect(fatal).toContain(want);
      expect(await call()).toBe(fatal);
    },
  );

  it("lets a module handle the HTTP failures that a pod has too", async () => {
    const requests =
      http(`${servers.http}/status/500`) + http(`${servers.http}/hang`, 1);

    const { fatal } = await run(requests, {
      manifest: servers.requires,
    });

    expect(fatal).toBeNull();
  });

  it("names the step's CA variable when a certificate is not trusted", async () => {
    const { fatal } = await run(http(servers.untrusted), {
      manifest: servers.requires,
      input: { env: [{ name: "SSL_CERT_FILE", value: "/certs/ca.pem" }] },
    });

    expect(fatal).toContain("--egress-ca; SSL_CERT_FILE has no effect");
  });
});
