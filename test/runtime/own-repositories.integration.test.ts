/** `--own-repository`: which modules Winch compiles, and what a call does when that code is not enough. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { digestOf } from "../../bench/registry.js";
import { assembleText } from "../support/guests.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { usePrograms } from "../support/harness/programs.js";

/** Winch gives each local stack space, and clears it. Cranelift omits the unused ones. */
const UNUSED_LOCALS = `(local ${"i64 ".repeat(20_000)})`;
const NEEDS_STACK = "(call $recurse (i32.const 100))";
const NEEDS_TIME = `(loop $again (call $recurse (i32.const 0))
  (br_if $again (i32.lt_u (local.tee 0 (i32.add (local.get 0) (i32.const 1))) (i32.const 3_000_000))))`;
const WAITING = "waiting for optimized code";

let modules = 0;

/** A new module above the size for Winch. It sends `request`, runs `code`, and returns no results. */
function largeModule(code = "", request = undefined) {
  const json = JSON.stringify(request ?? {});
  return assembleText(`(module
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 1)
    (data (i32.const 0) ${JSON.stringify(json)})
    (func $recurse (param i32) ${UNUSED_LOCALS}
      (if (local.get 0) (then (call $recurse (i32.sub (local.get 0) (i32.const 1))))))
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      ${request ? `(drop (call $http (i32.const 0) (i32.const ${json.length})))` : ""}
      ${code}
      (i64.const 0))
    (@custom "padding-${modules++}" "${"x".repeat(2 * 1024 * 1024)}"))`);
}

describe("runtime/own-repositories", () => {
  const programs = usePrograms("test");
  let registry;
  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });
  afterEach(() => registry.stop());

  const start = (...flags) =>
    programs.start([
      `--own-repository=${registry.authority}/platform/`,
      ...flags,
    ]);
  const oci = (ref) => ({ type: "OCI", oci: { ref } });
  const compilers = (program) =>
    program.lines("compiled").map(({ compiler }) => compiler);

  function publish(repository, wasm, manifest = undefined) {
    const { manifestDigest } = registry.addModule(repository, {
      wasm,
      manifest: JSON.stringify(manifest),
    });
    return oci(`${registry.authority}/${repository}@${manifestDigest}`);
  }

  it.each(["platform", "platform/team/fn"])(
    "compiles a module of %s with Winch, and then with Cranelift",
    async (repository) => {
      const program = await start();
      const module = publish(repository, await largeModule());

      expect((await program.call({ module })).messages).toEqual([]);

      await expect
        .poll(() => compilers(program))
        .toEqual(["winch", "cranelift"]);
    },
  );

  it("is empty by default", async () => {
    const program = await programs.start();

    await program.call({ module: publish("platform", await largeModule()) });

    await expect.poll(() => compilers(program)).toEqual(["cranelift"]);
  });

  it("compiles no other module with Winch", async () => {
    const program = await start(
      `--module-dir=${programs.dir()}`,
      `--registry-mirror=localhost:1=${registry.authority}`,
      "--registry-mirror-only",
    );
    const body = await largeModule();
    registry.intercept(({ path }) =>
      path === "/platform/fn" ? { status: 200, body } : "pass",
    );
    await writeFile(join(programs.dir(), "fn.wasm"), await largeModule());
    const mirrored = publish("platform/mirrored", await largeModule()).oci.ref;
    const others = [
      publish("platform-tenant/fn", await largeModule()),
      publish("tenant/platform", await largeModule()),
      oci(mirrored.replace(registry.authority, "localhost:1")),
      {
        type: "HTTP",
        http: { url: `${registry.url}/platform/fn`, digest: digestOf(body) },
      },
      { type: "Path", path: "fn.wasm" },
    ];

    for (const module of others)
      expect((await program.call({ module })).messages).toEqual([]);

    await program.stop();
    expect(compilers(program)).toEqual(others.map(() => "cranelift"));
  });

  it("refuses a tenant's digest under the name of an own repository, even if it is cached", async () => {
    const program = await start();
    // The download succeeds, and the refused grant prevents the compile.
    const manifest = { abi: 1, requires: { credentials: ["key"] } };
    const module = publish("tenant/fn", await largeModule(), manifest);
    await program.call({ module });

    const renamed = oci(module.oci.ref.replace("tenant/", "platform/"));
    const { messages } = await program.call({ module: renamed });

    expect(messages).toEqual([expect.stringMatching(/^FATAL: .*404/u)]);
    await program.stop();
    expect(compilers(program)).toEqual([]);
  });

  it.each([
    ["stack", NEEDS_STACK, "call stack exhausted"],
    ["time", NEEDS_TIME, "limits.timeout"],
  ])(
    "retries a call on optimized code if Winch's needs too much %s",
    async (_, code, reason) => {
      const program = await start();
      const module = publish("platform", await largeModule(code));

      const { messages } = await program.call({
        module,
        limits: { timeout: "1s" },
      });

      expect(messages).toEqual([]);
      expect((await program.logged(WAITING)).reason).toContain(reason);
    },
  );

  it.each([
    ["a crash immediately", "unreachable", "unreachable", 0],
    [
      "endless recursion after one retry",
      "(call $recurse (i32.const -1))",
      "call stack exhausted",
      1,
    ],
  ])("reports %s", async (_, code, reason, retries) => {
    const program = await start();
    const module = publish("platform", await largeModule(code));

    expect((await program.call({ module })).messages).toEqual([
      expect.stringContaining(reason),
    ]);

    await program.stop();
    expect(program.lines(WAITING)).toHaveLength(retries);
  });

  it.each([
    ["retries", "GET", 2, []],
    [
      "does not retry",
      "POST",
      1,
      [expect.stringContaining("call stack exhausted")],
    ],
  ])("%s a call that has sent a %s", async (_, method, wantRequests, want) => {
    const policy = join(programs.dir(), "policy.cedar");
    await writeFile(
      policy,
      `permit (principal, action == Action::"grantEgress", resource);
      permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`,
    );
    const program = await start(
      `--sandbox-policy-file=${policy}`,
      "--egress-max-requests=1",
    );
    let requests = 0;
    registry.intercept(({ path }) => {
      if (path !== "/api") return "pass";
      requests += 1;
      return { status: 200 };
    });
    const url = new URL("/api", registry.url);
    const rule = {
      host: url.hostname,
      scheme: "http",
      port: Number(url.port),
      methods: [method],
    };
    const module = publish(
      "platform",
      await largeModule(NEEDS_STACK, { method, url }),
      {
        abi: 1,
        requires: { egress: { http: [rule] } },
      },
    );

    expect((await program.call({ module })).messages).toEqual(want);
    expect(requests).toBe(wantRequests);
  });
});
