/** Makes cache volumes follow the simulated clock, and fail their writes on demand. */
import fs from "node:fs/promises";
import { futimesSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";

import { onTestFinished } from "vitest";

import { clock } from "./time.js";

/** Writes below these directories fail with ENOSPC. */
export const fullVolumes = new Set<string>();

/** Applies until the test ends. Not a Vitest spy, which would retain every call of a long run. */
export function simulateVolumes(): void {
  const { open } = fs;
  fs.open = async (path, ...options) => {
    const file = await open(path, ...options);
    const writeFile = file.writeFile.bind(file);
    file.writeFile = async (data) => {
      if ([...fullVolumes].some((dir) => String(path).startsWith(dir)))
        throw Object.assign(new Error("full"), { code: "ENOSPC" });
      await writeFile(data);
      // Eviction compares modification times with the clock.
      futimesSync(file.fd, clock.nowMs() / 1000, clock.nowMs() / 1000);
    };
    // No event cuts the power, and flushing is slow.
    file.sync = () => Promise.resolve();
    return file;
  };
  syncBuiltinESMExports();
  onTestFinished(() => {
    fs.open = open;
    syncBuiltinESMExports();
  });
}
