import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { bundled } from "../../support/bundled.js";
import { createAccessStore } from "../../../src/loader/store/access-store.js";
import { createBlobStore } from "../../../src/loader/store/blob-store.js";
import { createPointerStore } from "../../../src/loader/store/pointer-store.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import { fileNameOf } from "./store-content.js";
import { type Command, STEPS } from "./store-process.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const PROGRAM = fileURLToPath(new URL("store-process.ts", import.meta.url));
const HOUR_MS = 3_600_000;
/** `ulimit -f` uses blocks of 512 or 1024 bytes, depending on the shell. */
const MAX_BLOCKS = 512;
const TOO_LARGE_BYTES = MAX_BLOCKS * 1024 + 1;

interface Started {
  readonly child: ChildProcess;
  readonly send: (command: Command) => Promise<unknown>;
}

const children: ChildProcess[] = [];
let root: string;
let one: Started;
let two: Started;

beforeAll(async () => {
  root = tempDir();
  [one, two] = await Promise.all([start(), start()]);
});
afterAll(() => {
  for (const child of children) child.kill("SIGKILL");
});

/** Starts a child process that cannot write files of {@link TOO_LARGE_BYTES} or more. */
async function start(): Promise<Started> {
  const child = spawn(
    "sh",
    [
      "-c",
      `ulimit -f ${MAX_BLOCKS} && exec "$0" "$1"`,
      process.execPath,
      bundled(PROGRAM),
    ],
    {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
      env: { PATH: process.env["PATH"], TMPDIR: root },
    },
  );
  children.push(child);
  const result = async (): Promise<unknown> => {
    const [message] = (await once(child, "message")) as [
      { result?: unknown; failure?: string },
    ];
    if (message.failure !== undefined) throw new Error(message.failure);
    return message.result;
  };
  expect(await result()).toBe("ready");
  const send = (command: Command): Promise<unknown> => {
    const response = result();
    child.send(command);
    return response;
  };
  return { child, send };
}

describe("loader/store with several processes", () => {
  it("stores identical and different blobs that are written concurrently", async () => {
    const cacheDir = path.join(root, "blobs");
    const filler = "0123456789abcdef".repeat(10_000);
    const textsOf = (...names: readonly string[]) =>
      names.map((name) => name + filler);
    const mine = textsOf("a", "b", "c", "d", "e", "f");
    const yours = textsOf("a", "b", "c", "d", "g", "h");
    const write = (texts: readonly string[]) =>
      ({ do: "write-blobs", cacheDir, texts, concurrent: true }) as const;

    const results = await Promise.all([
      one.send(write(mine)),
      two.send(write(yours)),
    ]);

    const filePathOf = (text: string) =>
      path.join(cacheDir, "blobs", fileNameOf(text));
    expect(results).toEqual([mine.map(filePathOf), yours.map(filePathOf)]);
    const all = [...new Set([...mine, ...yours])];
    expect(readdirSync(path.join(cacheDir, "blobs")).sort()).toEqual(
      all.map(fileNameOf).sort(),
    );
    for (const text of all)
      expect(sha256(readFileSync(filePathOf(text)))).toBe(sha256(text));
  });

  it("keeps the most recent tag resolution, regardless of write order", async () => {
    const cacheDir = path.join(root, "pointers");
    const key = "ghcr.io/acme/greeter:v1";
    const atMs = Date.now();
    const write = { do: "write-pointer", cacheDir, key } as const;
    const late = { ...write, digest: sha256("late"), atMs };
    const early = { ...write, digest: sha256("early"), atMs: atMs - 1 };

    expect(await one.send(late)).toBe("written");
    expect(await two.send(early)).toBe("kept");

    const { logger } = recordingLogger();
    const store = createPointerStore(cacheDir, manualClock(), logger);
    expect(await store.read(key)).toEqual({
      digest: late.digest,
      resolvedAtMs: atMs,
    });
  });

  it("agrees on one salt when both processes create it concurrently", async () => {
    const cacheDir = path.join(root, "access");
    const places = ["ghcr.io/acme/a", "ghcr.io/acme/b"] as const;
    const record = (location: string) =>
      ({ do: "record-access", cacheDir, location }) as const;

    await Promise.all([
      one.send(record(places[0])),
      two.send(record(places[1])),
    ]);

    const { logger } = recordingLogger();
    const store = createAccessStore(cacheDir, manualClock(), logger);
    for (const location of places) {
      const key = {
        location,
        digest: sha256("module"),
        identity: "anonymous",
      };
      expect(await store.provedAt(key)).not.toBeNull();
    }
  });
});

describe("loader/store when the disk fills up during a write", () => {
  it("fails the write, removes the partial file, and uses the fallback directory for the next write", async () => {
    const cacheDir = path.join(root, "full");

    const [failed, stored] = (await two.send({
      do: "write-blobs",
      cacheDir,
      texts: ["x".repeat(TOO_LARGE_BYTES), "small"],
      concurrent: false,
    })) as [string, string];

    // A file size limit simulates ENOSPC, and also applies to root.
    expect(failed).toContain("download cannot be stored");
    expect(readdirSync(path.join(cacheDir, "blobs"))).toEqual([]);
    expect(path.dirname(path.dirname(stored))).toBe(root);
    expect(path.basename(path.dirname(stored))).toMatch(
      /^function-wasm-blobs-/,
    );
    expect(statSync(stored).size).toBe("small".length);
  });
});

describe("loader/store after a process was killed during a write", () => {
  let cacheDir: string;

  beforeAll(async () => {
    cacheDir = path.join(root, "killed");
    await one.send({ do: "stop-at-every-step", cacheDir });
    const exited = once(one.child, "exit");
    one.child.kill("SIGKILL");
    expect(await exited).toEqual([null, "SIGKILL"]);
  });

  for (const step of STEPS) {
    const isThere = step === "renamed";
    it(`finds ${isThere ? "the" : "no"} content after a kill at the step "${step}"`, async () => {
      const { logger, lines } = recordingLogger();
      const options = { cacheDir } as const;
      const blobs = createBlobStore(options, manualClock(), logger);
      const pointers = createPointerStore(cacheDir, manualClock(), logger);

      const blob = await blobs.find(sha256(step), null);
      const pointer = await pointers.read(step);

      const digest = sha256(step);
      const filePath = path.join(cacheDir, "blobs", fileNameOf(step));
      const sizeBytes = step.length;
      expect(blob).toEqual(isThere ? { digest, filePath, sizeBytes } : null);
      expect(pointer?.digest ?? null).toBe(isThere ? digest : null);
      // No partial blob or tag resolution was found.
      expect(lines).toEqual([]);
    });
  }

  it("removes the process's temporary files after an hour, not earlier", () => {
    const { logger } = recordingLogger();
    const open = (clock: ReturnType<typeof manualClock>) => {
      createBlobStore({ cacheDir }, clock, logger);
      createPointerStore(cacheDir, clock, logger);
    };
    const leftovers = () =>
      ["blobs", "refs"].map((name) => {
        const files = readdirSync(path.join(cacheDir, name));
        return files.filter((file) => file.startsWith(".tmp-")).length;
      });

    open(manualClock());
    expect(leftovers()).toEqual([3, 3]);

    open(manualClock(Date.now() + HOUR_MS + 1));
    expect(leftovers()).toEqual([0, 0]);
  });
});
