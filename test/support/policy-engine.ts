import { fileURLToPath } from "node:url";

import {
  createPolicyEngine,
  type PolicyEngineOptions,
} from "../../src/admission/cedar/worker/policy-engine.js";
import type { PolicyEngine } from "../../src/admission/cedar/policy.js";
import {
  type PolicyWorker,
  startPolicyThread,
} from "../../src/admission/cedar/worker/start-worker.js";
import { bundled } from "./bundled.js";

const program = new URL(
  "../../src/admission/cedar/worker/policy-worker.ts",
  import.meta.url,
);

/** The real policy engine, with a worker thread bundled from the current source. */
export function createTestPolicyEngine(
  options: Partial<PolicyEngineOptions> = {},
): PolicyEngine {
  return createPolicyEngine({
    monotonicMs: () => performance.now(),
    startWorker: startSourceWorker,
    ...options,
  });
}

/** Starts `policy-worker.ts` without needing dist/. */
export function startSourceWorker(): PolicyWorker {
  return startPolicyThread(bundled(fileURLToPath(program)));
}
