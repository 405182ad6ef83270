// Prints the end of .ci/run: a line for each failed test, then `N passed, N failed`.
//
//   node scripts/test-summary.mjs <failed checks> <exit code of cargo test> <its output> \
//     <JSON report of the run on the image's Node> (<exit code of a suite> <its JSON report>)...
import {
  countCargo,
  countVitest,
  failedTests,
  summary,
} from "./lib/test-summary.mjs";
import { textOf } from "./lib/text-of.mjs";

const [failedChecks, cargoCode, cargoFile, imageFile, ...suites] =
  process.argv.slice(2);
const counts = [countCargo(textOf(cargoFile), Number(cargoCode))];

while (suites.length > 0) {
  const [code, file] = suites.splice(0, 2);
  const report = textOf(file);
  counts.push(countVitest(report, Number(code)));
  const failures = failedTests(report, process.cwd());
  for (const test of failures) console.log(`failed: ${test}`);
  if (Number(code) !== 0 && failures.length === 0)
    console.log(
      "failed: vitest, although no test did: look above for an unhandled error or a planted secret",
    );
}
// That run repeats tests, so .ci/run counts it as one check.
for (const test of failedTests(textOf(imageFile), process.cwd()))
  console.log(`failed on the Node of the image: ${test}`);
console.log(summary(Number(failedChecks), counts));
