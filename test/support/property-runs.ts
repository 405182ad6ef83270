/**
 * Runs before each test file. Property tests use a fixed seed, so that a failure points to the
 * change that caused it. To fuzz, run `PROPERTY_RUNS=100000 npx vitest run <file>`, and set
 * `PROPERTY_SEED` for other values.
 */
import * as fc from "fast-check";

const { PROPERTY_RUNS: runs, PROPERTY_SEED: seed = "1" } = process.env;

fc.configureGlobal({
  seed: Number(seed),
  ...(runs !== undefined && { numRuns: Number(runs) }),
});
