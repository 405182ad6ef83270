import { join } from "node:path";

import { onTestFinished } from "vitest";

import { createKeylessVerifier } from "../../../src/loader/signatures/keyless-verifier.js";
import { bundled } from "../../support/bundled.js";
import { root } from "../../support/committed-files.js";

const PROGRAM = join(root, "src/loader/signatures/keyless-worker.ts");

/** The real verifier, with a thread that is bundled from the current source. It ends with the test. */
export function createTestVerifier(clock, program = bundled(PROGRAM)) {
  const verifier = createKeylessVerifier(clock, program);
  onTestFinished(() => verifier.close());
  return verifier;
}
