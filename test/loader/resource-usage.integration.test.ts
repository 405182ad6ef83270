import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { guest } from "../support/guests.js";
import {
  startScriptedRegistry,
  type ScriptedRegistry,
} from "../support/harness/registry/scripted-registry.js";
import { assembleCoreModule } from "../support/wasm-binary.js";
import type { Step } from "../support/harness/steps.js";
import { usePrograms, type Program } from "../support/harness/programs.js";

const MIB = 1024 * 1024;
const REPOSITORY = "example/module";
const FETCH_MIB = 256;
/** Allows for uncollected garbage, but not for buffering the whole module. */
const MAX_FETCH_RSS_BYTES = 160 * MIB;

/**
 * The requests, reads and memory that loading a module takes, measured from outside the process.
 */
describe("loader/resource-usage", () => {
  const programs = usePrograms("test");
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });
  afterEach(async () => {
    await registry.stop();
  });

  async function start(...flags: readonly string[]): Promise<Program> {
    const moduleDir = join(programs.dir(), "modules");
    const keyFile = join(programs.dir(), "key");
    await mkdir(moduleDir, { recursive: true });
    await writeFile(join(moduleDir, "hello.wasm"), await guest("v1/hello"));
    // All servers in a test share one artifact key.
    await writeFile(keyFile, "hunter2".padEnd(32), { flag: "wx" }).catch(
      () => null,
    );
    return await programs.start([
      "--module-dir",
      moduleDir,
      "--artifact-key-file",
      keyFile,
      ...flags,
    ]);
  }

  function pinned(manifestDigest: string): Step {
    const ref = `${registry.authority}/${REPOSITORY}@${manifestDigest}`;
    return { module: { type: "OCI", oci: { ref } } };
  }

  const requestLines = () =>
    registry.requests.map(({ method, path }) => `${method} ${path}`);

  it("pulls and compiles once for 100 concurrent calls, and not again after a restart", async () => {
    const wasm = await guest("v1/hello");
    const { manifestDigest, layerDigest } = registry.addModule(REPOSITORY, {
      wasm,
    });
    const step = pinned(manifestDigest);
    const first = await start();

    const responses = await Promise.all(
      Array.from({ length: 100 }, () => first.call(step)),
    );

    expect(new Set(responses.flatMap(({ messages }) => messages))).toEqual(
      new Set(["hello world"]),
    );
    const at = `/v2/${REPOSITORY}`;
    const once = [
      `GET ${at}/manifests/${manifestDigest}`,
      `GET ${at}/blobs/${layerDigest}`,
    ];
    expect(requestLines()).toEqual(once);
    await first.stop();
    expect(first.lines("compiled")).toHaveLength(1);
    expect(first.lines("module loaded")).toHaveLength(1);

    const second = await start();
    const { messages } = await second.call(step);

    expect(messages).toEqual(["hello world"]);
    // The registry is still running, but received no new requests.
    expect(requestLines()).toEqual(once);
    await second.stop();
    expect(second.lines("compiled")).toEqual([]);
  });

  it("loads a compiled module after a restart without reading its WebAssembly file", async () => {
    // The module is large, so that reading, hashing or compiling it again would be measurable.
    const wasm = assembleCoreModule({ customBytes: 64 * MIB });
    const { manifestDigest, moduleDigest } = registry.addModule(REPOSITORY, {
      wasm,
    });
    const step = pinned(manifestDigest);
    const online = await start();
    await online.call(step);
    await online.stop();
    await registry.stop();

    const program = await start();
    // Warm up first, so that the measurement excludes files that any first call reads.
    await program.call({ module: { type: "Path", path: "hello.wasm" } });
    const before = bytesReadBy(program.pid);
    const { messages } = await program.call(step);
    const readBytes = bytesReadBy(program.pid) - before;
    await program.stop();

    expect(messages).toEqual([]);
    expect(readBytes).toBeLessThan(8 * MIB);
    const ofModule = (message: string) =>
      program.lines(message).filter(({ digest }) => digest === moduleDigest);
    expect(ofModule("module loaded")).toHaveLength(1);
    expect(ofModule("compiled")).toEqual([]);
  });

  it("streams a 256 MiB module to disk without buffering it in memory", async () => {
    const chunk = Buffer.alloc(MIB, 0xfe);
    const sizeBytes = FETCH_MIB * MIB;
    const digest = digestOfRepeated(chunk, FETCH_MIB);
    const manifestDigest = registry.addManifest(REPOSITORY, {
      schemaVersion: 2,
      mediaType: "application/vnd.oci.image.manifest.v1+json",
      config: {
        mediaType: "application/vnd.oci.empty.v1+json",
        digest: registry.addBlob(Buffer.from("{}")),
        size: 2,
      },
      layers: [{ mediaType: "application/wasm", digest, size: sizeBytes }],
    });
    registry.intercept(({ path }) =>
      path.endsWith(`/blobs/${digest}`)
        ? {
            status: 200,
            headers: { "content-length": sizeBytes },
            body: repeated(chunk, FETCH_MIB),
          }
        : "pass",
    );
    const small = registry.addModule(REPOSITORY, {
      wasm: await guest("v1/hello"),
    });
    const program = await start("--max-module-size", "300");
    // Warm up, so that the download code is already in memory.
    await program.call(pinned(small.manifestDigest));
    const idleBytes = rssOf(program.pid);

    const sampling = sampleMax(() => rssOf(program.pid));
    const { messages } = await program.call(pinned(manifestDigest));
    const peakBytes = sampling.stop();

    expect(messages.join()).toContain(
      `expected a WebAssembly module or component, got ${sizeBytes} bytes`,
    );
    expect(peakBytes - idleBytes).toBeLessThan(MAX_FETCH_RSS_BYTES);
  });
});

/** Bytes that a process and its finished children have read from files and sockets. */
function bytesReadBy(pid: number): number {
  const text = readFileSync(`/proc/${pid}/io`, "utf8");
  return Number(/^rchar: (?<bytes>\d+)$/mu.exec(text)?.groups?.["bytes"]);
}

function digestOfRepeated(chunk: Uint8Array, count: number): string {
  const hash = createHash("sha256");
  for (let i = 0; i < count; i++) hash.update(chunk);
  return `sha256:${hash.digest("hex")}`;
}

async function* repeated(
  chunk: Uint8Array,
  count: number,
): AsyncGenerator<Uint8Array> {
  for (let i = 0; i < count; i++) yield await Promise.resolve(chunk);
}

/** Samples a value every 5 ms and keeps the maximum. */
function sampleMax(sample: () => number): { stop(): number } {
  let max = sample();
  const timer = setInterval(() => {
    max = Math.max(max, sample());
  }, 5);
  return {
    stop() {
      clearInterval(timer);
      return max;
    },
  };
}

/** The resident memory of a process. */
function rssOf(pid: number): number {
  const text = readFileSync(`/proc/${pid}/status`, "utf8");
  const kib = /^VmRSS:\s+(?<kib>\d+) kB$/mu.exec(text)?.groups?.["kib"];
  return Number(kib) * 1024;
}
