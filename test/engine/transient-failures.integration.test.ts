import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { copyFile } from "node:fs/promises";
import { basename, join } from "node:path";

import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { digestOfArtifact } from "../../src/engine/artifacts/artifact-files.js";
import { createCompiler } from "../../src/engine/compile/compiler.js";
import { loadAddon } from "../../src/engine/native.js";
import { noMetrics } from "../../src/runtime/noop.js";
import { WORKLOADS } from "../../src/runtime/profiles.js";
import {
  artifactPaths,
  clock,
  createLogCollector,
  HOUR_MS,
  type LocalModule,
  MiB,
  scope,
  startEngine,
  tenantScope,
  type TestEngineOptions,
} from "../support/engine.js";
import { goGuest, lifecycleGuest } from "../support/go-guests.js";
import { tempDir } from "../support/harness/workspace.js";
import { missingTool } from "../support/tools.js";
import { digestOf } from "./fixtures.js";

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
    timeoutLimitMs: 30_000,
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

const SIGNER = digestOf(1);

/** Precompiles a module. The download of its snapshot calls `onSnapshot` first. */
async function precompile(module: LocalModule) {
  const stackLimitBytes = 512 * 1024;
  const compiler = createCompiler(
    {
      stackLimitBytes,
      memoryLimitBytes: 512 * MiB,
      timeoutLimitMs: 30_000,
      maxResponseBytes: MiB,
      maxConcurrentCompiles: 1,
    },
    clock,
    createLogCollector().logger,
    noMetrics,
  );
  const target = loadAddon()
    .publishedCode(stackLimitBytes)
    .find(({ runsHere }) => runsHere);
  const path = join(tempDir(), "code");
  const packed = await compiler.compileFor(
    target?.cpu ?? "",
    module,
    "core",
    path,
    true,
  );
  if ("kind" in packed || !packed.plain || !packed.snapshot)
    throw new Error(JSON.stringify(packed));
  const signed = { kind: "core", signedBy: SIGNER } as const;
  const onSnapshot = vi.fn<() => Promise<void>>();
  const found = {
    kind: "found",
    plain: {
      ...signed,
      ...packed.plain,
      writeTo: (to: string) => copyFile(path, to),
    },
    snapshot: {
      ...signed,
      ...packed.snapshot,
      async writeTo(to: string) {
        await onSnapshot();
        await copyFile(`${path}.snapshot`, to);
      },
    },
  } as const;
  // No local compile can overtake the download.
  const locate = () => new Promise<never>(() => undefined);
  return {
    onSnapshot,
    module: { ...module, locate, findCode: () => Promise.resolve(found) },
  };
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

    it("stops retrying an initialization that always times out, and never retries it for a tenant", async () => {
      const pod = await start({ timeoutLimitMs: 300 });
      const module = await pod.write(await build("spins"));
      const [tenant, platform] = [tenantScope("team-a"), scope()];

      const outcomes = [];
      for (const caller of [
        tenant,
        tenant,
        platform,
        platform,
        platform,
        platform,
      ]) {
        outcomes.push(await pod.attempts(module, caller));
        pod.passHour();
      }

      expect(outcomes).toEqual([
        [FINAL],
        [],
        [RETRIED],
        [RETRIED],
        [FINAL],
        [],
      ]);
      expect(pod.compileAttempts()).toBe(1);
    });

    it("uses a snapshot whose warm-up timed out, but offers it to peers only after the last attempt", async () => {
      const options = {
        timeoutLimitMs: 2_000,
        maxCachedModules: 1,
        cacheDir: tempDir(),
      };
      const pod = await start(options);
      const module = await pod.write(await lifecycleGuest("sleeps"));
      const tenant = tenantScope("team-a");
      const snapshots = async () =>
        (await artifactPaths(pod.cacheDir)).filter((path) =>
          path.endsWith(".snapshot"),
        );
      const offered = async () =>
        (await snapshots()).map((path) => digestOfArtifact(basename(path)));

      expect(await pod.attempts(module, tenant)).toEqual([TAKEN]);
      expect(await offered()).toEqual([null]);

      // This evicts the module.
      await pod.call("v1/hello");
      pod.passHour();
      expect(await pod.attempts(module, tenant)).toEqual([]);
      expect(pod.lines.at(-1)?.message).toBe("snapshot attached");

      const restarted = await start(options);
      expect(await restarted.attempts(module, tenant)).toEqual([TAKEN]);
      expect(await offered()).toEqual([module.digest]);
      expect(await restarted.attempts(module, tenant)).toEqual([]);
      expect(
        restarted.lines.filter(({ message }) => message === "module loaded"),
      ).toHaveLength(2);

      for (const path of await snapshots()) rmSync(path);
      const command = await start({ ...options, ...WORKLOADS.manyRuns });
      expect(await command.attempts(module)).toEqual([TAKEN]);
      expect(await offered()).toEqual([module.digest]);
    });

    it("retries a snapshot's download, and takes no snapshot for a withdrawn key", async () => {
      const keys = new Set([SIGNER]);
      const trustedCodeKeys = () => keys;
      const small = await start({
        trustedCodeKeys,
        maxTotalCompileMemoryBytes: 4 * MiB,
        maxTotalRunMemoryBytes: MiB,
      });
      const { module, onSnapshot } = await precompile(
        await small.write(await build("hoards")),
      );

      const tenant = tenantScope("team-a");
      onSnapshot.mockRejectedValueOnce(new Error("503"));
      expect(await small.attempts(module, tenant)).toEqual([FINAL]);
      await small.attempts(module, tenant);
      expect(await artifactPaths(small.cacheDir)).toHaveLength(1);
      small.passHour();
      expect(await small.attempts(module, tenant)).toEqual([]);
      expect(await artifactPaths(small.cacheDir)).toHaveLength(2);

      const pod = await start({ trustedCodeKeys });
      onSnapshot.mockImplementationOnce(() => Promise.resolve(keys.clear()));
      expect(await pod.attempts(module)).toEqual([]);
      expect(await artifactPaths(pod.cacheDir)).toHaveLength(1);
    });

    it("takes the platform's snapshot before the rest of a tenant's", async () => {
      const pod = await start({ timeoutLimitMs: 300 });
      const spins = await pod.write(await build("spins"));
      (await pod.engine.load(spins, scope(), false)).release();
      // Without HMAC checks, one compile serves as three modules.
      const [compiled = ""] = await artifactPaths(pod.cacheDir);
      const next = await start({
        timeoutLimitMs: 300,
        cacheDir: pod.cacheDir,
        artifactKey: null,
        trustCacheDir: true,
      });
      const calls = ["team-a", "team-a", null].map((tenant, n) => ({
        tenant,
        module: { ...spins, digest: digestOf(n) },
      }));
      for (const { module } of calls) {
        await copyFile(
          compiled,
          join(next.engine.compiledDir, module.digest.replace(":", "-")),
        );
        await next.engine.load(module, scope(), false);
      }

      for (const { module, tenant } of calls)
        await next.engine.load(module, tenantScope(tenant));
      await next.engine.snapshotsSettled();

      const ended = next.lines.filter(({ message }) =>
        [RETRIED, FINAL].includes(message),
      );
      expect(ended).toHaveLength(3);
      expect(ended.at(-1)?.fields["digest"]).not.toBe(digestOf(2));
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
