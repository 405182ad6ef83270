import {
  defineConfig,
  type TestProjectInlineConfiguration,
} from "vitest/config";

import { ciReporter } from "./scripts/lib/ci-reporter.js";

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

/** Tests that build real projects with the Go, Python, Rust or TypeScript toolchain. */
const toolchains = [
  "test/integration/{builds,python}/**/*.test.ts",
  "test/integration/{example,go-,rust-,typescript-}*.test.ts",
  "test/integration/{cookbook,database-example,module-init,tutorial}.test.ts",
  "test/integration/package/npm.test.ts",
  // Only Node 20 has the bug under test, and the server stage has the image's Node.js.
  "test/integration/admission/many-decisions.test.ts",
];

const integration = { testTimeout: 300_000, hookTimeout: 600_000 };

type Project = NonNullable<TestProjectInlineConfiguration["test"]>;

/** `npm test`. docs/contributing/testing.md says what belongs in each directory. */
const fastSuite: Project[] = [
  {
    name: "unit",
    include: ["test/{unit,repo}/**/*.test.ts"],
    exclude: unitAlone,
    isolate: false,
  },
  { name: "unit-alone", include: unitAlone },
  {
    name: "integration-smoke",
    include: ["test/smoke/**/*.test.ts"],
    ...integration,
  },
];

/** `npm run test:slow`. */
const slowSuite: Project[] = [
  { name: "unit-slow", include: ["test/slow/**/*.test.ts"], isolate: false },
  {
    name: "integration",
    include: ["test/{integration,security}/**/*.test.ts"],
    exclude: ["test/integration/serial/**", ...toolchains],
    ...integration,
  },
  { name: "integration-toolchains", include: toolchains, ...integration },
  {
    // These measure the whole machine, or wait for a long compile, which has the lowest priority.
    name: "integration-alone",
    include: ["test/integration/serial/**/*.test.ts"],
    ...integration,
    maxWorkers: 1,
    sequence: { groupOrder: 2 },
  },
];

/** The suites that `--mode` selects. Without it, any test file can be run by name. */
const suites: Partial<Record<string, Project[]>> = {
  fast: fastSuite,
  slow: slowSuite,
};

/** The JSON report that .ci/run reads. */
const report = process.env["VITEST_REPORT"];

export default defineConfig(({ mode }) => ({
  test: {
    // Processes, not worker threads: the addon installs signal handlers.
    pool: "forks",
    execArgv: ["--trace-warnings"],
    maxWorkers: 2,
    sequence: { groupOrder: 1 },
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
    reporters: [
      mode === "fast" ? "minimal" : "default",
      ...(report === undefined ? [] : [ciReporter(report)]),
    ],
    projects: (suites[mode] ?? [...fastSuite, ...slowSuite]).map((test) => ({
      extends: true,
      test,
    })),
  },
}));
