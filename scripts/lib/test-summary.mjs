import { relative } from "node:path";

/**
 * @typedef {{ passed: number, failed: number }} Counts
 *
 * @typedef {object} TestFile
 * @property {string} name its path
 * @property {string} status
 * @property {{ status: string, fullName: string, failureMessages: string[] }[]} assertionResults
 */

/**
 * A test file that could not even be loaded has no tests to count, so it counts as one failure.
 *
 * @param {string} report of vitest, in JSON; empty if vitest wrote none
 * @param {number} exitCode
 * @returns {Counts}
 */
export function countVitest(report, exitCode) {
  const counts = { passed: 0, failed: 0 };
  for (const file of testFiles(report)) {
    const passed = file.assertionResults.filter(
      ({ status }) => status === "passed",
    );
    counts.passed += passed.length;
    counts.failed += failures(file).length;
  }
  return withExitCode(counts, exitCode);
}

/**
 * @param {string} report of vitest, in JSON
 * @param {string} root paths are relative to it
 * @returns {string[]} for each failure: the file, the test and the first line of the error
 */
export function failedTests(report, root) {
  return testFiles(report).flatMap((file) =>
    failures(file).map((test) => `${relative(root, file.name)}: ${test}`),
  );
}

/**
 * @param {string} output of `cargo test`: one result line for each test binary
 * @param {number} exitCode
 * @returns {Counts}
 */
export function countCargo(output, exitCode) {
  const line =
    /^test result: .* (?<passed>\d+) passed; (?<failed>\d+) failed;/gm;
  const counts = { passed: 0, failed: 0 };
  for (const { groups } of output.matchAll(line)) {
    counts.passed += Number(groups?.["passed"]);
    counts.failed += Number(groups?.["failed"]);
  }
  return withExitCode(counts, exitCode);
}

/**
 * @param {number} failedChecks steps without tests of their own that failed
 * @param {Counts[]} counts
 * @returns {string} `N passed, N failed`
 */
export function summary(failedChecks, counts) {
  const passed = counts.reduce((sum, count) => sum + count.passed, 0);
  const failed = counts.reduce((sum, count) => sum + count.failed, 0);
  return `${String(passed)} passed, ${String(failed + failedChecks)} failed`;
}

/**
 * A run that failed without a failed test to show for it is one failure.
 *
 * @param {Counts} counts
 * @param {number} exitCode
 * @returns {Counts}
 */
function withExitCode(counts, exitCode) {
  const least = exitCode === 0 ? 0 : 1;
  return { passed: counts.passed, failed: Math.max(counts.failed, least) };
}

/**
 * @param {string} report
 * @returns {TestFile[]}
 */
function testFiles(report) {
  if (report === "") return [];
  /** @type {{ testResults: TestFile[] }} */
  const { testResults } = JSON.parse(report);
  return testResults;
}

/**
 * @param {TestFile} file
 * @returns {string[]} one at least when the file failed
 */
function failures(file) {
  const failed = file.assertionResults.filter(
    ({ status }) => status === "failed",
  );
  if (failed.length === 0 && file.status === "failed") {
    return ["(the file itself)"];
  }
  return failed.map(({ fullName, failureMessages }) =>
    [fullName, ...failureMessages.map(firstLine)].join(": "),
  );
}

/** @param {string} text */
function firstLine(text) {
  return text.split("\n", 1)[0] ?? "";
}
