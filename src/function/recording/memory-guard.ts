/** Limits the memory of the recorder's process, much of which a heap limit does not cover. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { Worker } from "node:worker_threads";

/** The process's share of the memory budget. */
export const RECORDER_BYTES = 170 * 1024 * 1024;
/** Lower than the share, because the process keeps allocating between two checks. */
const MAX_BYTES = RECORDER_BYTES - 15 * 1024 * 1024;
const CHECK_INTERVAL_MS = 2;

/** Runs in a thread of its own, because one call such as `JSON.parse` can allocate hundreds of MiB. */
const WATCHDOG = String.raw`
const { readFileSync } = require("node:fs");
const isBusy = require("node:worker_threads").workerData;
for (;;) {
  Atomics.wait(isBusy, 0, 0);
  const [, kib] = /RssAnon:\s+(\d+)/.exec(readFileSync("/proc/self/status", "utf8")) ?? [];
  if (kib * 1024 > ${MAX_BYTES}) process.kill(process.pid, "SIGKILL");
  Atomics.wait(isBusy, 0, 1, ${CHECK_INTERVAL_MS});
}`;

/** Runs `work`, and kills this process if its anonymous memory exceeds the limit meanwhile. */
export type MemoryGuard = <T>(work: () => T) => T;

/** The guard has no effect without Linux's `/proc`. */
export async function startMemoryGuard(): Promise<MemoryGuard> {
  const isBusy = new Int32Array(new SharedArrayBuffer(4));
  if (existsSync("/proc/self/status")) {
    const watchdog = new Worker(WATCHDOG, { eval: true, workerData: isBusy });
    await once(watchdog, "online");
    watchdog.unref();
  }
  return (work) => {
    Atomics.store(isBusy, 0, 1);
    Atomics.notify(isBusy, 0);
    try {
      return work();
    } finally {
      Atomics.store(isBusy, 0, 0);
    }
  };
}
