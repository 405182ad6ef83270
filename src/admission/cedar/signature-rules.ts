import type { PolicyJson } from "@cedar-policy/cedar-wasm";

import type { Question } from "./actions.js";
import type { Cedar } from "./cedar.js";
import { jsonOf, objectsIn } from "./rule-parts.js";
import { actionsNamedBy, inTextOrder, isForEveryAction } from "./structure.js";

/** The actions that are about signatures, and so not about what modules may do. */
export type SignatureAction = (typeof signatureActions)[number];

const signatureActions = [
  "requireSignature",
  "trustSigner",
] as const satisfies readonly Question["action"][];

export function isSignatureAction(action: string): action is SignatureAction {
  return (signatureActions as readonly string[]).includes(action);
}

/**
 * The rules of a policy that decide about signatures, under Cedar's ids for them: those that name the
 * action in their head. A rule for every action means what modules may do: such a `permit` must not
 * trust every signer, and a `forbid` must not switch demands off. It does keep signers from being
 * trusted.
 */
export function signatureRules(
  cedar: Cedar,
  text: string,
  action: SignatureAction,
): Record<string, string> {
  const parts = cedar.policySetTextToParts(text);
  if (parts.type === "failure")
    throw new Error("a policy that was vetted does not parse");
  const deciding = inTextOrder(parts.policies)
    .map((rule, position) => [`policy${position}`, rule] as const)
    .filter(([, rule]) => {
      if (!mayDecide(rule, action)) return false;
      const policy = jsonOf(cedar, rule);
      if (actionsNamedBy(policy).includes(action)) return true;
      return action === "trustSigner" && forbidsAnybodyEverything(policy);
    });
  return Object.fromEntries(deciding);
}

/**
 * What is wrong with a rule about signatures, or null: whether a module must be signed, and by whom,
 * does not depend on who asks, so a rule that looks at the principal would never apply.
 */
export function signatureProblem(policy: PolicyJson): string | null {
  const action = actionsNamedBy(policy).find(isSignatureAction);
  if (action === undefined || isForAnybody(policy)) return null;
  return action === "requireSignature"
    ? "a requireSignature rule cannot refer to the principal: the requirement applies to every principal"
    : "a trustSigner rule cannot refer to the principal: a signer is trusted for every principal";
}

/** Whether a rule may be one of {@link signatureRules}. Never wrong about no: only an escape can hide a name. */
function mayDecide(rule: string, action: SignatureAction): boolean {
  return (
    rule.includes(action) ||
    rule.includes("\\") ||
    (action === "trustSigner" && rule.includes("forbid"))
  );
}

function forbidsAnybodyEverything(policy: PolicyJson): boolean {
  return (
    policy.effect === "forbid" &&
    isForEveryAction(policy) &&
    isForAnybody(policy)
  );
}

function isForAnybody({ conditions, principal }: PolicyJson): boolean {
  return principal.op === "All" && !looksAtPrincipal(conditions);
}

function looksAtPrincipal(conditions: PolicyJson["conditions"]): boolean {
  for (const part of objectsIn(conditions))
    if ((part as { Var?: unknown }).Var === "principal") return true;
  return false;
}
