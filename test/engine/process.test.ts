import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { expect, it, vi } from "vitest";

import { loadAddon } from "../../src/engine/native.js";
import { bundled } from "../support/bundled.js";

const PROGRAM = fileURLToPath(new URL("memory-hog.ts", import.meta.url));

// Only glibc's allocator is trimmed.
it.runIf(process.platform === "linux")(
  "engine/process returns freed memory to the operating system",
  async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [
      bundled(PROGRAM),
    ]);

    const rss = JSON.parse(stdout.slice(0, stdout.indexOf("}") + 1)) as {
      readonly before: number;
      readonly full: number;
      readonly after: number;
    };
    expect(rss.full - rss.before).toBeGreaterThan(250);
    expect(rss.after - rss.before).toBeLessThan(60);
  },
);

it.runIf(process.platform === "linux")(
  "engine/process starts an incremental garbage collection",
  async () => {
    const collected = vi.fn();
    const registry = new FinalizationRegistry(collected);
    registry.register({}, null, collected);

    await vi.waitFor(() => {
      // False would mean that this version of Node lacks the V8 method.
      expect(loadAddon().startShrinkingHeap()).toBe(true);
      expect(collected).toHaveBeenCalled();
    });
    registry.unregister(collected);
  },
);
