// Prepares a clone: installs the npm packages, and builds the native addon and dist/ if they are out
// of date. It runs before anything is installed, so it has no dependencies. Old versions of Node must
// be able to parse this file, so it imports newer code only after the version check.
//
//   node scripts/setup.mjs [--no-install]
import { checkNode } from "./lib/node-version.mjs";

const tooOld = checkNode(process.versions.node);
if (tooOld !== null) {
  console.error("setup: " + tooOld);
  process.exit(1);
}

const { reportFailure, setup, thisMachine } = await import("./lib/setup.mjs");
try {
  await setup(thisMachine(), {
    install: !process.argv.includes("--no-install"),
  });
} catch (thrown) {
  reportFailure(thrown);
  process.exit(1);
}
