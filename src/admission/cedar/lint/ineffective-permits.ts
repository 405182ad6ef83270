/**
 * Finds a `permit` that restricts less than it says. Each check has Cedar evaluate sample requests, and
 * refuses a rule only for one that gets around it, so that no working policy is refused.
 */
import type { AuthorizationRequest, PolicyLayer } from "../actions.js";
import type { Cedar } from "../cedar.js";
import type { Principal } from "../policy.js";
import { cedarRequest } from "../request.js";
import type { PolicyStructure } from "../rules/structure.js";
import type { ValidPolicy } from "../validation.js";
import type { Verdict } from "../worker/messages.js";
import { egressExceptionProblem } from "./egress-exceptions.js";
import { pullPermitProblem } from "./pull-permits.js";
import type { Trials } from "./trials.js";

/** A decision's time grows with the text that it evaluates. This much takes about a second. */
const MAX_EVALUATED_CHARS = 5_000_000;
const FIXED_CHARS_PER_DECISION = 2_000;

/**
 * Returns an error message for the first such rule; otherwise null.
 * @param decide evaluates the whole policy
 */
export function ineffectivePermitProblem(
  cedar: Cedar,
  { rules, ruleTexts }: ValidPolicy,
  structure: PolicyStructure,
  layer: PolicyLayer,
  decide: (principal: Principal, request: AuthorizationRequest) => Verdict,
): string | null {
  const policyChars = ruleTexts.reduce((sum, text) => sum + text.length, 0);
  let charsLeft = MAX_EVALUATED_CHARS;
  const trials: Trials = {
    cedar,
    rules,
    hasTimeLeft: () => charsLeft > 0,
    decide(principal, request) {
      charsLeft -= FIXED_CHARS_PER_DECISION + policyChars;
      return decide(principal, request);
    },
    matches(position, principal, request) {
      const staticPolicies = ruleTexts[position] ?? "";
      charsLeft -= FIXED_CHARS_PER_DECISION + staticPolicies.length;
      const call = cedarRequest(principal, request);
      const result =
        call && cedar.isAuthorized({ ...call, policies: { staticPolicies } });
      return result?.type === "success" && result.response.decision === "allow";
    },
  };
  const found =
    (layer === "operator" ? pullPermitProblem(trials) : null) ??
    egressExceptionProblem(trials);
  return (
    found &&
    `rule "${structure.rules[found.position]?.id ?? ""}": ${found.message}`
  );
}
