// Prints the end of .ci/run: a line for each failed test, then `N passed, N failed`.
//
//   node scripts/test-summary.mjs <failed checks> <exit code of cargo test> <its output> \
//     <exit code of vitest> <its JSON report> <JSON report of the run on the image's Node>
import {
  countCargo,
  countVitest,
  failedTests,
  summary,
} from "./lib/test-summary.mjs";
import { textOf } from "./lib/text-of.mjs";

const [failedChecks, cargoCode, cargoFile, vitestCode, vitestFile, imageFile] =
  process.argv.slice(2);
const report = textOf(vitestFile);

const failures = failedTests(report, process.cwd());
for (const test of failures) console.log(`failed: ${test}`);
if (Number(vitestCode) !== 0 && failures.length === 0)
  console.log(
    "failed: vitest, although no test did: look above for an unhandled error or a planted secret",
  );
// That run repeats tests, so .ci/run counts it as one check.
for (const test of failedTests(textOf(imageFile), process.cwd()))
  console.log(`failed on the Node of the image: ${test}`);
console.log(
  summary(Number(failedChecks), [
    countVitest(report, Number(vitestCode)),
    countCargo(textOf(cargoFile), Number(cargoCode)),
  ]),
);
