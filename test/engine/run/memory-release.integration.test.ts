/** What the engine returns to the operating system: the pool's slots, and the page cache. */
import { execFileSync } from "node:child_process";
import { accessSync, constants, readdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { release } from "node:os";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { anonymousMb } from "../../../bench/process-usage.js";
import { messages, MiB, scope, startEngine } from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";
import { missingTool } from "../../support/tools.js";
import { usePrograms } from "../../support/harness/programs.js";

const isLinux = process.platform === "linux";
/** Older kernels lack `PAGEMAP_SCAN`, so a slot keeps only 64 KiB. */
const slotsKeepPages =
  isLinux && release().localeCompare("6.7", "en", { numeric: true }) > 0;

/** Prints the bytes of a file that are on the kernel's active list. */
const ACTIVE_BYTES = `
import ctypes, mmap, os, struct, sys
view = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, access=mmap.ACCESS_COPY)
view.madvise(mmap.MADV_RANDOM)
start = ctypes.addressof(ctypes.c_char.from_buffer(view))
frames, flags = (os.open(path, os.O_RDONLY) for path in ("/proc/self/pagemap", "/proc/kpageflags"))
def entry(file, index): return struct.unpack("Q", os.pread(file, 8, 8 * index))[0]
def is_active(offset):
    view[offset]
    return entry(flags, entry(frames, (start + offset) // mmap.PAGESIZE) % 2**55) >> 6 & 1
print(mmap.PAGESIZE * sum(map(is_active, range(0, len(view), mmap.PAGESIZE))))`;

function canReadPageFlags() {
  try {
    accessSync("/proc/kpageflags", constants.R_OK);
    return true;
  } catch {
    return false;
  }
}

/** A module that writes to 4 MiB of its memory. */
const writer = (data) =>
  assembleText(`(module
    (memory (export "memory") 512)
    (data (i32.const 0) "${data}")
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      (memory.fill (i32.const 0) (i32.const 1) (i32.const ${4 * MiB}))
      (i64.const 0)))`);

async function start() {
  const engine = await startEngine({ maxConcurrentRuns: 8 });
  onTestFinished(() => engine.close());
  return engine;
}

describe("engine memory release", () => {
  const programs = usePrograms("test");

  it.runIf(slotsKeepPages)(
    "frees the slots of a burst while a server is polled",
    async () => {
      const program = await programs.start([`--module-dir=${programs.dir()}`]);
      const call = async (path) => {
        const response = await program.call({ module: { type: "Path", path } });
        expect(response.messages).toEqual([]);
        return anonymousMb(program.pid);
      };
      const paths = Array.from({ length: 24 }, (_, index) => `${index}.wasm`);
      for (const path of paths)
        await writeFile(join(programs.dir(), path), await writer(path));
      let peakMb = 0;
      // A release may interrupt one round.
      for (const path of [...paths, ...paths, ...paths])
        peakMb = Math.max(peakMb, await call(path));

      await expect
        .poll(() => call(paths[0]), { interval: 250, timeout: 45_000 })
        .toBeLessThan(peakMb - 70);
    },
    120_000,
  );

  it("fails no run, and leaks no data between runs", async () => {
    const engine = await start();
    const [marker, scanner, hello] = await Promise.all(
      ["hostile/marker", "hostile/scanner", "v1/hello"].map((name) =>
        engine.load(name),
      ),
    );

    for (let round = 0; round < 100; round++) {
      await engine.run(marker);
      const [, ...responses] = await Promise.all([
        marker.native.releaseMemory(),
        engine.run(scanner),
        engine.run(hello),
      ]);
      expect(responses.map(messages)).toEqual([["00000000"], ["hello world"]]);
    }
  });

  it.skipIf(!canReadPageFlags() || missingTool("python3"))(
    "leaves a loaded module's files out of the active page cache",
    async () => {
      const { engine, write } = await start();
      const module = await write(await writer("x".repeat(16 * MiB)));

      await engine.load(module, scope());

      const artifact = readdirSync(engine.compiledDir).find((name) =>
        /^sha256-\w+$/u.test(name),
      );
      for (const file of [
        module.filePath,
        join(engine.compiledDir, artifact),
      ]) {
        const active = execFileSync("python3", ["-c", ACTIVE_BYTES, file]);
        expect(Number(active), file).toBeLessThan(8 * MiB);
      }
    },
  );
});
