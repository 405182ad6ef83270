import { defineConfig } from "vitest/config";

/** Used by main.ts, which prepares the cluster. */
export default defineConfig({
  test: {
    include: ["test/cluster/*.test.ts"],
    globalSetup: ["test/support/shared-cache.ts"],
    reporters: ["verbose"],
    fileParallelism: false,
    // The number of generated cases that run concurrently.
    maxConcurrency: 8,
    // The first reconcile with each module waits for it to compile.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 180_000, interval: 1000 } },
  },
});
