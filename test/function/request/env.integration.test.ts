import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

import {
  afterAll,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import { connectFunction } from "../../support/harness/client.js";
import {
  type RequestParts,
  runFunctionRequest,
} from "../../../bench/request.js";
import { snapshotTaken, startFunction } from "../../support/harness/server.js";
import { startDockerRegistry } from "../../support/harness/registry/docker-registry.js";
import {
  artifactPaths,
  messages,
  scope,
  startEngine,
} from "../../support/engine.js";
import { lifecycleGuest } from "../../support/go-guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";
import { PROGRAM, moduleRun } from "../../support/harness/command.js";

const ARTIFACT_KEY = "k".repeat(32);
const NO_SNAPSHOT = "no snapshot: every run initializes the module";
const WAIT = { timeout: 600_000, interval: 100 };
const MANIFESTS = {
  "token.yaml": { requires: { env: [binding("TOKEN")] } },
  "greeting.yaml": { requires: { env: [binding("GREETING")] } },
  "off.yaml": { snapshot: "off" },
};

function binding(name: string) {
  return { name, fromCredential: { name: "api", key: "token" } };
}

function greeting(value: string) {
  return [{ name: "GREETING", value }];
}

/**
 * The guest responds with `warm` if it started from a snapshot, then GREETING as it was at startup,
 * and its environment during the call.
 */
describe.skipIf(missingTool("go"))("a step's env", { timeout: 600_000 }, () => {
  let dir: string;
  let shared: Awaited<ReturnType<typeof start>>;
  beforeAll(async () => {
    dir = tempDir();
    await writeFile(join(dir, "plain.wasm"), await lifecycleGuest("plain"));
    await writeFile(join(dir, "key"), ARTIFACT_KEY);
    for (const [name, fields] of Object.entries(MANIFESTS))
      await writeFile(join(dir, name), JSON.stringify({ abi: 1, ...fields }));
    await writeFile(
      join(dir, "policy.cedar"),
      'permit (principal, action in [Action::"setEnv", Action::"spendCredential"], resource);',
    );
    shared = await start("--sandbox-policy-file", join(dir, "policy.cedar"));
    await shared.call({});
    await snapshotTaken(shared.server);
  }, 600_000);
  afterAll(async () => {
    await shared.stop();
  });

  /** All servers share one cache, so the module is compiled once. */
  async function start(...flags: string[]) {
    const server = await startFunction({
      moduleDir: dir,
      cacheDir: join(dir, "cache"),
      flags: ["--artifact-key-file", join(dir, "key"), ...flags],
    });
    const client = connectFunction(server.address);
    const call = async (parts: Partial<RequestParts>) => {
      const step = { modulePath: "plain.wasm", config: { do: "report-env" } };
      const request = runFunctionRequest({ ...step, ...parts });
      return messages(await client.call(request)).join();
    };
    return {
      server,
      call,
      warm: (parts: Partial<RequestParts>) =>
        expect.poll(() => call(parts), WAIT).toMatch(/^warm /u),
      async misses(reason: string) {
        const { metricsAddress } = await server.logged("listening");
        const page = await fetch(`http://${metricsAddress as string}/metrics`);
        return sampleOf(
          readMetricsPage(await page.text()),
          "function_wasm_module_runs_without_snapshot_total",
          { reason },
        );
      },
      async stop() {
        client.close();
        await server.stop();
      },
    };
  }

  function withManifest(manifestPath: string, token = "hunter2") {
    return {
      module: { path: "plain.wasm", manifestPath },
      credentials: { api: { token } },
    };
  }

  it("is right before its snapshot exists, and then starts from it without a compile", async () => {
    const { call, misses, server } = shared;
    const env = greeting("first");
    const responses = [await call({ env })];
    await expect
      .poll(async () => {
        responses.push(await call({ env }));
        return responses.at(-1);
      }, WAIT)
      .toBe("warm first/GREETING=first");

    expect(responses[0]).toBe("cold first/GREETING=first");
    // The call that compiled the module had no snapshot either, and the last call had one.
    await expect.poll(() => misses("unavailable"), WAIT).toBe(responses.length);
    expect(server.count("compiled")).toBe(1);
  });

  it("keeps the values of concurrent steps apart", async () => {
    const steps = [
      { env: greeting("a"), want: "a/GREETING=a" },
      { env: greeting("b"), want: "b/GREETING=b" },
      { env: [{ name: "OTHER", value: "a" }], want: "/OTHER=a" },
      { env: [], want: "/" },
    ];
    const round = async () => {
      const responses = await Promise.all(steps.map(shared.call));
      expect(responses.map((text) => text.slice("warm ".length))).toEqual(
        steps.map(({ want }) => want),
      );
      return responses.every((text) => text.startsWith("warm"));
    };

    while (!(await round())) await delay(50);
  });

  it("shares a snapshot between lists that differ only in order", async () => {
    const env = [...greeting("order"), { name: "A", value: "1" }];
    await shared.warm({ env });

    expect(await shared.call({ env: env.toReversed() })).toBe(
      "warm order/A=1,GREETING=order",
    );
  });

  it("keeps a value from a credential out of the snapshot", async () => {
    const { call, warm } = shared;
    const env = greeting("mixed");

    expect(await call({ env, ...withManifest("token.yaml", "one") })).toBe(
      "cold mixed/GREETING=mixed,TOKEN=one",
    );
    await warm({ env, ...withManifest("token.yaml", "one") });

    expect(await call({ env, ...withManifest("token.yaml", "two") })).toBe(
      "warm mixed/GREETING=mixed,TOKEN=two",
    );
    expect(await call({ env })).toBe("warm mixed/GREETING=mixed");
  });

  it("refuses a name that the module manifest binds to a credential", async () => {
    const parts = { env: greeting("both"), ...withManifest("greeting.yaml") };

    expect(await shared.call(parts)).toMatch(
      /env sets GREETING, which requires\.env\[0\] .* credential "api"/u,
    );
  });

  it("takes no snapshot for a step whose module manifest sets `snapshot: off`", async () => {
    const env = greeting("off");
    await shared.warm({ env });

    expect(
      await shared.call({ env, module: withManifest("off.yaml").module }),
    ).toBe("cold off/GREETING=off");
    await expect.poll(() => shared.misses("disabled"), WAIT).toBe(1);
  });

  it("reports the crash text of a module that cannot start with the values, and attempts its snapshot once", async () => {
    const { call, server, warm } = shared;
    const env = greeting("crash");

    expect(await call({ env })).toContain("stderr: panic: bad GREETING");
    const line = await server.logged(NO_SNAPSHOT);
    await call({ env });
    await warm({ env: greeting("queued after it") });

    expect(line).toMatchObject({
      env: ["GREETING"],
      reason: expect.stringContaining("it does not start"),
    });
    expect(server.count(NO_SNAPSHOT)).toBe(1);
  });

  it("is part of the response cache key", async () => {
    for (const value of ["x", "y", "x"])
      expect(
        await shared.call({ env: greeting(value), cacheMaxAge: "1h" }),
      ).toContain(` ${value}/`);
  });

  it("reaches a module under the restricted profile", async () => {
    const response = await shared.call({
      env: greeting("hook"),
      profile: "restricted",
      desired: new Uint8Array(),
    });

    expect(response).toContain("hook/GREETING=hook");
  });

  it("retakes snapshots after a restart on a pod that is too small to compile, and keeps the first ones at the limit", async () => {
    const sizeBytes = await sizeOfSnapshot();
    const limit = `${Math.ceil((2.5 * sizeBytes) / 1024)}Ki`;
    const { call, server, stop } = await start(
      "--memory-budget",
      "512Mi",
      "--max-total-compile-memory",
      "8",
      "--max-env-snapshot-size",
      limit,
    );
    onTestFinished(stop);
    const round = async () => {
      const states: string[] = [];
      for (const value of ["first", "second", "third", "fourth"])
        states.push((await call({ env: greeting(value) })).split("/")[0]);
      return states;
    };

    await round();
    await expect.poll(() => server.count(NO_SNAPSHOT), WAIT).toBe(2);

    const want = ["warm first", "warm second", "cold third", "cold fourth"];
    for (let count = 0; count < 3; count++) expect(await round()).toEqual(want);
    expect((await server.logged(NO_SNAPSHOT))["reason"]).toContain(
      "--max-env-snapshot-size",
    );
    expect(server.count("snapshot taken")).toBe(2);
    expect(server.count("compiled")).toBe(0);
    // Only the module's code and its own snapshot stay on disk.
    await expect
      .poll(() => artifactPaths(join(dir, "cache")), WAIT)
      .toHaveLength(2);
  });

  it.skipIf(missingTool("docker-registry"))(
    "takes a snapshot from precompiled code",
    async () => {
      const registry = await startDockerRegistry();
      onTestFinished(() => registry.stop());
      const keys = generateKeyPairSync("ed25519");
      const [key, publicKey] = [join(dir, "code.key"), join(dir, "code.pub")];
      await writeFile(
        key,
        keys.privateKey.export({ type: "pkcs8", format: "pem" }),
      );
      await writeFile(
        publicKey,
        keys.publicKey.export({ type: "spki", format: "pem" }),
      );
      const { stdout } = await promisify(execFile)(
        process.execPath,
        [
          PROGRAM,
          "module",
          "push",
          join(dir, "plain.wasm"),
          `${registry.authority}/module:v1`,
          "--no-manifest",
          "--compiled-code-key",
          key,
        ],
        { env: { ...process.env, XDG_CACHE_HOME: join(dir, "user-cache") } },
      );
      const { call, server, stop, warm } = await start(
        "--compiled-code-public-key",
        publicKey,
        "--cache-dir",
        join(dir, "empty-cache"),
      );
      onTestFinished(stop);
      const module = { type: "OCI", oci: { ref: stdout.split("\n")[0] } };

      await warm({ module, env: greeting("aot") });

      expect(await call({ module, env: greeting("aot") })).toBe(
        "warm aot/GREETING=aot",
      );
      expect(server.count("using precompiled code")).toBe(1);
      expect(server.count("compiled")).toBe(0);
    },
  );

  it("gives the platform and other tenants their share of the limit, and then takes no more snapshots", async () => {
    const sizeBytes = await sizeOfSnapshot();
    const engine = await startCachedEngine(3.5 * sizeBytes);
    const lease = await engine.load(await readFile(join(dir, "plain.wasm")));
    const steps = [
      ...["1", "2", "3", "4"].map((value) => ({ tenant: "greedy", value })),
      { tenant: "modest", value: "5" },
      { tenant: undefined, value: "6" },
    ];
    const round = async () => {
      const warm: string[] = [];
      for (const { tenant, value } of steps) {
        const request = Buffer.from("warm");
        const options = { request, tenant, stepEnv: greeting(value) };
        const [isWarm] = messages(await engine.run(lease, options));
        if (isWarm === "true") warm.push(value);
        await engine.engine.snapshotsSettled();
      }
      return warm;
    };

    await round();
    const linesBefore = snapshotLines(engine.lines);

    expect(await round()).toEqual(["3", "5", "6"]);
    expect(await round()).toEqual(["3", "5", "6"]);
    expect(snapshotLines(engine.lines)).toBe(linesBefore);
  });

  it("starts every replay from the snapshot, including the first", async () => {
    const { engine, write } = await startCachedEngine(0);
    const module = await write(await readFile(join(dir, "plain.wasm")));

    const response = await engine.run(
      await engine.load(module, scope()),
      {
        bytes: Buffer.from("report-env"),
        limits: { timeoutMs: 60_000, memoryBytes: 2 ** 26, concurrency: null },
        env: [],
        egress: null,
        privateTmp: false,
        stepEnv: greeting("replay"),
        replay: { atUnixMs: 0, seed: 0 },
      },
      scope(),
    );

    expect(messages(response)).toEqual(["warm replay/GREETING=replay"]);
  });

  it("`module run --env` sets literal values, and prints no snapshot note", async () => {
    const { code, stdout, stderr } = await moduleRun(
      [
        join(dir, "plain.wasm"),
        "--config",
        "{do: report-env}",
        "--env",
        "GREETING=a=$(B)$$",
        "--env",
        "EMPTY=",
      ],
      { XDG_CACHE_HOME: join(dir, "user-cache") },
    );

    expect(code, stderr).toBe(0);
    expect(stdout).toContain("a=$(B)$$/EMPTY=,GREETING=a=$(B)$$");
    expect(stderr).not.toContain("snapshot");
  });

  /** A snapshot with variables is about as large as the module's own. */
  async function sizeOfSnapshot() {
    const paths = await artifactPaths(join(dir, "cache"));
    const snapshot = paths.find((path) => path.endsWith(".snapshot"));
    return (await stat(snapshot)).size;
  }

  async function startCachedEngine(maxEnvSnapshotBytes: number) {
    const engine = await startEngine({
      cacheDir: join(dir, "cache"),
      artifactKey: Buffer.from(ARTIFACT_KEY),
      maxEnvSnapshotBytes,
    });
    onTestFinished(() => engine.close());
    return engine;
  }
});

function snapshotLines(lines: readonly { message: string }[]): number {
  return lines.filter(({ message }) =>
    /snapshot taken|^no snapshot/u.test(message),
  ).length;
}
