import { once } from "node:events";
import { chownSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it, onTestFinished } from "vitest";

import { assembleText, guest } from "../support/guests.js";
import { interpreterModule } from "../support/interpreter-module.js";
import { readLogLine } from "../support/log-lines.js";
import { customSection } from "../../sdk/typescript/builder/sections.js";
import { compileBomb } from "../support/hostile-modules.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { connect } from "../support/harness/steps.js";
import { tempDir } from "../support/harness/workspace.js";
import { startCli } from "../support/harness/command.js";

/** Outside a cluster, all commands share the compiled code in the user's cache. */
describe("runtime/user-cache", () => {
  let dir = "";
  const at = (name: string) => join(dir, name);
  beforeEach(async () => {
    dir = tempDir();
    writeFileSync(at("hello.wasm"), await guest("v1/hello"));
  });

  function start(argv: readonly string[], env: NodeJS.ProcessEnv = {}) {
    const { child, output } = startCli(argv, {
      env: { XDG_CACHE_HOME: at("cache"), ...env },
    });
    return { child, stderr: () => output.stderr };
  }

  async function run(...argv: readonly string[]) {
    const { child, stderr } = start(argv);
    const [code] = (await once(child, "close")) as [number];
    return { code, stderr: stderr() };
  }

  /** Starts a server, calls it once, and returns its log messages. */
  async function serveOnce(env: NodeJS.ProcessEnv = {}) {
    const { child, stderr } = start(
      ["serve", "--insecure", "--address", "127.0.0.1:0", "--module-dir", dir],
      env,
    );
    const lines = () =>
      stderr()
        .split("\n")
        .map((line) => readLogLine(line) as Record<string, unknown> | null);
    const listening = () =>
      lines().find((line) => line?.["msg"] === "listening");
    await expect.poll(listening, { timeout: 30_000 }).toBeDefined();
    const caller = connect(String(listening()?.["address"]));
    const module = { type: "Path", path: "hello.wasm" };
    const { messages } = await caller.call({ module });
    expect(messages).toEqual(["hello world"]);
    caller.close();
    child.kill("SIGTERM");
    await once(child, "close");
    return { listening: listening(), messages: lines().map((l) => l?.["msg"]) };
  }

  const compiled = () =>
    readdirSync(at("cache"), { recursive: true })
      .map(String)
      .filter((name) => name.includes("sha256-"));

  it("reuses code from `module inspect --compile` in module run and serve", async () => {
    const checked = await run(
      "module",
      "inspect",
      at("hello.wasm"),
      "--compile",
    );
    expect(checked).toMatchObject({ code: 0 });
    const before = compiled();
    expect(before).toHaveLength(1);

    expect(await run("module", "run", at("hello.wasm"))).toMatchObject({
      code: 0,
    });
    expect(compiled()).toEqual(before);
    const { messages } = await serveOnce();
    expect(messages).toContain("module loaded");
    expect(messages).not.toContain("compiled");
  });

  it.each([
    ["the user's cache", () => []],
    ["--cache-dir", () => ["--cache-dir", at("cache/other")]],
  ])(
    "keeps the code that `validate --resolve` compiles in %s, and reuses it",
    async (_, flags) => {
      const input = {
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        module: { type: "Path", path: "hello.wasm" },
      };
      writeFileSync(at("input.yaml"), JSON.stringify(input));
      const validate = () =>
        run(
          "validate",
          at("input.yaml"),
          "--resolve",
          "--module-dir",
          dir,
          ...flags(),
        );
      const inodes = () =>
        compiled().map((name) => statSync(join(at("cache"), name)).ino);

      expect(await validate()).toMatchObject({ code: 0 });
      const before = inodes();
      expect(await validate()).toMatchObject({ code: 0 });

      expect(before).toHaveLength(1);
      expect(inodes()).toEqual(before);
    },
  );

  it("reuses a server's compiled code after a restart, and binds HTTP endpoints to loopback", async () => {
    expect((await serveOnce()).messages).toContain("compiled");

    const { listening, messages } = await serveOnce();

    expect(messages).not.toContain("compiled");
    const here = expect.stringMatching(/^127\.0\.0\.1:/u) as string;
    expect(listening).toMatchObject({
      metricsAddress: here,
      healthAddress: here,
    });
  });

  it("lets module run reuse the code of a module's earlier version", async () => {
    const cacheFiles = () =>
      compiled()
        .filter((name) => name.endsWith(".incremental"))
        .map((name) => statSync(join(at("cache"), name)).ino);
    const runVersion = async (script: string) => {
      writeFileSync(at("fn.wasm"), await interpreterModule(script));
      expect(await run("module", "run", at("fn.wasm"))).toMatchObject({
        code: 0,
      });
    };
    await runVersion("one");
    const before = cacheFiles();
    expect(before).toHaveLength(1);

    await runVersion("second");

    // A miss would have added a file or replaced this one.
    expect(cacheFiles()).toEqual(before);
  });

  it("does not let cached code change the verdict of a push", async () => {
    const registry = await startScriptedRegistry();
    onTestFinished(() => registry.stop());
    const push = (file) =>
      run("module", "push", at(file), `${registry.authority}/fn:v1`);
    // Only Winch can compile the first within its limits. The second needs a higher memory limit.
    const padding = customSection("padding", " ".repeat(2 << 20));
    writeFileSync(
      at("winch.wasm"),
      Buffer.concat([compileBomb(6_000, 6_000), padding]),
    );
    const large = await assembleText(`(module (memory (export "memory") 9000)
      (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
      (func (export "wasmfn_run") (param i32 i32) (result i64) (i64.const 0)))`);
    writeFileSync(at("large.wasm"), large);

    for (const file of ["winch.wasm", "large.wasm"]) {
      const ran = await run(
        "module",
        "run",
        at(file),
        "--module-memory-limit=1024",
      );
      expect(ran).toMatchObject({ code: 0 });
      expect(await push(file)).toMatchObject({ code: 1 });
    }
    expect(registry.requests).toEqual([]);
  });

  it("runs a local file with Winch, but never a module from a registry", async () => {
    const wasm = await interpreterModule("one");
    writeFileSync(at("fn.wasm"), wasm);
    const registry = await startScriptedRegistry();
    onTestFinished(() => registry.stop());
    const { manifestDigest } = registry.addModule("fn", { wasm });
    const input = {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: {
        type: "OCI",
        oci: { ref: `${registry.authority}/fn@${manifestDigest}` },
      },
    };
    writeFileSync(at("request.json"), JSON.stringify({ input }));
    const explain = () => run("module", "explain", at("request.json"));
    const compilers = () =>
      compiled()
        .filter((name) =>
          /compiled\/.*(sha256-[0-9a-f]{64}|\.quick)$/u.test(name),
        )
        .map((name) => (name.endsWith(".quick") ? "Winch" : "Cranelift"))
        .sort();

    expect(await run("module", "run", at("fn.wasm"))).toMatchObject({
      code: 0,
    });
    expect(compilers()).toEqual(["Winch"]);

    // The cache has Winch code for the same digest.
    expect(await explain()).toMatchObject({ code: 0 });
    expect(compilers()).toEqual(["Cranelift", "Winch"]);
  });

  it("warns once if another user owns HOME", async () => {
    const isRoot = process.getuid() === 0;
    if (isRoot) chownSync(dir, 65534, 65534);
    const env = { XDG_CACHE_HOME: "", HOME: isRoot ? dir : "/" };

    const { child, stderr } = start(["module", "run", at("hello.wasm")], env);

    expect(await once(child, "close")).toEqual([0, null]);
    expect(stderr().match(/warning: .*/gu)).toEqual([
      expect.stringMatching(
        /cache is unusable.*belongs to another user; set XDG_CACHE_HOME/u,
      ),
    ]);
  });

  it("is not used by a server in a cluster", async () => {
    await run("module", "run", at("hello.wasm"));

    const { messages } = await serveOnce({
      KUBERNETES_SERVICE_HOST: "10.0.0.1",
      METRICS_ADDRESS: "127.0.0.1:0",
      HEALTH_ADDRESS: "127.0.0.1:0",
    });

    expect(messages).toContain("compiled");
  });
});
