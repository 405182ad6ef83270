import assert from "node:assert";

import type { PolicyJson } from "@cedar-policy/cedar-wasm";

import type { AuthorizationRequest } from "../actions.js";
import type { Cedar } from "../cedar.js";
import { jsonOf, objectsIn } from "./rule-parts.js";
import { actionsNamedBy, inTextOrder, isForEveryAction } from "./structure.js";

/** The actions that govern signatures, as opposed to module capabilities. */
export type SignatureAction = (typeof signatureActions)[number];

const signatureActions = [
  "requireSignature",
  "trustSigner",
] as const satisfies readonly AuthorizationRequest["action"][];

export function isSignatureAction(action: string): action is SignatureAction {
  return (signatureActions as readonly string[]).includes(action);
}

/**
 * Selects the rules whose scope names a signature action, keyed by their Cedar IDs. Rules with an
 * unconstrained action are meant for capabilities: an unconstrained `permit` must not trust every
 * signer, and an unconstrained `forbid` must not disable signature requirements. An unconstrained
 * `forbid` does still apply to `trustSigner`.
 */
export function signatureRules(
  cedar: Cedar,
  text: string,
  action: SignatureAction,
): Record<string, string> {
  const parts = cedar.policySetTextToParts(text);
  assert(parts.type === "success", "a validated policy failed to parse");
  const deciding = inTextOrder(parts.policies)
    .map((rule, position) => [`policy${position}`, rule] as const)
    .filter(([, rule]) => {
      if (!mayDecide(rule, action)) return false;
      const policy = jsonOf(cedar, rule);
      if (actionsNamedBy(policy).includes(action)) return true;
      return action === "trustSigner" && isBlanketForbid(policy);
    });
  return Object.fromEntries(deciding);
}

/**
 * Returns an error message if a signature rule refers to the principal; otherwise null. Signature
 * decisions do not depend on the principal, so such a rule would never apply.
 */
export function signatureProblem(policy: PolicyJson): string | null {
  const action = actionsNamedBy(policy).find(isSignatureAction);
  if (action === undefined || ignoresPrincipal(policy)) return null;
  return action === "requireSignature"
    ? "a requireSignature rule cannot refer to the principal: the requirement applies to every principal"
    : "a trustSigner rule cannot refer to the principal: a signer is trusted for every principal";
}

/** Whether a `requireSignature` rule has a condition on `context.lacksKeys`. */
export function readsLacksKeys(policy: PolicyJson): boolean {
  if (!actionsNamedBy(policy).includes("requireSignature")) return false;
  for (const part of objectsIn(policy.conditions))
    if ((part as { attr?: unknown }).attr === "lacksKeys") return true;
  return false;
}

/**
 * A cheap text prefilter for {@link signatureRules}. It has no false negatives, because only an
 * escape sequence can hide an action name from a text search.
 */
function mayDecide(rule: string, action: SignatureAction): boolean {
  return (
    rule.includes(action) ||
    rule.includes("\\") ||
    (action === "trustSigner" && rule.includes("forbid"))
  );
}

function isBlanketForbid(policy: PolicyJson): boolean {
  return (
    policy.effect === "forbid" &&
    isForEveryAction(policy) &&
    ignoresPrincipal(policy)
  );
}

export function ignoresPrincipal({
  conditions,
  principal,
}: PolicyJson): boolean {
  return principal.op === "All" && !readsPrincipal(conditions);
}

function readsPrincipal(conditions: PolicyJson["conditions"]): boolean {
  for (const part of objectsIn(conditions))
    if ((part as { Var?: unknown }).Var === "principal") return true;
  return false;
}
