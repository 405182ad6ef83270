import { execFileSync } from "node:child_process";
import fs, {
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import path from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import {
  createDockerConfigFile,
  credentialFileLocations,
  dockerConfigFileOf,
} from "../../../../src/loader/oci/credentials/docker-config-file.js";
import { createIsPlainHttp } from "../../../../src/loader/reference/registry-scheme.js";
import { tempDir } from "../../../support/harness/workspace.js";

let dir: string;
let file: string;
let nowMs: number;
let warnings: string[];
const warn = (reason: string | null) => {
  if (reason !== null) warnings.push(reason);
};
const clock = { nowMs: () => nowMs, monotonicMs: () => nowMs };
const isPlainHttp = createIsPlainHttp({
  insecureHosts: [],
  registryCas: new Map(),
});

const NOT_REGULAR = "it is not a regular file";

describe("loader/oci/credentials/docker-config-file", () => {
  beforeEach(() => {
    dir = tempDir();
    file = path.join(dir, "config.json");
    nowMs = 5_000;
    warnings = [];
  });

  it.each([
    {
      name: "DOCKER_CONFIG in preference to HOME",
      env: { DOCKER_CONFIG: "/etc/docker-config", HOME: "/homes/u" },
      want: "/etc/docker-config/config.json",
    },
    {
      name: "HOME",
      env: { HOME: "/homes/u" },
      want: "/homes/u/.docker/config.json",
    },
    {
      name: "HOME when DOCKER_CONFIG is empty",
      env: { DOCKER_CONFIG: "", HOME: "/homes/u" },
      want: "/homes/u/.docker/config.json",
    },
    { name: "no path when HOME is empty", env: { HOME: "" }, want: null },
    { name: "no path when neither variable is set", env: {}, want: null },
  ])("dockerConfigFileOf uses $name", ({ env, want }) => {
    expect(dockerConfigFileOf(env)).toBe(want);
  });

  it.each([
    {
      name: "root without XDG_RUNTIME_DIR",
      uid: 0,
      env: {},
      at: "/run/containers/0",
    },
    {
      name: "root with XDG_RUNTIME_DIR",
      uid: 0,
      env: { XDG_RUNTIME_DIR: "/run/user/0" },
      at: "/run/user/0/containers",
    },
    {
      name: "another user without XDG_RUNTIME_DIR",
      uid: 1000,
      env: {},
      at: null,
    },
  ])("lists podman's auth files for $name", ({ uid, env, at }) => {
    const getuid = vi.spyOn(process, "getuid").mockReturnValue(uid);
    onTestFinished(() => getuid.mockRestore());

    const locations = credentialFileLocations({
      dockerConfigFile: null,
      env: { HOME: "/homes/u", ...env },
    });

    expect(locations.map(({ filePath }) => filePath)).toEqual([
      ...(at === null ? [] : [`${at}/auth.json`]),
      "/homes/u/.config/containers/auth.json",
    ]);
  });

  it("returns null when no path is configured", () => {
    const config = createDockerConfigFile(null, isPlainHttp, clock, warn);

    expect(config.current()).toEqual({ kind: "ok", value: null });
  });

  it.each([
    { name: "file", at: () => file },
    { name: "directory", at: () => path.join(dir, "x", "config.json") },
    {
      name: "directory, because the parent path is a regular file",
      at: () => {
        writeFileSync(file, "");
        return path.join(file, "config.json");
      },
    },
  ])("returns null when there is no such $name", ({ at }) => {
    const config = createDockerConfigFile(at(), isPlainHttp, clock, warn);

    expect(config.current()).toEqual({ kind: "ok", value: null });
  });

  it("checks the file once a second and reloads it after a change", () => {
    write("a");
    const config = createDockerConfigFile(file, isPlainHttp, clock, warn);
    const store = () => storeOf(config.current());

    expect(store()).toBe("a");
    write("b");
    nowMs += 999;
    expect(store()).toBe("a");
    nowMs += 1;
    expect(store()).toBe("b");
    unlinkSync(file);
    nowMs += 1_000;
    expect(config.current()).toEqual({ kind: "ok", value: null });
    write("c");
    nowMs += 1_000;
    expect(store()).toBe("c");
  });

  it.each([
    { name: "an error", before: null },
    { name: "the previous version", before: "a" },
  ])(
    "retries after a read error, and returns $name meanwhile",
    ({ before }) => {
      if (before !== null) write(before);
      const config = createDockerConfigFile(file, isPlainHttp, clock, warn);
      if (before !== null) expect(storeOf(config.current())).toBe(before);
      write("b");
      const openSpy = vi.spyOn(fs, "openSync").mockImplementation(() => {
        throw Object.assign(new Error("no"), { code: "EMFILE" });
      });
      syncBuiltinESMExports();
      onTestFinished(restoreFs);
      nowMs += 1_000;

      const meanwhile = [config.current(), config.current()];
      restoreFs();
      nowMs += 1_000;

      const reason = "it cannot be read (EMFILE)";
      if (before === null) {
        const refusal = { kind: "error", message: reason };
        expect(meanwhile).toEqual([refusal, refusal]);
      } else expect(meanwhile.map(storeOf)).toEqual([before, before]);
      expect(warnings).toEqual(before === null ? [] : [reason]);
      expect(storeOf(config.current())).toBe("b");

      function restoreFs() {
        openSpy.mockRestore();
        syncBuiltinESMExports();
      }
    },
  );

  it("does not reload an unchanged file", () => {
    write("a");
    const config = createDockerConfigFile(file, isPlainHttp, clock, warn);
    const before = config.current();
    nowMs += 1_000;

    expect(config.current()).toBe(before);
  });

  it("follows the symlinks of a mounted Secret to its new version", () => {
    mkdirSync(path.join(dir, "v1"));
    mkdirSync(path.join(dir, "v2"));
    writeFileSync(path.join(dir, "v1", "config.json"), '{"credsStore":"a"}');
    writeFileSync(path.join(dir, "v2", "config.json"), '{"credsStore":"b"}');
    symlinkSync("v1", path.join(dir, "..data"));
    symlinkSync("..data/config.json", file);
    const config = createDockerConfigFile(file, isPlainHttp, clock, warn);
    expect(storeOf(config.current())).toBe("a");

    symlinkSync("v2", path.join(dir, "..data_tmp"));
    renameSync(path.join(dir, "..data_tmp"), path.join(dir, "..data"));
    nowMs += 1_000;

    expect(storeOf(config.current())).toBe("b");
  });

  it.each([
    {
      name: "invalid JSON",
      make: () => writeFileSync(file, "hunter2"),
      want: "it is not JSON",
    },
    {
      name: "a file of more than 1 MiB",
      make: () => writeFileSync(file, "{}".padEnd(1024 * 1024 + 5)),
      want: "it has 1048577 bytes, expected at most 1048576",
    },
    {
      name: "a directory",
      make: () => mkdirSync(file),
      want: NOT_REGULAR,
    },
    {
      name: "a FIFO (without blocking)",
      make: () => void execFileSync("mkfifo", [file]),
      want: NOT_REGULAR,
    },
    {
      name: "a symlink loop",
      make: () => symlinkSync("config.json", file),
      want: "it cannot be read (ELOOP)",
    },
  ])(
    "refuses $name, and recovers when the file is replaced",
    ({ make, want }) => {
      make();
      const config = createDockerConfigFile(file, isPlainHttp, clock, warn);
      const refusal = { kind: "error", message: want };

      expect(config.current()).toEqual(refusal);
      nowMs += 1_000;
      expect(config.current()).toEqual(refusal);
      rmSync(file, { recursive: true });
      write("a");
      nowMs += 1_000;
      expect(storeOf(config.current())).toBe("a");
    },
  );
});

function write(credsStore: string): void {
  // Replace the inode, so that the change is detected even with coarse file timestamps.
  const next = path.join(dir, `next-${credsStore}`);
  writeFileSync(next, JSON.stringify({ credsStore }));
  renameSync(next, file);
}

function storeOf(
  config: ReturnType<ReturnType<typeof createDockerConfigFile>["current"]>,
): string | null | undefined {
  if (config.kind === "error") throw new Error(config.message);
  return config.value?.credsStore;
}
