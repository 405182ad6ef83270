import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { errnoOf } from "../../../src/common/errors.js";
import type { RunEgress } from "../../../src/common/ports.js";
import { noMetrics } from "../../../src/runtime/noop.js";
import {
  type CallOptions,
  messages,
  MiB,
  snapshotEnded,
  startEngine,
} from "../../support/engine.js";
import { lifecycleGuest } from "../../support/go-guests.js";
import { largeCustomSection } from "../../support/hostile-modules.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";
import { moduleRun } from "../../support/harness/command.js";

const env = [{ name: "GREETING", value: "hunter2=a" }];

/** The Go template's optional exports, in a module that is small because it lacks the SDK. */
describe.skipIf(missingTool("go"))(
  "Go lifecycle exports",
  { timeout: 600_000 },
  () => {
    let dir: string;
    beforeAll(() => {
      dir = tempDir();
    });

    /** These engines share one cache, so only the first load of a module compiles it and takes a snapshot. */
    async function load(behaviour: string, snapshots = true, limits = {}) {
      const misses: string[] = [];
      const snapshotMissed = (reason: string) => void misses.push(reason);
      const engine = await startEngine({
        ...limits,
        cacheDir: join(dir, "engine-cache"),
        artifactKey: new Uint8Array(32),
        snapshots,
        metrics: { ...noMetrics, snapshotMissed },
      });
      const lease = await engine.load(await lifecycleGuest(behaviour));
      const taken =
        snapshots &&
        engine.compiles() > 0 &&
        (await snapshotEnded(engine, "snapshot taken"));
      await engine.engine.snapshotsSettled();
      const ask = async (request: string, options: CallOptions = {}) =>
        messages(
          await engine.run(lease, {
            request: Buffer.from(request),
            ...options,
          }),
        ).join();
      return {
        ask,
        engine,
        misses,
        warmUpSkipped: taken && taken.fields["warmUpSkipped"],
      };
    }

    it("postpones a slow snapshot for another compile, and then serves a tenant from the snapshot", async () => {
      const engine = await startEngine({
        preemptsSnapshots: true,
        maxTotalRunMemoryBytes: 1024 * MiB,
      });
      onTestFinished(() => engine.close());
      const wasm = await lifecycleGuest("sleeps");
      const lease = await engine.load(wasm);

      await engine.load(largeCustomSection(wasm.length));

      await snapshotEnded(engine, "snapshot taken", 2);
      expect(engine.lines.map(({ message }) => message)).toContain(
        "snapshot postponed for another compile",
      );
      const ask = async (request: string) =>
        messages(
          await engine.run(lease, {
            request: Buffer.from(request),
            tenant: "a",
            memoryBytes: 512 * MiB,
          }),
        ).join();
      expect(await ask("warm")).toBe("true");
      expect(await ask("allocate 0 140")).toMatch(/^\d+ after/u);
      expect(await ask("warm")).toBe("true");
    });

    it("keeps the warm-up when an error message varies between runs, and restores the snapshot without the pooling allocator", async () => {
      // No machine has the address space for this pool.
      const { ask, engine, misses } = await load("varies", true, {
        maxConcurrentRuns: 100_000,
      });
      onTestFinished(() => engine.close());

      expect(engine.lines.map(({ fields }) => fields["pooled"])).toContain(
        false,
      );
      expect(await ask("warm")).toBe("true");
      expect(misses).toEqual([]);
    });

    describe("with a snapshot", () => {
      let module: Awaited<ReturnType<typeof load>>;
      beforeAll(async () => {
        // This must be the first load of the module, to see the snapshot's log line.
        module = await load("plain");
        return () => module.engine.close();
      }, 600_000);

      it("warms up with the module's own request", async () => {
        expect(module.warmUpSkipped).toBeUndefined();
        expect(await module.ask("warm")).toBe("true");
      });

      it("gives each run its own environment and /tmp, and still starts from the snapshot", async () => {
        expect(await module.ask("environment", { env })).toBe(
          "/GREETING=hunter2=a",
        );
        expect(await module.ask("tmp", { privateTmp: true })).toBe("written");
        expect(await module.ask("warm", { env, privateTmp: true })).toBe(
          "true",
        );
        expect(await module.ask("environment")).toBe("/");
        expect(await module.ask("tmp")).toMatch(/no such file/iu);
      });

      it("skips the snapshot when the environment sets a Go runtime variable such as GOGC", async () => {
        const env = [{ name: "GOGC", value: "50" }];

        expect(await module.ask("warm", { env })).toBe("false");
      });

      it.each([
        ["does not collect while memory is plentiful", 128, 18, /^0 after 1$/u],
        ["keeps Go's defaults under a small limit", 32, 18, /^[1-9]/u],
        ["collects a large amount of garbage", 512, 200, /^[1-9] /u],
      ])("%s", async (_, limit, garbage, collections) => {
        const options = { memoryBytes: limit * MiB };

        expect(await module.ask(`allocate ${garbage} 0`, options)).toMatch(
          collections,
        );
      });

      it("retries with Go's default garbage collector settings when a run is denied memory", async () => {
        module.misses.length = 0;

        await module.ask("allocate 16 48", { memoryBytes: 64 * MiB });

        expect(module.misses).toEqual(["memory"]);
      });

      it.each([
        ["GET", 2, "ok", "is retried"],
        ["POST", 1, "run-memory", "is not retried"],
      ])(
        "a run that is denied memory after a %s request $3",
        async (method, times, want) => {
          let sent = 0;
          const egress: RunEgress = {
            send() {
              sent += 1;
              const body = new Uint8Array();
              return Promise.resolve({
                kind: "response",
                status: 200,
                headers: [],
                body,
              });
            },
          };

          const outcome = await module
            .ask(`${method} allocate 16 48`, { egress, memoryBytes: 64 * MiB })
            .then(() => "ok", errnoOf);

          expect([sent, outcome]).toEqual([times, want]);
        },
      );
    });

    it("runs no extra garbage collection when memory is granted incrementally", async () => {
      const { ask, engine, misses } = await load("plain", true, {
        maxTotalRunMemoryBytes: 1024 * MiB,
      });
      onTestFinished(() => engine.close());

      expect(await ask("allocate 18 0", { memoryBytes: 512 * MiB })).toBe(
        "0 after 1",
      );
      await ask("allocate 16 48", { memoryBytes: 512 * MiB });
      expect(misses).toEqual([]);
    });

    it("postpones garbage collection even without a snapshot, and retries when denied memory", async () => {
      const { ask, engine, misses } = await load("plain", false);
      onTestFinished(() => engine.close());

      expect(await ask("allocate 14 0")).toBe("0 after 0");
      expect(await ask("allocate 16 48")).toMatch(/^[1-9]/u);
      expect(misses).toEqual(["unavailable", "unavailable"]);
    });

    it.each([
      [
        "draws",
        "it asks for random bytes during the warm-up",
        "the warm-up requests random bytes",
      ],
      [
        "asks",
        "it sends an HTTP request during the warm-up",
        "the warm-up sends an HTTP request",
      ],
      [
        "caches",
        "it responds differently to another request",
        "the warm-up changes the response to another request",
      ],
      [
        "defaults",
        "it responds differently to another request",
        "an optional field of an exported XR stays as a default",
      ],
      ["breaks", "the sample is not JSON", "the sample request is not JSON"],
    ])(
      "snapshots a guest without its warm-up when $2",
      async (behaviour, reason) => {
        const { ask, engine, misses, warmUpSkipped } = await load(behaviour);
        onTestFinished(() => engine.close());

        expect(warmUpSkipped).toContain(reason);
        expect(await ask("warm")).toBe("false");
        expect(await ask("Sample <xyz>")).toBe("<xyz>");
        expect(misses).toEqual([]);
      },
    );

    it("initializes a module with the run's environment unless it opts in to snapshots for runs with grants", async () => {
      const { ask, engine, misses } = await load("declines");
      onTestFinished(() => engine.close());

      expect(await ask("environment", { env })).toBe(
        "hunter2=a/GREETING=hunter2=a",
      );
      expect(await ask("warm")).toBe("true");
      expect(misses).toEqual(["grants"]);
    });

    it.each([
      [
        "plain",
        "requires: {filesystem: {privateTmp: true}}",
        /^(?![^]*snapshot)/u,
        "prints no snapshot note for a guest with a private /tmp that opts in to snapshots with grants",
      ],
      [
        "plain",
        "snapshot: off",
        /no snapshot.*manifest sets `snapshot: off`/u,
        "reports that there is no snapshot when the module manifest sets `snapshot: off`",
      ],
      [
        "declines",
        "requires: {filesystem: {privateTmp: true}}",
        /no snapshot.*does not opt in/u,
        "reports that there is no snapshot for a guest with a private /tmp that does not opt in to snapshots with grants",
      ],
    ])("`module run` $3", async (behaviour, manifest, note) => {
      await writeFile(join(dir, "wasmfn.yaml"), `abi: 1\n${manifest}\n`);
      const module = join(dir, `${behaviour}.wasm`);
      await writeFile(module, await lifecycleGuest(behaviour));
      const policy = join(dir, "policy.cedar");
      await writeFile(
        policy,
        'permit (principal, action == Action::"usePrivateTmp", resource);',
      );

      const { code, stderr } = await moduleRun(
        [module, "--sandbox-policy-file", policy],
        {
          XDG_CACHE_HOME: join(dir, "cache"),
        },
      );

      expect(code, stderr).toBe(0);
      expect(stderr).toMatch(note);
    });
  },
);
