import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import path from "node:path";

import { describe, expect, it } from "vitest";

import {
  countCargo,
  countVitest,
  failedTests,
  summary,
} from "../../../scripts/lib/test-summary.mjs";
import { makeDir } from "../../unit/loader/store/fixtures.js";

const passingFile = testFile("passing.test.ts", "passed", {
  "says yes": "passed",
  "says no": "passed",
});
const failingFile = testFile("failing.test.ts", "failed", {
  "comes in time": "failed",
  "comes at all": "passed",
});
const fileThatDoesNotLoad = testFile("broken.test.ts", "failed", {});

describe("scripts/test-summary", () => {
  it.each([
    {
      name: "all tests pass",
      json: report(passingFile),
      exitCode: 0,
      want: { passed: 2, failed: 0 },
    },
    {
      name: "a test is skipped",
      json: report(testFile("a.test.ts", "passed", { a: "skipped" })),
      exitCode: 0,
      want: { passed: 0, failed: 0 },
    },
    {
      name: "a test fails",
      json: report(passingFile, failingFile),
      exitCode: 1,
      want: { passed: 3, failed: 1 },
    },
    {
      name: "a file does not load",
      json: report(failingFile, fileThatDoesNotLoad),
      exitCode: 1,
      want: { passed: 1, failed: 2 },
    },
    {
      name: "vitest fails outside any test",
      json: report(passingFile),
      exitCode: 1,
      want: { passed: 2, failed: 1 },
    },
    {
      name: "vitest never ran",
      json: "",
      exitCode: 1,
      want: { passed: 0, failed: 1 },
    },
  ])("reads vitest's report when $name", ({ json, exitCode, want }) => {
    expect(countVitest(json, exitCode)).toEqual(want);
  });

  it("lists the failed tests", () => {
    const failed = failedTests(
      report(passingFile, failingFile, fileThatDoesNotLoad),
      ".",
    );

    expect(failed).toEqual([
      "failing.test.ts: comes in time: AssertionError: no",
      "broken.test.ts: (the file itself)",
    ]);
  });

  it("lists nothing for a missing report", () => {
    expect(failedTests("", ".")).toEqual([]);
  });

  it.each([
    {
      name: "two binaries",
      output:
        "running 3 tests\n" +
        "test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.01s\n" +
        "test result: FAILED. 2 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.01s\n",
      exitCode: 101,
      want: { passed: 5, failed: 1 },
    },
    {
      name: "a compile error",
      output: "error: could not compile `engine` (lib)\n",
      exitCode: 101,
      want: { passed: 0, failed: 1 },
    },
  ])("reads cargo's output for $name", ({ output, exitCode, want }) => {
    expect(countCargo(output, exitCode)).toEqual(want);
  });

  it("adds failed checks to the failure count", () => {
    const counts = [
      { passed: 5, failed: 1 },
      { passed: 2, failed: 0 },
    ];

    expect(summary(2, counts)).toBe("7 passed, 3 failed");
  });

  it("counts the tests of every suite, but not those repeated on the image's Node", () => {
    const dir = makeDir();
    const write = (name, text) => {
      writeFileSync(path.join(dir, name), text);
      return path.join(dir, name);
    };
    const passing = write("passing", report(passingFile));
    const failing = write("failing", report(failingFile));
    const cargo = write("cargo", "test result: ok. 10 passed; 0 failed;");
    const args = ["0", "0", cargo, passing, "0", passing, "1", failing];

    const { stdout } = spawnSync(
      process.execPath,
      ["scripts/test-summary.mjs", ...args],
      { encoding: "utf8" },
    );

    expect(stdout).toBe(
      "failed: failing.test.ts: comes in time: AssertionError: no\n13 passed, 1 failed\n",
    );
  });
});

function report(...testResults: unknown[]): string {
  return JSON.stringify({ testResults });
}

function testFile(
  name: string,
  status: string,
  tests: Record<string, string>,
): unknown {
  const assertionResults = Object.entries(tests).map(([fullName, outcome]) => ({
    fullName,
    status: outcome,
    failureMessages:
      outcome === "failed" ? ["AssertionError: no\n    at here"] : [],
  }));
  return { name, status, assertionResults };
}
