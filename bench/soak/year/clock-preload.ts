/**
 * Preloaded into a server, so that the soak test can move its clocks and read its heap over HTTP. The
 * wall clock starts CLOCK_OFFSET_MS ahead. Timeouts and other threads keep the real time.
 */
import { once } from "node:events";
import fs from "node:fs";
import { createServer } from "node:http";
import { syncBuiltinESMExports } from "node:module";
import type { AddressInfo } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { isMainThread } from "node:worker_threads";

/** The kernel's file times lag by up to one tick. */
const KERNEL_TICK_MS = 10;
/** Shorter intervals fire often enough in real time. */
const MIN_HOUSEKEEPING_INTERVAL_MS = 60_000;

const realNowMs = Date.now;
const initialOffsetMs = Number(process.env["CLOCK_OFFSET_MS"]);
let skippedMs = 0;
/** The wall clock's offset from each real time on. */
const offsets = [{ fromMs: 0, offsetMs: initialOffsetMs }];
const housekeeping = new Map<unknown, () => void>();

const commands = {
  async advance(ms: number) {
    skippedMs += ms;
    offsets.push({
      fromMs: realNowMs(),
      offsetMs: initialOffsetMs + skippedMs,
    });
    await delay(KERNEL_TICK_MS);
  },
  runHousekeeping() {
    for (const run of [...housekeeping.values()]) run();
  },
  async heapBytes() {
    globalThis.gc?.();
    // Finalizers run between the two collections.
    await delay(100);
    globalThis.gc?.();
    return process.memoryUsage().heapUsed;
  },
};

export type ClockCommand = keyof typeof commands;

if (isMainThread) {
  patchClocks();
  patchIntervals();
  await patchFileTimes();
  await serveCommands();
}

function patchClocks(): void {
  const realMonotonicMs = performance.now.bind(performance);
  Date.now = () => realNowMs() + initialOffsetMs + skippedMs;
  performance.now = () => realMonotonicMs() + skippedMs;
}

function patchIntervals(): void {
  const real = { setInterval, clearInterval };
  Object.assign(globalThis, {
    setInterval(
      run: (...args: unknown[]) => void,
      ms: number,
      ...args: unknown[]
    ) {
      const timer = real.setInterval(run, ms, ...args);
      if (ms >= MIN_HOUSEKEEPING_INTERVAL_MS)
        housekeeping.set(timer, () => run(...args));
      return timer;
    },
    clearInterval(timer: NodeJS.Timeout) {
      housekeeping.delete(timer);
      real.clearInterval(timer);
    },
  });
}

async function patchFileTimes(): Promise<void> {
  const file = await fs.promises.open(process.execPath);
  await file.close();
  const statFunctions = [
    [fs, "statSync"],
    [fs, "lstatSync"],
    [fs.promises, "stat"],
    [fs.promises, "lstat"],
    [Object.getPrototypeOf(file) as object, "stat"],
  ] as const;
  for (const [owner, name] of statFunctions) {
    const real = Reflect.get(owner, name) as (...args: unknown[]) => unknown;
    Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
      const result = real.apply(this, args);
      return result instanceof Promise
        ? result.then(shiftFileTime)
        : shiftFileTime(result);
    });
  }
  syncBuiltinESMExports();
}

/** The kernel stamps files with the real time. A time in the real future was set by a server. */
function shiftFileTime(stats: unknown): unknown {
  if (stats instanceof fs.Stats && stats.mtimeMs < realNowMs() + KERNEL_TICK_MS)
    stats.mtimeMs +=
      offsets.findLast(({ fromMs }) => fromMs <= stats.mtimeMs)?.offsetMs ?? 0;
  return stats;
}

/** Serves `/<command>/<argument>`, and logs the port in the server's format. */
async function serveCommands(): Promise<void> {
  const server = createServer(({ url = "" }, response) => {
    const [, name, argument] = url.split("/");
    const result = commands[name as ClockCommand](Number(argument));
    void Promise.resolve(result).then((value) =>
      response.end(JSON.stringify(value)),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.unref().address() as AddressInfo;
  console.error(JSON.stringify({ msg: "clock listening", port }));
}
