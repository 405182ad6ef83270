import type * as ChildProcesses from "node:child_process";
import { getEventListeners, once } from "node:events";
import { readFileSync } from "node:fs";
import { afterEach, describe, expect, it, vi } from "vitest";
import { moduleInLayer } from "../../../../src/loader/oci/archives/tar-layer.js";
import { chunkSource, collect, pieces } from "../chunks.js";
import { tar } from "../tar-writer.js";
import { repeatedBlock, storedZstd, zstdFrame } from "../zstd-writer.js";

const MIB = 1024 * 1024;
const MAX_PROCESSES = 4;
const MODULE = Buffer.alloc(4 * MIB, "module");
/** Larger than the pipes' buffers, so the process runs until its output is read. */
const LAYER = storedZstd(tar({ name: "fn.wasm", data: MODULE }));
const STOPPED = {
  code: "load-failed",
  message: "wasmtime-compile stopped while decompressing a zstd layer",
};

const spawned = vi.hoisted(() => ({
  children: [] as ChildProcesses.ChildProcess[],
  /** A command to start instead of the real decompressor. */
  command: null as [string, ...string[]] | null,
}));
vi.mock("node:child_process", async (original) => {
  const real = await original<typeof ChildProcesses>();
  return {
    ...real,
    spawn(path: string, args: string[], options: ChildProcesses.SpawnOptions) {
      const [program, ...rest] = spawned.command ?? [path, ...args];
      const child = real.spawn(program, rest, options);
      spawned.children.push(child);
      return child;
    },
  };
});

afterEach(() => {
  const leftOver = running();
  for (const child of leftOver) child.kill("SIGKILL");
  spawned.children = [];
  spawned.command = null;
  expect(leftOver).toHaveLength(0);
});

describe("the zstd child process", () => {
  it.runIf(process.platform === "linux")(
    "has resource limits and none of the server's environment",
    async () => {
      const module = read();
      await module.next();
      const proc = (file: string): string =>
        readFileSync(`/proc/${String(onlyChild().pid)}/${file}`, "utf8");

      // Under `npm run coverage`, Node.js adds this variable to every child.
      const environ = proc("environ").replace(/NODE_V8_COVERAGE=.*/u, "");
      expect(environ).toBe("MALLOC_ARENA_MAX=2\0");
      expect(proc("oom_score_adj")).toBe("1000\n");
      expect(proc("limits")).toMatch(/Max cpu time +21 /);
      expect(proc("limits")).toMatch(/Max address space +134217728 /);
      expect(proc("limits")).toMatch(/Max core file size +0 +0 /);
      await module.return(undefined);
    },
  );

  it("has exited once the reader is closed", async () => {
    const module = read();
    await module.next();

    await module.return(undefined);

    expect(spawned.children).toHaveLength(1);
    expect(running()).toHaveLength(0);
  });

  it("is stopped at the output limit", async () => {
    const bomb = chunkSource(function* () {
      yield zstdFrame([]);
      for (;;) yield repeatedBlock(0, 131_072, false);
    });

    await expect(
      collect(moduleInLayer(bomb.chunks, { maxModuleBytes: MIB })),
    ).rejects.toThrow("expands to more than 8388608 bytes");
    expect(running()).toHaveLength(0);
  });

  it("is killed by an abort while nothing reads its output", async () => {
    const controller = new AbortController();
    const module = read(controller.signal);
    await module.next();

    controller.abort(new Error("deadline"));
    await once(onlyChild(), "exit");

    await expect(collect(module)).rejects.toMatchObject({
      ...STOPPED,
      detail: "deadline; SIGKILL",
    });
    expect(getEventListeners(controller.signal, "abort")).toEqual([]);
  });

  it("is killed if the abort came before it started", async () => {
    await expect(collect(read(AbortSignal.abort()))).rejects.toMatchObject(
      STOPPED,
    );
  });

  it.each([
    { script: "kill -SEGV $$", detail: "SIGSEGV" },
    { script: "echo no memory >&2; exit 1", detail: "exit code 1; no memory" },
  ])(
    "reports load-failed, not an invalid layer, when it ends with $detail",
    async ({ script, detail }) => {
      spawned.command = ["/bin/sh", "-c", script];

      await expect(collect(read())).rejects.toMatchObject({
        ...STOPPED,
        detail,
      });
    },
  );

  it("reports a missing executable and releases its concurrency slot", async () => {
    spawned.command = ["/nonexistent/wasmtime-compile"];

    for (let i = 0; i <= MAX_PROCESSES; i += 1) {
      await expect(collect(read())).rejects.toMatchObject({
        code: "load-failed",
        message:
          "cannot start wasmtime-compile to decompress a zstd layer (ENOENT)",
      });
    }
  });

  it("is queued while four other zstd processes run", async () => {
    const first = read();
    const others = Array.from({ length: MAX_PROCESSES - 1 }, () => read());
    await Promise.all([first, ...others].map((module) => module.next()));

    const queued = [collect(read()), collect(read())];
    await new Promise(setImmediate);
    expect(spawned.children).toHaveLength(MAX_PROCESSES);

    await first.return(undefined);
    for (const module of await Promise.all(queued))
      expect(module.equals(MODULE)).toBe(true);
    await Promise.all(others.map((module) => module.return(undefined)));
  });
});

function read(
  signal: AbortSignal = new AbortController().signal,
): AsyncGenerator<Uint8Array> {
  const { chunks } = chunkSource(() => pieces(LAYER, 65_536));
  return moduleInLayer(chunks, { maxModuleBytes: MODULE.length, signal });
}

function onlyChild(): ChildProcesses.ChildProcess {
  const [child, ...others] = spawned.children;
  if (child === undefined || others.length > 0)
    throw new Error(`expected one process, got ${spawned.children.length}`);
  return child;
}

function running(): ChildProcesses.ChildProcess[] {
  return spawned.children.filter(
    ({ exitCode, signalCode }) => exitCode === null && signalCode === null,
  );
}
