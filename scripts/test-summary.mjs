// Prints the summary of .ci/run, and fails unless every stage passed.
//
//   node scripts/test-summary.mjs <directory of reports>
import { readStages, summary } from "./lib/test-summary.mjs";

const stages = readStages(process.argv[2] ?? ".");
console.log(summary(stages));
if (stages.length === 0 || stages.some(({ failures }) => failures.length > 0))
  process.exitCode = 1;
