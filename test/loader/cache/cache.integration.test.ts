import { readdir, stat, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { customSection } from "../../../bench/guests.js";
import { guest } from "../../support/guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import type { PublishedModule } from "../../support/harness/registry/registry-content.js";
import {
  startScriptedRegistry,
  type ScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import { assembleCoreModule } from "../../support/wasm-binary.js";
import type { Step } from "../../support/harness/steps.js";
import { createGate } from "../gate.js";
import { usePrograms, type Program } from "../../support/harness/programs.js";
import { tempDir } from "../../support/harness/workspace.js";

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const REPOSITORY = "example/module";
const UNUSED = `sha256:${"0".repeat(64)}`;
const TEMPORARY = /^\.tmp-/u;

/** The disk cache across crashes, restarts and concurrent servers. */
describe("loader/cache", () => {
  const programs = usePrograms("test");
  let registry: ScriptedRegistry;
  let moduleDir: string;

  // Write the large module up front, so that it is old enough for its digest to be stored when the
  // tests run.
  beforeAll(async () => {
    moduleDir = tempDir();
    await writeFile(join(moduleDir, "large.wasm"), padded(2));
  });

  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });
  afterEach(async () => {
    await registry.stop();
  });

  const cacheDir = () => join(programs.dir(), "cache");
  const blobsDir = () => join(cacheDir(), "blobs");

  async function blobFiles() {
    const names = await readdir(blobsDir());
    return await Promise.all(
      names.map(async (name) => {
        const { size: sizeBytes } = await stat(join(blobsDir(), name));
        return { isTemporary: TEMPORARY.test(name), sizeBytes };
      }),
    );
  }

  const refOf = ({ manifestDigest }: PublishedModule) =>
    `${registry.authority}/${REPOSITORY}@${manifestDigest}`;

  function step(module: PublishedModule): Step {
    return { module: { type: "OCI", oci: { ref: refOf(module) } } };
  }

  async function start(...flags: readonly string[]): Promise<Program> {
    const keyFile = join(programs.dir(), "key");
    // All servers in a test share one artifact key.
    await writeFile(keyFile, "hunter2".padEnd(32), { flag: "wx" }).catch(
      () => null,
    );
    return await programs.start(["--artifact-key-file", keyFile, ...flags]);
  }

  /** Backdates every file in a directory by two hours. */
  async function age(directory: string): Promise<void> {
    const atS = (Date.now() - 2 * HOUR_MS) / 1000;
    for (const name of await readdir(directory))
      await utimes(join(directory, name), atS, atS);
  }

  async function ageAll(): Promise<void> {
    await age(blobsDir());
    await age(join(cacheDir(), "manifests"));
    const compiled = join(cacheDir(), "compiled");
    for (const name of await readdir(compiled)) await age(join(compiled, name));
  }

  it("ignores a partial download left by SIGKILL, and removes it once it is old", async () => {
    // The first 4 KiB are inspected before any are written.
    const padding = Array(100).fill(customSection("x".repeat(80)));
    const wasm = Buffer.concat([await guest("v1/hello"), ...padding]);
    const module = registry.addModule(REPOSITORY, { wasm });
    let isDripping = true;
    registry.intercept(({ method, path }) =>
      isDripping && method === "GET" && path.includes("/blobs/")
        ? {
            status: 200,
            headers: { "content-length": wasm.length },
            body: wasm.subarray(0, wasm.length - 1),
            ending: "hang",
          }
        : "pass",
    );
    const killed = await start();
    const interrupted = killed.call(step(module)).catch(() => null);
    await expect
      .poll(() => blobFiles())
      .toEqual([{ isTemporary: true, sizeBytes: wasm.length - 1 }]);
    await killed.kill();
    expect(await interrupted).toBeNull();
    isDripping = false;

    const second = await start();
    const { messages } = await second.call(step(module));
    await second.stop();

    expect(messages).toEqual(["hello world"]);
    expect(second.lines("blob fetched")).toHaveLength(1);
    const names = await readdir(blobsDir());
    expect(names.filter((name) => !TEMPORARY.test(name))).toEqual([
      fileNameOf(module.layerDigest),
    ]);
    // A recent temporary file is kept, because another process may still be writing to it.
    expect(names.filter((name) => TEMPORARY.test(name))).toHaveLength(1);

    await age(blobsDir());
    await registry.stop();
    const third = await start();

    expect((await third.call(step(module))).messages).toEqual(["hello world"]);
    expect(await readdir(blobsDir())).toEqual([fileNameOf(module.layerDigest)]);
  });

  it("lets two servers download the same module into one cache concurrently", async () => {
    const wasm = await guest("v1/hello");
    const module = registry.addModule(REPOSITORY, { wasm });
    const { gate, release } = createGate();
    registry.intercept(async ({ method, path }) => {
      if (method === "GET" && path.includes("/blobs/")) await gate;
      return "pass" as const;
    });
    const both = [await start(), await start()];

    const pending = both.map((program) => program.call(step(module)));
    const blobGets = () =>
      registry.requests.filter(
        ({ method, path }) => method === "GET" && path.includes("/blobs/"),
      ).length;
    await expect.poll(blobGets).toBe(2);
    release();
    const responses = await Promise.all(pending);

    expect(responses.map(({ messages }) => messages)).toEqual([
      ["hello world"],
      ["hello world"],
    ]);
    expect(await readdir(blobsDir())).toEqual([fileNameOf(module.layerDigest)]);
    await registry.stop();
    for (const program of both) await program.stop();
    const third = await start();
    expect((await third.call(step(module))).messages).toEqual(["hello world"]);
  });

  it("evicts only old modules when --max-cache-size is exceeded", async () => {
    const old = registry.addModule(REPOSITORY, { wasm: padded(1) });
    const recent = registry.addModule(REPOSITORY, { wasm: padded(2) });
    const first = await start();
    await first.call(step(old));
    // A server touches its in-use files until it stops, so stop it before backdating them.
    await first.stop();
    await ageAll();
    const another = await start();
    await another.call(step(recent));
    await another.stop();

    const second = await start("--max-cache-size", "1");
    await second.logged("cache swept");
    await registry.stop();

    expect(await readdir(blobsDir())).toEqual([fileNameOf(recent.layerDigest)]);
    expect((await second.call(step(recent))).messages).toEqual([]);
    expect((await second.call(step(old))).messages.join()).toContain(
      `${registry.authority}: connection refused`,
    );
  });

  it("keeps a module that was used just before a restart", async () => {
    const module = registry.addModule(REPOSITORY, { wasm: padded(2) });
    const first = await start();
    await first.call(step(module));
    // Add an unused file for the sweep to remove, so that the sweep always logs its completion.
    await writeFile(join(blobsDir(), fileNameOf(UNUSED)), "unused");
    await ageAll();
    // Eviction depends on the last use, not on the download time.
    expect((await first.call(step(module))).messages).toEqual([]);
    await first.stop();
    await registry.stop();

    const second = await start("--max-cache-size", "1");
    await second.logged("cache swept");

    expect(await readdir(blobsDir())).toEqual([fileNameOf(module.layerDigest)]);
    expect((await second.call(step(module))).messages).toEqual([]);
  });

  it("keeps the modules in --warm-modules during the startup sweep", async () => {
    const module = registry.addModule(REPOSITORY, { wasm: padded(2) });
    const first = await start();
    await first.call(step(module));
    await writeFile(join(blobsDir(), fileNameOf(UNUSED)), "unused");
    await first.stop();
    await ageAll();
    await registry.stop();

    const second = await start(
      "--max-cache-size",
      "1",
      "--warm-modules",
      refOf(module),
    );
    await second.logged("ready");
    await second.logged("cache swept");

    expect(await readdir(blobsDir())).toEqual([fileNameOf(module.layerDigest)]);
    expect((await second.call(step(module))).messages).toEqual([]);
  });

  it.each([
    {
      name: "once across restarts with an artifact key",
      begin: start,
      hashes: [1, 0],
    },
    {
      name: "once across restarts with --trust-cache-dir",
      begin: (...flags: readonly string[]) =>
        programs.start(["--trust-cache-dir", ...flags]),
      hashes: [1, 0],
    },
    {
      name: "on every start without a key or --trust-cache-dir",
      begin: (...flags: readonly string[]) => programs.start(flags),
      hashes: [1, 1],
    },
  ])("hashes a large file $name", async (row) => {
    // The digest of a file changed within the last second is not stored.
    const { ctimeMs } = await stat(join(moduleDir, "large.wasm"));
    await expect.poll(() => Date.now() - ctimeMs).toBeGreaterThan(1_000);

    async function hashCountAfterStart(): Promise<number | undefined> {
      const program = await row.begin("--module-dir", moduleDir);
      const module = { type: "Path", path: "large.wasm" };
      expect((await program.call({ module })).messages).toEqual([]);
      const { metricsAddress } = await program.logged("listening");
      const url = `http://${String(metricsAddress)}/metrics`;
      const page = await (await fetch(url)).text();
      await program.stop();
      return sampleOf(
        readMetricsPage(page),
        "function_wasm_module_fetch_duration_seconds_count",
        { source: "path" },
      );
    }

    expect([await hashCountAfterStart(), await hashCountAfterStart()]).toEqual(
      row.hashes,
    );
  });

  it.each([
    { name: "below a regular file", path: "file/cache" },
    { name: "in /proc", path: "/proc/function-wasm-cache" },
  ])("does not start when --cache-dir is $name", async ({ path }) => {
    await writeFile(join(programs.dir(), "file"), "");
    const cachePath = path.startsWith("/") ? path : join(programs.dir(), path);

    const { code, stderr } = await programs.startExpectingExit([
      "--cache-dir",
      cachePath,
    ]);

    expect(code).toBe(1);
    expect(stderr).toMatch(/^function-wasm: [^\n]*[^.\n]\n$/u);
    expect(stderr).toContain("--cache-dir");
    expect(stderr).toContain(cachePath);
  });
});

/** A module of the given size in MiB. Different sizes have different digests. */
function padded(mebibytes: number): Uint8Array {
  return assembleCoreModule({ customBytes: mebibytes * MIB });
}

function fileNameOf(digest: string): string {
  return digest.replace(":", "-");
}
