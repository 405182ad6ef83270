import {
  actionNamed,
  actionNames,
  type PolicyLayer,
} from "../cedar/actions.js";
import type { CompiledPolicy } from "../cedar/policy.js";
import { NO_SIGNATURE_FLAGS, type SignatureFlags } from "./signature.js";

/** What the author of a policy may not have meant, a line each. */
export function policyRemarks(
  policy: CompiledPolicy,
  layer: PolicyLayer,
): string[] {
  const remarks = [...policy.warnings];
  if (policy.ruleCount === 0)
    remarks.push("it has no rule: it permits nothing");
  for (const action of actionNames) {
    if (!policy.scopedActions.has(action)) continue;
    if (actionNamed(action).layers.includes(layer)) continue;
    remarks.push(
      `it has a rule for ${action}, about which this layer is never asked`,
    );
  }
  return remarks;
}

/** The same of the operator's, and where its rules about signatures and the runtime's flags miss each other. */
export function operatorRemarks(
  policy: CompiledPolicy,
  { hasKey, hasTrustedRoot }: SignatureFlags = NO_SIGNATURE_FLAGS,
): string[] {
  const remarks = policyRemarks(policy, "operator");
  const { scopedActions } = policy;
  if ((hasKey || hasTrustedRoot) && !scopedActions.has("requireSignature"))
    remarks.push(
      `it has no rule for requireSignature: no module needs a signature, whatever ${hasKey ? "--cosign-key" : "--cosign-trusted-root"} has`,
    );
  if (hasTrustedRoot && !scopedActions.has("trustSigner"))
    remarks.push(
      "it has no rule for trustSigner: no keyless signature is trusted, despite --cosign-trusted-root",
    );
  if (!hasTrustedRoot && scopedActions.has("trustSigner"))
    remarks.push(
      "it has a rule for trustSigner, and the runtime no --cosign-trusted-root: no keyless signature can be verified",
    );
  return remarks;
}
