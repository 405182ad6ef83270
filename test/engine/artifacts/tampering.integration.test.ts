import { execFileSync } from "node:child_process";
import { chmodSync, lstatSync, readdirSync, readFileSync } from "node:fs";
import {
  copyFile,
  rename,
  rm,
  symlink,
  truncate,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  artifactPaths,
  messages,
  refusal,
  startEngine,
  type TestEngineOptions,
} from "../../support/engine.js";
import { tempDir } from "../../support/harness/workspace.js";

const key = Buffer.from("hunter2 one".padEnd(32));
const otherKey = Buffer.from("hunter2 other".padEnd(32));

/**
 * Artifacts are native code, so the engine must never run one that its own compiler did not
 * produce.
 */
describe("engine/artifacts/tampering", () => {
  let cacheDir: string;
  beforeEach(() => {
    const dir = tempDir();
    cacheDir = join(dir, "cache");
  });
  afterEach(() => rm(join(cacheDir, ".."), { recursive: true, force: true }));

  /** Starts an engine, calls the guest once and closes the engine. */
  async function callOnce(
    guest: string,
    options: TestEngineOptions = {},
  ): Promise<{ messages: string[]; compiles: number }> {
    const engine = await startEngine({
      cacheDir,
      artifactKey: key,
      ...options,
    });
    try {
      const response = await engine.call(guest);
      return { messages: messages(response), compiles: engine.compiles() };
    } finally {
      await engine.close();
    }
  }

  async function onlyArtifact(): Promise<string> {
    const paths = await artifactPaths(cacheDir);
    expect(paths).toHaveLength(1);
    return paths[0] ?? "";
  }

  const fresh = { messages: ["hello world"], compiles: 1 };
  const reused = { messages: ["hello world"], compiles: 0 };

  it.each([
    ["v1/hello", "core module"],
    ["v2/hello", "component"],
  ])(
    "reuses the artifact of a $1 from an earlier process with the same key",
    async (guest) => {
      expect(await callOnce(guest)).toEqual(fresh);
      expect(await callOnce(guest)).toEqual(reused);
    },
  );

  it("recompiles an artifact that was sealed with another key", async () => {
    await callOnce("v1/hello", { artifactKey: otherKey });

    expect(await callOnce("v1/hello")).toEqual(fresh);
    expect(await callOnce("v1/hello")).toEqual(reused);
  });

  it("recompiles after a restart when no artifact key is configured", async () => {
    await callOnce("v1/hello", { artifactKey: null });

    expect(await callOnce("v1/hello", { artifactKey: null })).toEqual(fresh);
  });

  it.each([
    { name: "the first byte", at: () => 0 },
    { name: "a middle byte", at: (size: number) => Math.floor(size / 2) },
    { name: "the last byte", at: (size: number) => size - 1 },
  ])("recompiles when $name of the artifact was flipped", async ({ at }) => {
    await callOnce("v1/hello");
    const path = await onlyArtifact();
    const bytes = readFileSync(path);
    const index = at(bytes.length);
    bytes[index] = (bytes[index] ?? 0) ^ 0xff;
    await writeFile(path, bytes);

    expect(await callOnce("v1/hello")).toEqual(fresh);
    expect(await callOnce("v1/hello")).toEqual(reused);
  });

  it.each([
    { name: "truncated", damage: (path: string) => truncate(path, 1000) },
    { name: "emptied", damage: (path: string) => truncate(path, 0) },
    { name: "removed", damage: (path: string) => rm(path) },
    {
      name: "lengthened",
      damage: (path: string) => writeFile(path, "more", { flag: "a" }),
    },
    {
      name: "replaced by a symlink to the original",
      async damage(path: string) {
        await rename(path, `${path}.moved`);
        await symlink(`${path}.moved`, path);
      },
    },
    {
      name: "replaced by a FIFO",
      async damage(path: string) {
        await rm(path);
        execFileSync("mkfifo", [path]);
      },
    },
  ])("recompiles when the artifact was $name", async ({ damage }) => {
    await callOnce("v1/hello");
    await damage(await onlyArtifact());

    expect(await callOnce("v1/hello")).toEqual(fresh);
    expect(await callOnce("v1/hello")).toEqual(reused);
  });

  it("reuses a world-writable artifact with a valid HMAC and resets its mode to 0600", async () => {
    await callOnce("v1/hello");
    const path = await onlyArtifact();
    chmodSync(path, 0o666);

    expect(await callOnce("v1/hello")).toEqual(reused);
    expect(modeOf(path)).toBe(0o600);
  });

  it("recompiles when another module's artifact was copied over the module's own", async () => {
    await callOnce("v1/hello");
    const hello = await onlyArtifact();
    await callOnce("v1/start");
    const start = (await artifactPaths(cacheDir)).find(
      (path) => path !== hello,
    );
    await copyFile(start ?? "", hello);

    expect(await callOnce("v1/hello")).toEqual(fresh);
  });

  it("creates only compiled/, with private permissions", async () => {
    await callOnce("v1/hello");

    expect(readdirSync(cacheDir)).toEqual(["compiled"]);
    const artifact = await onlyArtifact();
    expect(modeOf(artifact) & 0o077).toBe(0);
    expect(modeOf(join(artifact, ".."))).toBe(0o700);
    expect(modeOf(join(cacheDir, "compiled"))).toBe(0o700);
  });

  describe("with --trust-cache-dir", () => {
    const trusting = { artifactKey: null, trustCacheDir: true };

    it("reuses an artifact from an earlier process without a key", async () => {
      await callOnce("v1/hello", trusting);

      expect(await callOnce("v1/hello", trusting)).toEqual(reused);
    });

    it("refuses to start when the artifact directory is world-writable", async () => {
      await callOnce("v1/hello", trusting);
      chmodSync(join(await onlyArtifact(), ".."), 0o777);

      const error = await refusal(startEngine({ cacheDir, ...trusting }));

      expect(error.code).toBe("load-failed");
      expect(error.message).toContain("--cache-dir");
      expect(error.message).toMatch(/expected .*0700, got .*777/);
    });

    it("recompiles a world-writable artifact", async () => {
      await callOnce("v1/hello", trusting);
      chmodSync(await onlyArtifact(), 0o666);

      expect(await callOnce("v1/hello", trusting)).toEqual(fresh);
    });
  });

  it("with an artifact key, resets a world-writable directory to mode 0700 and reuses its artifacts", async () => {
    await callOnce("v1/hello");
    const directory = join(await onlyArtifact(), "..");
    chmodSync(directory, 0o777);

    expect(await callOnce("v1/hello")).toEqual(reused);
    expect(modeOf(directory)).toBe(0o700);
  });

  it("keeps compiling modules and logs a warning when the cache directory becomes unwritable", async () => {
    const engine = await startEngine({ cacheDir, artifactKey: key });
    await engine.call("v1/hello");
    const directory = join(await onlyArtifact(), "..");
    await rm(directory, { recursive: true });
    await writeFile(directory, "in the way");

    const response = await engine.call("v1/start");

    expect(messages(response)).toEqual(["1"]);
    expect(engine.lines.some(({ level }) => level === "warn")).toBe(true);
    await engine.close();
  });

  it("refuses to start when the cache directory's parent is a file", async () => {
    await writeFile(cacheDir, "in the way");

    const error = await refusal(
      startEngine({ cacheDir: join(cacheDir, "cache") }),
    );

    expect(error.code).toBe("load-failed");
    expect(error.message).toContain("--cache-dir");
  });

  it("refuses to start when compiled/ is a symlink", async () => {
    await callOnce("v1/hello");
    const compiled = join(cacheDir, "compiled");
    await rename(compiled, `${compiled}.moved`);
    await symlink(`${compiled}.moved`, compiled);

    const error = await refusal(startEngine({ cacheDir }));

    expect(error.code).toBe("load-failed");
    expect(error.message).toContain("--cache-dir");
  });

  it("leaves no partial file when a compile fails", async () => {
    const engine = await startEngine({ cacheDir, artifactKey: key });
    await refusal(engine.load("shape/invalid-body"));
    await engine.close();

    expect(await artifactPaths(cacheDir)).toEqual([]);
  });
});

function modeOf(path: string): number {
  return lstatSync(path).mode & 0o777;
}
