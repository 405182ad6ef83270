import { parseArgs } from "node:util";

import {
  compileOperatorPolicy,
  createPolicyEngine,
  type PolicyEngine,
} from "../../admission/index.js";
import type { Environment } from "../../config/config.js";
import type { Clock } from "../../common/ports.js";

/**
 * Creates the server's policy engine and starts compiling the operator policy in the background,
 * because Cedar takes as long to start as the rest of the program takes to load. Errors are ignored
 * here and reported when the runtime opens the policy.
 */
export function preloadPolicyEngine(
  argv: readonly string[],
  env: Environment,
  clock: Clock,
): PolicyEngine {
  const engine = createPolicyEngine({ monotonicMs: () => clock.monotonicMs() });
  const { values } = parseArgs({
    args: [...argv],
    options: { "sandbox-policy-file": { type: "string" } },
    strict: false,
  });
  const file = values["sandbox-policy-file"] ?? env["SANDBOX_POLICY_FILE"];
  if (typeof file === "string" && file !== "")
    compileOperatorPolicy(file, engine).catch(() => undefined);
  return engine;
}
