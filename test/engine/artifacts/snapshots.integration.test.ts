import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";

import { noMetrics } from "../../../src/runtime/noop.js";
import type { ModuleLease } from "../../../src/engine/index.js";
import {
  artifactPaths,
  createLogCollector,
  messages,
  MiB,
  scope,
  snapshotEnded,
  startEngine,
  type CallOptions,
  type TestEngine,
  type TestEngineOptions,
} from "../../support/engine.js";
import { missingTool } from "../../support/tools.js";
import { echo, useRigs } from "../../egress/rig.js";
import { goGuest } from "../../support/go-guests.js";
import { tempDir } from "../../support/harness/workspace.js";

const TIMEOUT_MS = 600_000;

describe.skipIf(missingTool("go"))(
  "engine/artifacts/snapshots",
  { timeout: TIMEOUT_MS },
  () => {
    const rigs = useRigs();
    let dir: string;
    let engines: TestEngine[];
    let shared: TestEngine;
    const leases = new Map<string, ModuleLease>();
    beforeAll(async () => {
      dir = tempDir();
      engines = [];
      shared = await startEngine();
    });
    afterEach(async () => {
      for (const engine of engines.splice(0)) await engine.close();
    });
    afterAll(async () => {
      await shared.close();
    });

    async function start(options: TestEngineOptions = {}): Promise<TestEngine> {
      const engine = await startEngine(options);
      engines.push(engine);
      return engine;
    }

    const build = (behaviour: string) =>
      goGuest("go-start", `-X main.habit=${behaviour}`);

    /** Loads a module into the shared engine once, and waits for its snapshot. A compile takes seconds. */
    async function snapshotted(behaviour: string): Promise<ModuleLease> {
      let lease = leases.get(behaviour);
      if (lease === undefined) {
        lease = await shared.load(await build(behaviour));
        leases.set(behaviour, lease);
        await snapshotEnded(shared, "snapshot taken", leases.size);
      }
      return lease;
    }

    /** Loads the same module the way a step with `snapshot: off` does. */
    async function withoutSnapshot(behaviour: string): Promise<ModuleLease> {
      const file = await shared.write(await build(behaviour));
      return await shared.engine.load(file, scope(), false);
    }

    it("restores deterministic state, reseeds randomness and clocks, and is skipped for a run with an environment", async () => {
      const startedAtMs = performance.now();
      const lease = await snapshotted("tells");
      const plain = await readReport(shared, await withoutSnapshot("tells"));

      const beforeMs = Date.now();
      const runs = [];
      for (let run = 0; run < 20; run++)
        runs.push(await readReport(shared, lease));

      const values = (name: string) => runs.map((run) => run.get(name));
      for (const name of [
        "top",
        "legacy-top",
        "select",
        "crypto",
        "nanoseconds",
        "seconds",
        "time-chacha8",
      ])
        expect(new Set(values(name)).size, name).toBe(runs.length);
      // A small map has few iteration orders.
      expect(new Set(values("map")).size).toBeGreaterThan(2);
      for (const name of ["constant", "constant-pcg", "constant-chacha8"])
        expect(new Set(values(name)), name).toEqual(new Set([plain.get(name)]));
      for (const since of values("since-start").map(Number)) {
        expect(since).toBeGreaterThanOrEqual(0);
        expect(since).toBeLessThan((performance.now() - startedAtMs) * 1000);
      }
      const now = Number(runs.at(-1)?.get("now"));
      expect(now).toBeGreaterThanOrEqual(beforeMs);
      expect(now).toBeLessThanOrEqual(Date.now());
      expect(runs.at(-1)?.get("environment")).toBe("");
      const env = [{ name: "GREETING", value: "hello" }];
      const withEnv = await readReport(shared, lease, { env });
      expect(withEnv.get("environment")).toBe("hello");
    });

    // Repeated random values are a documented limitation. They also reveal which runs start from
    // the snapshot.
    it("repeats random values drawn during initialization, only in runs that start from the snapshot", async () => {
      const lease = await snapshotted("tells");

      const one = await readReport(shared, lease);
      const another = await readReport(shared, lease);
      const off = await withoutSnapshot("tells");
      const env = [{ name: "GREETING", value: "hello" }];
      const started = [
        await readReport(shared, off),
        await readReport(shared, off),
        await readReport(shared, lease, { env }),
      ];

      for (const name of ["drawn", "time-pcg", "maphash"]) {
        expect(another.get(name), name).toBe(one.get(name));
        const values = [one, ...started].map((run) => run.get(name));
        expect(new Set(values).size, name).toBe(values.length);
      }
    });

    it.each([
      ["repeats", 1, [], "a stateless guest, with a warm-up"],
      [
        "remembers",
        0,
        [],
        "a guest that retains its first request, without a warm-up",
      ],
      [
        "warns",
        0,
        ["old config"],
        "a guest that logs on its first request, without a warm-up",
      ],
      [
        "keeps",
        0,
        [],
        "a guest that keeps random bytes from its first request, without a warm-up",
      ],
      [
        "speaks",
        1,
        ["started"],
        "a guest that logs during initialization, with a warm-up",
      ],
    ])(
      "preserves responses and logs when it snapshots $3",
      async (behaviour, warmUpCalls, want) => {
        const lease = await snapshotted(behaviour);

        expect(await callModule(shared, lease, "answered")).toBe(
          String(warmUpCalls),
        );
        for (const request of ["one", "another"]) {
          const { logger, lines } = createLogCollector();
          const response = await callModule(shared, lease, request, { logger });
          expect(response.split(" ").at(-1)).toBe(hex(request));
          expect(lines.map(({ fields }) => fields["guest"])).toEqual(want);
        }
      },
    );

    it("does not warm up a module that retains the config of its first request", async () => {
      const engine = await start();
      const lease = await engine.load(await build("configures"));
      await snapshotEnded(engine, "snapshot taken");

      expect(await callModule(engine, lease, "probe")).toBe("true");
    });

    it("takes a snapshot for one step even if another step loaded the module with `snapshot: off`", async () => {
      const misses: string[] = [];
      const snapshotMissed = (reason: string) => void misses.push(reason);
      const engine = await start({ metrics: { ...noMetrics, snapshotMissed } });
      const file = await engine.write(await build("repeats"));
      const off = await engine.engine.load(file, scope(), false);

      const on = await engine.engine.load(file, scope());
      await snapshotEnded(engine, "snapshot taken");

      expect(await callModule(engine, on, "answered")).toBe("1");
      expect(await callModule(engine, off, "answered")).toBe("0");
      expect(misses).toEqual(["disabled"]);
    });

    it("does not keep an HTTP response from the warm-up", async () => {
      const engine = await start();
      const lease = await engine.load(await build("asks"));
      await snapshotEnded(engine, "snapshot taken");

      const rig = await rigs.http(echo);
      const response = await callModule(engine, lease, "one", {
        egress: rig.open(),
      });

      expect(response).toContain('"status":202');
    });

    it("keeps 10,000 concurrent runs of three modules separate", async () => {
      const modules: [string, ModuleLease][] = [];
      for (const name of ["repeats", "speaks", "hoards"])
        modules.push([name, await snapshotted(name)]);

      let next = 0;
      const wrong: string[] = [];
      const work = async () => {
        while (next < 10_000) {
          const run = next++;
          const [name, lease] = modules[run % modules.length] ?? fail();
          const request = `request ${String(run)}`;
          const response = await callModule(shared, lease, request);
          if (response !== `${name} ${hex(request)}`) wrong.push(response);
        }
      };
      await Promise.all(Array.from({ length: 16 }, work));

      expect(wrong).toEqual([]);
    });

    it.each([
      [
        "shouts",
        "it logs more than 64 KiB when it starts",
        "logs more than 64 KiB",
      ],
      [
        "draws",
        "it asks for random bytes when it starts",
        "requests random bytes",
      ],
      ["dies", "it does not start (trap", "traps"],
      ["swells", "it does not start (memory", "exceeds the memory limit"],
    ])(
      "takes no snapshot, logs the reason and does not recompile when initialization $2",
      async (behaviour, reason) => {
        const artifactKey = Buffer.alloc(32, 7);
        const cacheDir = join(dir, `cache-${behaviour}`);
        const outcomes: string[] = [];
        const engine = await start({
          artifactKey,
          cacheDir,
          timeoutLimitMs: 60_000,
          metrics: {
            ...noMetrics,
            snapshotEnded: (outcome) => outcomes.push(outcome),
          },
        });
        const module = await build(behaviour);
        const lease = await engine.load(module);

        const line = await snapshotEnded(engine, "no snapshot");

        expect(line.fields["reason"]).toContain(reason);
        expect(outcomes).toEqual(["none"]);
        const request = { env: [], privateTmp: false };
        expect(await engine.engine.whyNoSnapshot(lease, request)).toContain(
          reason,
        );
        const env = [{ name: "GREETING", value: "hello" }];
        expect(await callModule(engine, lease, "x", { env })).toBe(
          `${behaviour} ${hex("x")}`,
        );
        const later = await start({
          artifactKey,
          cacheDir,
          timeoutLimitMs: 60_000,
        });
        await later.load(module);
        await snapshotEnded(later, "no snapshot");
        expect(later.compiles()).toBe(0);
      },
    );

    it("skips the snapshot when it exceeds the run's memory limit", async () => {
      const lease = await snapshotted("hoards");

      const limits = { memoryBytes: 16 * MiB };
      expect(await callModule(shared, lease, "x", limits)).toBe(
        `hoards ${hex("x")}`,
      );
    });

    it("takes no snapshot when the engine or the manifest disables it", async () => {
      const off = await start({ snapshots: false });
      const module = await build("repeats");
      await off.call(module);
      expect(await artifactPaths(off.cacheDir)).toHaveLength(1);

      const on = await start();
      const file = await on.write(module);
      const lease = await on.engine.load(file, scope(), false);
      expect(await callModule(on, lease, "x")).toBe(`repeats ${hex("x")}`);
      expect(await artifactPaths(on.cacheDir)).toHaveLength(1);
    });

    it("stores a snapshot without machine code", async () => {
      const { digest } = await snapshotted("hoards");

      const paths = await artifactPaths(shared.cacheDir);
      const path = paths.find((one) => one.endsWith(digest.replace(":", "-")));
      const [code, snapshot] = await Promise.all([
        readFile(path),
        readFile(`${path}.snapshot`),
      ]);

      // The symbol table has an entry for each compiled function.
      expect(code.includes("::function[100]")).toBe(true);
      expect(snapshot.includes("::function[100]")).toBe(false);
    });

    it("serves baseline code until the optimized code is ready", async () => {
      const engine = await start({ fastFirstCompile: true });
      const module = await build("repeats");

      const early = await engine.load(module);
      expect(engine.compiles()).toBe(1);
      expect(await callModule(engine, early, "x")).toBe(`repeats ${hex("x")}`);
      await snapshotEnded(engine, "snapshot taken");
      const late = await engine.load(module);

      expect(engine.compiles()).toBe(2);
      for (const lease of [early, late])
        expect(await callModule(engine, lease, "y")).toBe(
          `repeats ${hex("y")}`,
        );
      expect(await artifactPaths(engine.cacheDir)).toHaveLength(2);
    });

    it("adds a missing snapshot to an existing cache, and reuses it after a restart", async () => {
      const artifactKey = Buffer.alloc(32, 7);
      const cacheDir = join(dir, "kept");
      const module = await build("repeats");
      const earlier = await start({ cacheDir, artifactKey, snapshots: false });
      await earlier.call(module);
      await earlier.close();

      const upgraded = await start({ cacheDir, artifactKey });
      await upgraded.call(module);
      await snapshotEnded(upgraded, "snapshot taken");
      expect(upgraded.compiles()).toBe(0);
      await upgraded.close();
      const later = await start({ cacheDir, artifactKey });
      const lease = await later.load(module);

      expect(await callModule(later, lease, "x")).toBe(`repeats ${hex("x")}`);
      expect(later.compiles()).toBe(0);
      expect(await artifactPaths(cacheDir)).toHaveLength(2);
    });
  },
);

async function callModule(
  engine: TestEngine,
  lease: ModuleLease,
  request: string,
  options: CallOptions = {},
): Promise<string> {
  const response = await engine.run(lease, {
    request: Buffer.from(request),
    ...options,
  });
  return messages(response).join();
}

/** Runs the guest, and parses its `name value` lines. */
async function readReport(
  engine: TestEngine,
  lease: ModuleLease,
  options: CallOptions = {},
): Promise<ReadonlyMap<string, string>> {
  const lines = (await callModule(engine, lease, "", options))
    .trimEnd()
    .split("\n");
  return new Map(
    lines.map((line) => {
      const [name = "", value = ""] = line.split(" ");
      return [name, value];
    }),
  );
}

function fail(): never {
  throw new Error("no such module");
}

function hex(text: string): string {
  return Buffer.from(text).toString("hex");
}
