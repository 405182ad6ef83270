import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename } from "node:path";

import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { noMetrics } from "../../src/runtime/noop.js";
import {
  artifactPaths,
  clock,
  HOUR_MS,
  type LocalModule,
  scope,
  startEngine,
  tenantScope,
  type TestEngineOptions,
} from "../support/engine.js";
import { goGuest, lifecycleGuest } from "../support/go-guests.js";
import { tempDir } from "../support/harness/workspace.js";
import { missingTool } from "../support/tools.js";

const RETRIED = "snapshot failed; a later call retries it";
const FINAL = "no snapshot: every run initializes the module";
const TAKEN = "snapshot taken";

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

async function start(options: TestEngineOptions = {}) {
  let passedMs = 0;
  const pod = await startEngine({
    artifactKey: Buffer.alloc(32, 7),
    clock: { ...clock, monotonicMs: () => clock.monotonicMs() + passedMs },
    ...options,
  });
  onTestFinished(() => pod.close());
  return {
    ...pod,
    passHour: () => void (passedMs += HOUR_MS),
    /** Loads a module, and returns the outcomes of the snapshot attempts that this caused. */
    async attempts(module: LocalModule, caller = scope()) {
      const before = pod.lines.length;
      (await pod.engine.load(module, caller)).release();
      await pod.engine.snapshotsSettled();
      return pod.lines
        .slice(before)
        .map(({ message }) => message)
        .filter((message) => [RETRIED, FINAL, TAKEN].includes(message));
    },
  };
}

/** Signals this process's children that work on the module. */
function signalCompiler({ digest }: LocalModule, signal: NodeJS.Signals): void {
  const children = readFileSync(
    `/proc/self/task/${process.pid}/children`,
    "utf8",
  );
  for (const pid of children.split(" ").filter(Boolean))
    if (readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(digest))
      process.kill(Number(pid), signal);
}

const build = (habit: string) => goGuest("go-start", `-X main.habit=${habit}`);

describe.skipIf(missingTool("go") || process.platform !== "linux")(
  "engine after a transient failure",
  { timeout: 600_000 },
  () => {
    it("retakes a snapshot without a compile after a kill, or if its file is empty or damaged", async () => {
      const compileEnded = () => signalCompiler(module, "SIGTERM");
      const pod = await start({ metrics: { ...noMetrics, compileEnded } });
      const module = await pod.write(await build("hoards"));

      expect(await pod.attempts(module)).toEqual([RETRIED]);
      expect(await artifactPaths(pod.cacheDir)).toHaveLength(1);
      expect(await pod.attempts(module)).toEqual([]);
      pod.passHour();
      expect(await pod.attempts(module)).toEqual([TAKEN]);
      expect(pod.compileAttempts()).toBe(1);

      const [, snapshotPath = ""] = await artifactPaths(pod.cacheDir);
      rmSync(module.filePath);
      for (const content of ["", "damaged"]) {
        rmSync(snapshotPath);
        writeFileSync(snapshotPath, content);
        const restarted = await start({ cacheDir: pod.cacheDir });
        expect(await restarted.attempts(module)).toEqual([TAKEN]);
        expect(statSync(snapshotPath).size).toBeGreaterThan(content.length);
      }

      const fromPeer = { name: basename(snapshotPath), modifiedAtMs: 0 };
      await expect(
        pod.engine.artifactFiles.add(fromPeer, () => Promise.resolve()),
      ).rejects.toThrow("incomplete");
    });

    it("stops retrying an initialization that always times out, sooner for a tenant", async () => {
      const pod = await start({ timeoutLimitMs: 100 });
      const module = await pod.write(await build("spins"));
      const [tenant, platform] = [tenantScope("team-a"), scope()];

      const outcomes = [];
      for (const caller of [
        tenant,
        tenant,
        tenant,
        platform,
        platform,
        platform,
      ]) {
        outcomes.push(await pod.attempts(module, caller));
        pod.passHour();
      }

      expect(outcomes).toEqual([
        [RETRIED],
        [FINAL],
        [],
        [RETRIED],
        [FINAL],
        [],
      ]);
      expect(pod.compileAttempts()).toBe(1);
    });

    it("stores a snapshot whose warm-up timed out only after the last retry", async () => {
      const pod = await start({ timeoutLimitMs: 2_000 });
      const module = await pod.write(await lifecycleGuest("sleeps"));
      const tenant = tenantScope("team-a");

      expect(await pod.attempts(module, tenant)).toEqual([TAKEN]);
      expect(await artifactPaths(pod.cacheDir)).toHaveLength(1);
      pod.passHour();
      expect(await pod.attempts(module, tenant)).toEqual([TAKEN]);
      expect(await artifactPaths(pod.cacheDir)).toHaveLength(2);

      expect(await pod.attempts(module, tenant)).toEqual([]);
      const loads = pod.lines.filter(
        ({ message }) => message === "module loaded",
      );
      expect(loads).toHaveLength(2);
      expect(pod.compileAttempts()).toBe(1);
    });

    it("moves code and its snapshot back to the cache, and writes new code there", async () => {
      const bytes = await build("repeats");
      vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
      const pod = await start();
      const systemTmp = tempDir();
      vi.stubEnv("TMPDIR", systemTmp);
      const { compiledDir } = pod.engine;
      rmSync(compiledDir, { recursive: true });
      const module = await pod.write(bytes);
      expect(await pod.attempts(module)).toEqual([TAKEN]);
      expect(existsSync(compiledDir)).toBe(false);

      mkdirSync(compiledDir);
      await vi.waitFor(
        () => {
          pod.passHour();
          vi.advanceTimersByTime(60_000);
          // Only the empty fallback directory remains.
          expect(readdirSync(systemTmp, { recursive: true })).toHaveLength(1);
        },
        { timeout: 60_000 },
      );
      await pod.call("v1/hello");

      expect(readdirSync(compiledDir)).toHaveLength(3);
      const restarted = await start({ cacheDir: pod.cacheDir });
      expect(await restarted.attempts(module)).toEqual([]);
      expect(restarted.compileAttempts()).toBe(0);
    });
  },
);
