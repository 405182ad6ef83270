import path from "node:path";

import { readText } from "./content.mjs";

/**
 * @typedef {{ name: string, seconds: number }} Timing
 * @typedef {{ passed: number, failures: string[], files: Timing[] }} TestReport
 * @typedef {Timing & TestReport} Stage
 */

const SLOWEST_FILES = 5;
/** The exit code of `timeout`. */
const TIMED_OUT = "124";

/**
 * @param {string} dir the reports that .ci/run wrote
 * @returns {Stage[]}
 */
export function readStages(dir) {
  return linesOf(path.join(dir, "stages")).map((line) => {
    const [name = "", exitCode = "", seconds] = line.split(" ");
    const prefix = path.join(dir, name);
    const report = readVitestReport(prefix) ?? readCargoOutput(prefix);
    const failures = [...linesOf(`${prefix}.failed`), ...report.failures];
    if (exitCode === TIMED_OUT) {
      failures.push("timed out");
    } else if (exitCode !== "0" && failures.length === 0) {
      failures.push(
        `exit code ${exitCode}: look above for a build error or a planted secret`,
      );
    }
    return { ...report, name, seconds: Number(seconds), failures };
  });
}

/**
 * @param {Stage[]} stages
 * @returns {string} times, failures, and last `N passed, N failed`
 */
export function summary(stages) {
  const failures = stages.flatMap((stage) =>
    stage.failures.map((failure) => `failed: ${stage.name}: ${failure}`),
  );
  const passed = stages.reduce((sum, stage) => sum + stage.passed, 0);
  return [
    ...stages.flatMap(timesOf),
    ...failures,
    `${String(passed)} passed, ${String(failures.length)} failed`,
  ].join("\n");
}

/**
 * @param {Stage} stage
 * @returns {string[]}
 */
function timesOf(stage) {
  const slowest = stage.files
    .toSorted((a, b) => b.seconds - a.seconds)
    .slice(0, SLOWEST_FILES);
  return [
    formatTiming(stage),
    ...slowest.map((file) => `  ${formatTiming(file)}`),
  ];
}

/**
 * @param {Timing} timing
 * @returns {string}
 */
function formatTiming({ name, seconds }) {
  return `${name}: ${seconds.toFixed(0)} s`;
}

/**
 * @param {string} prefix
 * @returns {TestReport | null}
 */
function readVitestReport(prefix) {
  const text = readText(`${prefix}.json`);
  return text ? /** @type {TestReport} */ (JSON.parse(text)) : null;
}

/**
 * @param {string} prefix
 * @returns {TestReport} an empty report if the stage ran no Rust tests
 */
function readCargoOutput(prefix) {
  const output = readText(`${prefix}.cargo`) ?? "";
  const counts = [...output.matchAll(/^test result: .* (\d+) passed;/gm)];
  return {
    passed: counts.reduce((sum, [, count]) => sum + Number(count), 0),
    failures: output.match(/(?<=^test ).*(?= \.\.\. FAILED$)/gm) ?? [],
    files: [],
  };
}

/**
 * @param {string} file
 * @returns {string[]} none if the file does not exist
 */
function linesOf(file) {
  return (readText(file) ?? "").split("\n").filter((line) => line !== "");
}
