import { describe, expect, it } from "vitest";

import { committedFiles, textOf } from "../support/committed-files.js";

const OLDEST_SAFE_WASMTIME = "48.0.11";

describe("tooling/native", () => {
  it.each(["wasmtime", "wasmtime-wasi", "wasmtime-wasi-http"])(
    "locks %s at 48.0.11 or a later 48.x, which fixes a sandbox escape, a crash and a memory leak between runs",
    (crate) => {
      const versions = lockedVersions(crate);

      expect(versions).toHaveLength(1);
      for (const version of versions) {
        expect(version).toMatch(/^48\./);
        expect(compareVersions(version, OLDEST_SAFE_WASMTIME)).not.toBe(-1);
      }
    },
  );

  it.each([
    { relation: "older than", name: "48.0.8", want: -1 },
    { relation: "equal to", name: "48.0.11", want: 0 },
    { relation: "newer than", name: "48.0.12", want: 1 },
    { relation: "older than", name: "9.99.99", want: -1 },
  ])(
    "version $name is $relation the minimum safe wasmtime version",
    ({ name, want }) => {
      expect(compareVersions(name, OLDEST_SAFE_WASMTIME)).toBe(want);
    },
  );

  it.each([
    {
      name: "gc",
      reason: "no module needs it, and its code is the least mature",
    },
    { name: "threads", reason: "shared memory outlives a run" },
    { name: "cache", reason: "it trusts an unauthenticated directory" },
    {
      name: "profiling",
      reason: "it writes files from the process that runs modules",
    },
    {
      name: "default-send-request",
      reason: "a module could reach the network without a policy check",
    },
  ])("does not enable the cargo feature $name, because $reason", ({ name }) => {
    const manifests = committedFiles().filter((file) =>
      /^native\/.*Cargo\.toml$/.test(file),
    );

    const enabling = manifests.filter((file) =>
      features(textOf(file)).includes(name),
    );

    expect(manifests.length).toBeGreaterThan(1);
    expect(enabling).toEqual([]);
  });

  it("disables the default features of wasmtime's crates", () => {
    const lines = textOf("native/Cargo.toml")
      .split("\n")
      .filter((line) => /^wasmtime[\w-]* = /.test(line));

    expect(lines).toHaveLength(3);
    for (const line of lines) {
      expect(line).toContain("default-features = false");
    }
  });

  it("locks only crates from crates.io", () => {
    const sources = [
      ...textOf("native/Cargo.lock").matchAll(/^source = "(?<source>.*)"$/gm),
    ].map((match) => match.groups?.["source"]);

    expect(new Set(sources)).toEqual(
      new Set(["registry+https://github.com/rust-lang/crates.io-index"]),
    );
  });
});

function lockedVersions(crate: string): string[] {
  const lock = textOf("native/Cargo.lock");
  const entry = new RegExp(
    `^name = "${crate}"\\nversion = "(?<version>[^"]+)"$`,
    "gm",
  );
  return [...lock.matchAll(entry)].map(
    (match) => match.groups?.["version"] ?? "",
  );
}

/** Lists the entries of every `features = […]` in a Cargo manifest. */
function features(manifest: string): string[] {
  const withoutComments = manifest.replace(/#.*$/gm, "");
  return [...withoutComments.matchAll(/features\s*=\s*\[(?<list>[^\]]*)\]/g)]
    .flatMap((match) => match.groups?.["list"]?.split(",") ?? [])
    .map((name) => name.trim().replace(/^"|"$/g, ""));
}

function compareVersions(a: string, b: string): -1 | 0 | 1 {
  const [left, right] = [a, b].map((text) => text.split(".").map(Number));
  for (const index of [0, 1, 2]) {
    const difference = (left?.[index] ?? 0) - (right?.[index] ?? 0);
    if (difference !== 0) {
      return difference < 0 ? -1 : 1;
    }
  }
  return 0;
}
