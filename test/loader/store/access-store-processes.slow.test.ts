import { existsSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import pLimit from "p-limit";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { AccessKey } from "../../../src/loader/store/access-name.js";
import {
  type AccessStore,
  createAccessStore,
} from "../../../src/loader/store/access-store.js";
import type { AccessResult, AccessJob } from "./access-process.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import {
  killPrograms,
  runProgram,
  runUntilStopped,
  type StoppedProgram,
} from "./stopping-program.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const PROGRAM = fileURLToPath(new URL("access-process.ts", import.meta.url));
const HOUR_MS = 3_600_000;
/** At most one process per core. */
const CONCURRENCY = 2;

/** The location's query string is a secret. */
const key: AccessKey = {
  location: "https://example.com/m.wasm?token=hunter2",
  digest: sha256("module"),
  identity: sha256("user:hunter2").slice("sha256:".length),
};
const another: AccessKey = { ...key, location: "https://example.com/" };

const FIRST_MS = Date.now() - 3000;
const SECOND_MS = FIRST_MS + 1000;
const THIRD_MS = FIRST_MS + 2000;

/**
 * The file system steps of a process that starts on an empty volume, records twice and deletes the
 * record. Each row also gives the state after a kill just before that step: whether a salt exists,
 * the recorded access time after a restart, and whether a temporary file remains.
 */
const STEPS = [
  ["mkdirSync cache", "no salt", null, "nothing"],
  ["mkdirSync access", "no salt", null, "nothing"],
  ["create .tmp", "no salt", null, "nothing"],
  ["write half of .tmp", "no salt", null, "a leftover"],
  ["write the rest of .tmp", "no salt", null, "a leftover"],
  ["sync .tmp", "no salt", null, "a leftover"],
  ["linkSync salt", "no salt", null, "a leftover"],
  ["rmSync .tmp", "a salt", null, "a leftover"],
  ["create .tmp", "a salt", null, "nothing"],
  ["write half of .tmp", "a salt", null, "a leftover"],
  ["write the rest of .tmp", "a salt", null, "a leftover"],
  ["sync .tmp", "a salt", null, "a leftover"],
  ["rename record", "a salt", null, "a leftover"],
  ["create .tmp", "a salt", FIRST_MS, "nothing"],
  ["write half of .tmp", "a salt", FIRST_MS, "a leftover"],
  ["write the rest of .tmp", "a salt", FIRST_MS, "a leftover"],
  ["sync .tmp", "a salt", FIRST_MS, "a leftover"],
  ["rename record", "a salt", FIRST_MS, "a leftover"],
  ["rm record", "a salt", SECOND_MS, "nothing"],
] as const;
const LINK_SALT = 6;
const RENAME_RECORD = 12;

let root: string;
beforeAll(() => {
  root = tempDir();
});
afterAll(() => {
  killPrograms();
});

/** A cache directory, with helpers to open it in this process or in a child. */
function volume(name: string) {
  const cacheDir = path.join(root, name, "cache");
  const log = recordingLogger();
  const job: AccessJob = {
    cacheDir,
    key,
    timesMs: [FIRST_MS],
    forgets: false,
    stopAt: null,
    maxFileBytes: null,
  };
  return {
    cacheDir,
    lines: log.lines,
    saltPath: path.join(cacheDir, "access", "salt"),
    leftovers: () =>
      readdirSync(path.join(cacheDir, "access")).filter((file) =>
        file.startsWith(".tmp-"),
      ).length,
    /** Opens the store as a process that starts `laterMs` from now would. */
    open: (laterMs = 0): AccessStore =>
      createAccessStore(
        cacheDir,
        manualClock(Date.now() + laterMs),
        log.logger,
      ),
    run: async (changes: Partial<AccessJob> = {}) =>
      (await runProgram(PROGRAM, { ...job, ...changes })) as AccessResult,
    runUntil: async (stopAt: number, changes: Partial<AccessJob> = {}) =>
      runUntilStopped(PROGRAM, { ...job, ...changes, stopAt }),
  };
}

async function endOf(program: StoppedProgram): Promise<AccessResult> {
  return (await program.resume()) as AccessResult;
}

describe("loader/store/access-store after a process was killed", () => {
  const job = { timesMs: [FIRST_MS, SECOND_MS], forgets: true };
  let steps: readonly string[];

  beforeAll(async () => {
    ({ steps } = await volume("whole").run(job));
    const limit = pLimit(CONCURRENCY);
    await Promise.all(
      steps.map((_, at) =>
        limit(async () => {
          const stopped = await volume(`killed-${at}`).runUntil(at, job);
          await stopped.kill();
        }),
      ),
    );
  });

  it("the table of kill points lists every file system step that the process performs", () => {
    expect(steps).toEqual(STEPS.map(([step]) => step));
  });

  for (const [at, [step, salt, provedAtMs, left]] of STEPS.entries()) {
    it(`recovers from a kill before step ${at} (${step}) that leaves ${salt} and ${left === "nothing" ? "no" : "a"} temporary file`, async () => {
      const { saltPath, open, leftovers, lines } = volume(`killed-${at}`);
      const saltBefore = existsSync(saltPath) ? readFileSync(saltPath) : null;
      expect(saltBefore === null ? "no salt" : "a salt").toBe(salt);

      const store = open();
      const recoveredAtMs = await store.provedAt(key);
      await store.record(key, THIRD_MS);

      expect(recoveredAtMs).toBe(provedAtMs);
      expect(await open().provedAt(key)).toBe(THIRD_MS);
      const saltNow = readFileSync(saltPath);
      expect(saltNow).toEqual(saltBefore ?? saltNow);
      expect(saltNow).toHaveLength(32);
      // A temporary file is kept for an hour, because another process may still be writing to it.
      expect(leftovers()).toBe(left === "nothing" ? 0 : 1);
      expect(await open(HOUR_MS + 1000).provedAt(key)).toBe(THIRD_MS);
      expect(leftovers()).toBe(0);
      expect(readFileSync(saltPath)).toEqual(saltNow);
      // No corrupt file was found.
      expect(lines).toEqual([]);
    });
  }
});

describe("loader/store/access-store with two concurrent processes", () => {
  it.each([1, 4, LINK_SALT, 7].map((at) => ({ at, step: STEPS[at]?.[0] })))(
    "agrees on one salt when another process starts before the step $step",
    async ({ at }) => {
      const { runUntil, open, leftovers, lines } = volume(`salt-${at}`);
      const slow = await runUntil(at);

      await open().record(another, SECOND_MS);
      const { warnings } = await endOf(slow);

      const store = open();
      expect(await store.provedAt(key)).toBe(FIRST_MS);
      expect(await store.provedAt(another)).toBe(SECOND_MS);
      expect(leftovers()).toBe(0);
      expect([...lines, ...warnings]).toEqual([]);
    },
  );

  it("keeps the last complete write when both processes write the same record", async () => {
    const { runUntil, open, leftovers, lines } = volume("record");
    const slow = await runUntil(RENAME_RECORD);

    const quick = open();
    await quick.record(key, SECOND_MS);
    expect(await open().provedAt(key)).toBe(SECOND_MS);
    const { provedAtMs, warnings } = await endOf(slow);

    // Keeping the older access time only causes an earlier recheck.
    expect(await open().provedAt(key)).toBe(FIRST_MS);
    expect(await quick.provedAt(key)).toBe(SECOND_MS);
    expect(provedAtMs).toBe(FIRST_MS);
    expect(leftovers()).toBe(0);
    expect([...lines, ...warnings]).toEqual([]);
  });

  it.each(
    [LINK_SALT, RENAME_RECORD].map((at) => ({ at, step: STEPS[at]?.[0] })),
  )(
    "continues in memory when another process sweeps its temporary file before the step $step",
    async ({ at }) => {
      const { runUntil, open, leftovers } = volume(`swept-${at}`);
      const suspended = await runUntil(at);
      expect(leftovers()).toBe(1);

      open(HOUR_MS + 1000);
      expect(leftovers()).toBe(0);
      const { provedAtMs, warnings } = await endOf(suspended);

      expect(provedAtMs).toBe(FIRST_MS);
      // The retry of the salt finds that of the other process.
      const reason = at === LINK_SALT ? "EEXIST" : "ENOENT";
      expect(warnings).toMatchObject([{ reason }]);
      const store = open();
      expect(await store.provedAt(key)).toBeNull();
      await store.record(key, SECOND_MS);
      expect(await open().provedAt(key)).toBe(SECOND_MS);
    },
  );
});

describe("loader/store/access-store when the disk fills up during a write", () => {
  it("leaves no partial salt file and continues in memory", async () => {
    const { run, open, cacheDir } = volume("full");

    const { provedAtMs, warnings } = await run({ maxFileBytes: 16 });

    expect(provedAtMs).toBe(FIRST_MS);
    expect(warnings).toMatchObject([{ reason: "EFBIG" }]);
    expect(readdirSync(path.join(cacheDir, "access"))).toEqual([]);
    expect(await open().provedAt(key)).toBeNull();
  });
});
