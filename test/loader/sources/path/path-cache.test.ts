import {
  type BigIntStats,
  linkSync,
  lstatSync,
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, describe, expect, it } from "vitest";
import {
  createPathCache,
  type PathCache,
} from "../../../../src/loader/sources/path/path-cache.js";
import type { ModuleFile } from "../../../../src/common/ports.js";
import { tempDir } from "../../../support/harness/workspace.js";

let dir: string;
let nowMs: number;
let cache: PathCache;

describe("loader/sources/path/path-cache", () => {
  beforeEach(() => {
    dir = tempDir();
    nowMs = 1_000_000;
    cache = createPathCache({ nowMs: () => 0, monotonicMs: () => nowMs });
    writeFileSync(at("a.wasm"), "a");
    mkdirSync(at("v1"));
    mkdirSync(at("v2"));
    writeFileSync(at("v1/a.wasm"), "one");
    writeFileSync(at("v2/a.wasm"), "two");
    symlinkSync("v1", at("data"));
  });

  it("returns no entry for an unknown path", () => {
    addEntry("a.wasm");

    expect(cache.get("b.wasm")).toBeUndefined();
  });

  it("returns the entry while the file is unchanged, also through symbolic links", () => {
    const plain = addEntry("a.wasm");
    const linked = addEntry("data/a.wasm", "v1/a.wasm");

    expect(cache.get("a.wasm")).toBe(plain);
    expect(cache.get("data/a.wasm")).toBe(linked);
  });

  it("returns the most recently set entry", () => {
    addEntry("a.wasm");
    const last = addEntry("a.wasm");

    expect(cache.get("a.wasm")).toBe(last);
  });

  it.each([
    {
      name: "a symbolic link in the path is retargeted",
      change: () => {
        symlinkSync("v2", at("next"));
        renameSync(at("next"), at("data"));
      },
    },
    {
      name: "the file is replaced",
      change: () => renameSync(at("v2/a.wasm"), at("v1/a.wasm")),
    },
    {
      name: "the file is rewritten and its modification time restored",
      change: () => {
        const { atime, mtime } = lstatSync(at("v1/a.wasm"));
        writeFileSync(at("v1/a.wasm"), "ONE");
        utimesSync(at("v1/a.wasm"), atime, mtime);
      },
    },
    {
      name: "the file gets a new hard link",
      change: () => linkSync(at("v1/a.wasm"), at("outside.wasm")),
    },
    { name: "the file is removed", change: () => rmSync(at("v1/a.wasm")) },
    {
      name: "a directory in the path becomes a file",
      change: () => {
        rmSync(at("data"));
        writeFileSync(at("data"), "");
      },
    },
    {
      name: "a symbolic link in the path forms a loop",
      change: () => {
        rmSync(at("data"));
        symlinkSync("data", at("data"));
      },
    },
    {
      name: "a second has passed",
      change: () => {
        nowMs += 1_000;
      },
    },
  ])("returns no entry when $name", async ({ change }) => {
    addEntry("data/a.wasm", "v1/a.wasm");
    // Longer than one tick of the file system's clock.
    await sleep(20);

    change();

    expect(cache.get("data/a.wasm")).toBeUndefined();
  });

  it("expires an entry after one second, even if it was read", () => {
    const module = addEntry("a.wasm");
    nowMs += 999;
    expect(cache.get("a.wasm")).toBe(module);

    nowMs += 1;

    expect(cache.get("a.wasm")).toBeUndefined();
  });

  it("returns no entry for a path that is not a regular file", () => {
    const stats = lstatSync(at("v1"), { bigint: true });
    addEntry("v1", "v1", stats);

    expect(cache.get("v1")).toBeUndefined();
  });

  it("evicts the least recently used path beyond 1024 entries", () => {
    addEntry("a.wasm");
    for (let i = 0; i < 1023; i++) addEntry(`x${i}`, "a.wasm");
    expect(cache.get("a.wasm")).toBeDefined();

    addEntry("y", "a.wasm");
    expect(cache.get("a.wasm")).toBeDefined();
    for (let i = 0; i < 1024; i++) addEntry(`z${i}`, "a.wasm");

    expect(cache.get("a.wasm")).toBeUndefined();
  });
});

function addEntry(
  modulePath: string,
  file = modulePath,
  stats: BigIntStats = lstatSync(at(file), { bigint: true }),
): ModuleFile {
  const module: ModuleFile = {
    digest: `sha256:${"0".repeat(64)}`,
    filePath: at(file),
    sizeBytes: Number(stats.size),
    description: `Path ${modulePath}`,
  };
  const unresolved = modulePath.startsWith("data/") ? modulePath : file;
  cache.set(modulePath, at(unresolved), stats, module);
  return module;
}

function at(name: string): string {
  return path.join(dir, name);
}
