import { createHmac, scryptSync } from "node:crypto";
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import type { AccessKey } from "../../../src/loader/store/access-name.js";
import {
  type AccessStore,
  createAccessStore,
} from "../../../src/loader/store/access-store.js";
import { manualClock, recordingLogger, setTime } from "./fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

/** The location's query string is a secret. */
const key: AccessKey = {
  location: "https://example.com/m.wasm?token=hunter2",
  digest: sha256("module"),
  identity: "anonymous",
};
const identity = sha256("user:hunter2").slice("sha256:".length);
const withCredential: AccessKey = { ...key, identity };

let cacheDir: string;
let clock: ReturnType<typeof manualClock>;
let log: ReturnType<typeof recordingLogger>;
let nowMs: number;

beforeEach(() => {
  cacheDir = tempDir();
  clock = manualClock();
  nowMs = clock.nowMs();
  log = recordingLogger();
});

function open(): AccessStore {
  return createAccessStore(cacheDir, clock, log.logger);
}

const at = (name: string) => path.join(cacheDir, "access", name);
const records = () => readdirSync(at("")).filter((name) => name !== "salt");
const warnings = () => log.lines.filter(({ level }) => level === "warn");

/** The path of the only record. */
function onlyRecord(): string {
  const [name, ...rest] = records();
  expect(rest).toEqual([]);
  return at(String(name));
}

/** Replaces the directory with a file, so that writes fail even for root. */
function breakDirectory(): void {
  renameSync(at(""), path.join(cacheDir, "moved"));
  writeFileSync(path.join(cacheDir, "access"), "");
}

function repairDirectory(): void {
  rmSync(path.join(cacheDir, "access"));
  renameSync(path.join(cacheDir, "moved"), path.join(cacheDir, "access"));
}

describe("loader/store/access-store", () => {
  it.each([
    { name: "a credential", given: withCredential },
    { name: "an anonymous caller", given: key },
  ])("persists a record for $name across a restart", async ({ given }) => {
    const store = open();
    expect(await store.provedAt(given)).toBeNull();

    await store.record(given, nowMs);

    expect(await store.provedAt(given)).toBe(nowMs);
    expect(await open().provedAt(given)).toBe(nowMs);
    expect(statSync(onlyRecord()).mode & 0o777).toBe(0o600);
    expect(log.lines).toEqual([]);
  });

  it("lists the latest 50 tags of an image that gets a new tag every day", async () => {
    const store = open();
    const tagOf = (day: number) => ({ ...key, location: `a.test/b:${day}` });
    await store.record(key, nowMs);

    for (let day = 0; day < 60; day++) await store.addTag(key, tagOf(day));

    const restarted = open();
    await restarted.provedAt(key);
    expect(await restarted.hasTag(key, tagOf(59))).toBe(true);
    expect(await restarted.hasTag(key, tagOf(10))).toBe(true);
    expect(await restarted.hasTag(key, tagOf(9))).toBe(false);
  });

  it.each([
    { name: "another location", other: { location: "https://example.com/" } },
    { name: "another digest", other: { digest: sha256("other") } },
    { name: "another credential", other: { identity: "0".repeat(64) } },
    { name: "an anonymous caller", other: { identity: "anonymous" } },
  ])("does not match a credential's record for $name", async ({ other }) => {
    const store = open();

    await store.record(withCredential, nowMs);

    const otherKey = { ...withCredential, ...other };
    expect(await store.provedAt(otherKey)).toBeNull();
    expect(await open().provedAt(otherKey)).toBeNull();
  });

  it("does not match an anonymous record for a credential", async () => {
    const store = open();

    await store.record(key, nowMs);

    expect(await store.provedAt(withCredential)).toBeNull();
  });

  it("distinguishes keys whose location and digest concatenate to the same string", async () => {
    const store = open();
    await store.record(
      { ...key, location: "asha256:x", digest: "sha256:y" },
      1,
    );

    const shifted = {
      ...key,
      location: "a",
      digest: "sha256:xsha256:y",
    } as const;
    expect(await store.provedAt(shifted)).toBeNull();
  });

  it("names the file with an HMAC over the scrypt-hashed identity, and stores only the time", async () => {
    await open().record(withCredential, nowMs);

    const salt = readFileSync(at("salt"));
    const identityHash = scryptSync(identity, salt, 32, {
      N: 4096,
      r: 8,
      p: 1,
    });
    const hmac = createHmac("sha256", salt);
    for (const part of [
      Buffer.from(key.location),
      Buffer.from(key.digest),
      identityHash,
    ])
      hmac.update(Buffer.from([0, 0, 0, 0, 0, 0, 0, part.length])).update(part);
    expect(onlyRecord()).toBe(at(hmac.digest("hex")));
    expect(readFileSync(onlyRecord(), "utf8")).toBe(
      JSON.stringify({ provedAt: new Date(nowMs).toISOString() }),
    );
  });

  it("updates a record, also after the clock was set back", async () => {
    const store = open();
    await store.record(key, nowMs);

    await store.record(key, nowMs - 1);
    expect(await open().provedAt(key)).toBe(nowMs - 1);

    await store.record(key, nowMs + 1);
    expect(await store.provedAt(key)).toBe(nowMs + 1);
    expect(await open().provedAt(key)).toBe(nowMs + 1);
  });

  it("caches hits in memory, but not misses", async () => {
    const [one, two] = [open(), open()];
    expect(await two.provedAt(key)).toBeNull();

    await one.record(key, nowMs);
    expect(await two.provedAt(key)).toBe(nowMs);

    rmSync(onlyRecord());
    expect(await one.provedAt(key)).toBe(nowMs);
    expect(await two.provedAt(key)).toBe(nowMs);
    expect(await open().provedAt(key)).toBeNull();
  });

  it("deletes a record from memory and disk, and can record it again", async () => {
    const store = open();
    await store.record(key, nowMs);

    await store.forget(key);
    expect(await store.provedAt(key)).toBeNull();
    expect(await open().provedAt(key)).toBeNull();
    await store.forget(key);

    await store.record(key, nowMs);
    expect(await store.provedAt(key)).toBe(nowMs);
    expect(log.lines).toEqual([]);
  });

  it("deletes a record whose write is still in progress", async () => {
    const store = open();
    await Promise.all([store.record(key, nowMs), store.forget(key)]);

    expect(await store.provedAt(key)).toBeNull();
    expect(records()).toEqual([]);
  });

  it("treats a record as deleted until a restart if its file cannot be removed", async () => {
    const store = open();
    await store.record(key, nowMs);
    const file = onlyRecord();
    const content = readFileSync(file);
    rmSync(file);
    mkdirSync(file);

    await store.forget(key);

    rmSync(file, { recursive: true });
    writeFileSync(file, content);
    expect(await store.provedAt(key)).toBeNull();
    expect(await open().provedAt(key)).toBe(nowMs);
    expect(warnings()).toHaveLength(1);
  });

  it.each([
    { name: "invalid JSON", text: "{" },
    { name: "no time", text: "{}" },
    { name: "a numeric time", text: '{"provedAt":1}' },
    {
      name: "a time far in the future",
      text: '{"provedAt":"9999-01-01T00:00:00.000Z"}',
    },
  ])("ignores a record with $name", async ({ text }) => {
    await open().record(key, nowMs);
    writeFileSync(onlyRecord(), text);

    expect(await open().provedAt(key)).toBeNull();
    expect(log.lines.map(({ level }) => level)).toEqual(["debug"]);
  });

  it("continues in memory and warns once when the disk is not writable", async () => {
    const store = open();
    breakDirectory();

    await store.record(key, nowMs);
    await store.record({ ...key, location: "another" }, nowMs);

    expect(await store.provedAt(key)).toBe(nowMs);
    expect(warnings()).toMatchObject([{ fields: { reason: "ENOTDIR" } }]);
    repairDirectory();
    expect(await open().provedAt(key)).toBeNull();
  });
});

describe("loader/store/access-store salt", () => {
  it("is created once, with mode 0600", () => {
    open();
    const salt = readFileSync(at("salt"));
    open();

    expect(salt).toHaveLength(32);
    expect(salt.equals(Buffer.alloc(32))).toBe(false);
    expect(readFileSync(at("salt"))).toEqual(salt);
    expect(statSync(at("salt")).mode & 0o777).toBe(0o600);
    expect(readdirSync(at(""))).toEqual(["salt"]);
  });

  it.each([
    { name: "empty", damage: () => writeFileSync(at("salt"), "") },
    {
      name: "short",
      damage: () => writeFileSync(at("salt"), Buffer.alloc(31)),
    },
    { name: "long", damage: () => writeFileSync(at("salt"), Buffer.alloc(33)) },
    {
      name: "a symbolic link",
      damage: () => {
        const target = path.join(cacheDir, "target");
        writeFileSync(target, readFileSync(at("salt")));
        rmSync(at("salt"));
        symlinkSync(target, at("salt"));
      },
    },
  ])(
    "is replaced when it is $name, and its records are lost",
    async ({ damage }) => {
      await open().record(key, nowMs);
      damage();

      const store = open();

      expect(await store.provedAt(key)).toBeNull();
      expect(statSync(at("salt"))).toMatchObject({ size: 32 });
      await store.record(key, nowMs);
      expect(await open().provedAt(key)).toBe(nowMs);
      expect(log.lines).toEqual([]);
    },
  );

  it("lets the store work if the salt file cannot be created", async () => {
    mkdirSync(at("salt"), { recursive: true });
    const store = open();

    await store.record(key, nowMs);
    expect(await store.provedAt(key)).toBe(nowMs);
    await store.forget(key);

    expect(await store.provedAt(key)).toBeNull();
  });
});

describe("loader/store/access-store sweep", () => {
  it("removes leftover temporary files, but no record for its age", () => {
    mkdirSync(at(""), { recursive: true });
    const names = ["a", "b"].map((digit) => digit.repeat(64));
    for (const name of [...names, "salt", "notes", ".tmp-old"])
      writeFileSync(at(name), Buffer.alloc(32));
    for (const name of readdirSync(at(""))) setTime(at(name), 0);

    open();

    expect(readdirSync(at("")).sort()).toEqual(
      [...names, "notes", "salt"].sort(),
    );
  });
});
