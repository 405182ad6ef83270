import { defineConfig } from "vitest/config";

/**
 * Unit tests that need their own process: they mock modules, trap Cedar's WebAssembly instance (one
 * per process) or read process-wide counters. The others share two processes.
 */
const unitAlone = [
  "test/unit/admission/cedar/{cedar,folded,evaluator,literals,structure,validation}.test.ts",
  "test/unit/admission/cedar/worker/policy-engine.test.ts",
  "test/unit/engine/{engine,native}.test.ts",
  "test/unit/engine/compile/{compiler,compiler-process}.test.ts",
  "test/unit/function/metrics/metrics-server.test.ts",
  "test/unit/loader/loader-concurrent-pulls.test.ts",
  "test/unit/loader/loader-full-disk.test.ts",
  "test/unit/loader/oci/archives/unzstd-process.test.ts",
  "test/unit/loader/store/temporary-file.test.ts",
];

/** These run after all others, one at a time. */
const integrationAlone = [
  // It measures the whole machine.
  "test/integration/soak.test.ts",
  // It waits for a long compile, which has the lowest priority and is the OOM killer's first choice.
  "test/integration/examples-go.test.ts",
];
const integration = { testTimeout: 300_000, hookTimeout: 600_000 };

/** The JSON report that .ci/run reads. */
const report = process.env["VITEST_REPORT"];

export default defineConfig({
  test: {
    // Processes, not worker threads: the addon installs signal handlers.
    pool: "forks",
    // Timeouts only end a test that hangs, so they leave room for a busy machine.
    testTimeout: 60_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 30_000 } },
    passWithNoTests: false,
    // The default truncates `$name` in the titles of parameterized tests to 40 characters.
    chaiConfig: { truncateThreshold: 160 },
    // Program output is recorded, and searched for secrets at the end.
    setupFiles: [
      "test/support/record-output.ts",
      "test/support/property-runs.ts",
      "test/support/wait-timeouts.ts",
    ],
    globalSetup: [
      "test/support/output-check.ts",
      "test/support/shared-cache.ts",
    ],
    reporters:
      report === undefined
        ? ["default"]
        : ["default", ["json", { outputFile: report }]],
    projects: [
      {
        extends: true,
        test: {
          name: "unit",
          include: ["test/unit/**/*.test.ts", "test/repo/**/*.test.ts"],
          exclude: unitAlone,
          isolate: false,
          maxWorkers: 2,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: "unit-alone",
          include: unitAlone,
          maxWorkers: 2,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: "integration",
          include: [
            "test/integration/**/*.test.ts",
            "test/security/**/*.test.ts",
          ],
          exclude: integrationAlone,
          ...integration,
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        test: {
          name: "integration-alone",
          include: integrationAlone,
          ...integration,
          fileParallelism: false,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
});
