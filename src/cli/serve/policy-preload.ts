import { parseArgs } from "node:util";

import {
  compileOperatorPolicy,
  createPolicyEngine,
  type PolicyEngine,
} from "../../admission/index.js";
import type { Environment } from "../../config/config.js";
import type { Clock } from "../../common/ports.js";

/**
 * The policy engine of a server, which already reads the operator policy: Cedar takes as long to be
 * ready as the rest of the program to be loaded. Who opens the policy afterwards finds it compiled,
 * and says what is wrong with it.
 */
export function createPolicyEngineAhead(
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
