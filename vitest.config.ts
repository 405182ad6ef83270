import {
  defineConfig,
  type TestProjectInlineConfiguration,
} from "vitest/config";

import { ciReporter } from "./scripts/lib/ci-reporter.js";
import { NODE_FLAGS } from "./scripts/lib/xpkg/runtime-image.mjs";

type Project = NonNullable<TestProjectInlineConfiguration["test"]>;

/** A suffix of the file name selects the tier. docs/contributing/testing.md describes them. */
const withSuffix = (suffix: string): string[] => [
  `test/**/*.${suffix}.test.ts`,
];

const integration = { testTimeout: 300_000, hookTimeout: 600_000 };

/** `npm test`. */
const fastSuite: Project[] = [
  {
    name: "unit",
    include: ["test/**/*.test.ts"],
    exclude: [...withSuffix("*"), "test/{cluster,fixtures,guests}/**"],
    isolate: false,
  },
  { name: "unit-alone", include: withSuffix("isolated") },
  { name: "integration-smoke", include: withSuffix("smoke"), ...integration },
];

/** `npm run test:slow`. */
const slowSuite: Project[] = [
  { name: "unit-slow", include: withSuffix("slow"), isolate: false },
  { name: "integration", include: withSuffix("integration"), ...integration },
  {
    name: "integration-toolchains",
    include: withSuffix("toolchain"),
    ...integration,
  },
  {
    name: "integration-alone",
    include: withSuffix("serial"),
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
    // With the image's heap settings, tests measure the same memory on every Node.js.
    execArgv: ["--trace-warnings", ...NODE_FLAGS],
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
      "test/support/harness/setup.ts",
      "test/support/output/record-output.ts",
      "test/support/property-runs.ts",
      "test/support/wait-timeouts.ts",
    ],
    globalSetup: [
      "test/support/output/output-check.ts",
      "test/support/shared-cache.ts",
    ],
    // scripts/coverage.ts adds the programs that tests start.
    coverage: {
      include: ["src/**/*.ts"],
      exclude: ["src/gen"],
      reporter: "json",
      reportsDirectory: "build/coverage/tests",
      reportOnFailure: true,
    },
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
