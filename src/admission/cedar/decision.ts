import { actionOf, type Question } from "./actions.js";
import type { Verdict } from "./worker/messages.js";
import type { PolicyRule } from "./structure.js";
import type {
  CompiledPolicy,
  Decision,
  DecisionMode,
  Principal,
} from "./policy.js";

/** Rules that a decision names at most; they are for logs. */
const maxRulesNamed = 32;

/** The decision about a signature when Cedar gives no answer: it is required. */
export const signatureRequired: Decision = Object.freeze({
  allowed: true,
  rules: Object.freeze([]),
});

/**
 * The decision that follows from Cedar's verdict. Cedar skips rules that fail to evaluate; here they
 * count against the module:
 * - a permission is refused when a `forbid` fails, or a rule that Cedar does not name;
 * - a signer is not trusted when any rule fails;
 * - a signature is required when any rule fails.
 * @param rules of the policy that was asked, by position
 */
export function decisionOf(
  { allowed, deciding, failed }: Verdict,
  rules: readonly PolicyRule[],
  { action }: Question,
): Decision {
  const mayBeForbidden = failed.some(
    (position) => rules[position]?.effect !== "permit",
  );
  const hasFailed = failed.length > 0;
  const isAllowed =
    action === "requireSignature"
      ? allowed || hasFailed
      : allowed && !(action === "trustSigner" ? hasFailed : mayBeForbidden);
  const named = [...deciding, ...failed]
    .slice(0, maxRulesNamed)
    .flatMap((position) => rules[position]?.id ?? []);
  return Object.freeze({
    allowed: isAllowed,
    rules: Object.freeze(named),
  });
}

/** The verdict of the `forbid` rules at `positions` alone: allowed unless one of them matches. */
export function byDenyList(
  { deciding, failed }: Verdict,
  positions: readonly number[],
): Verdict {
  const isListed = (position: number) =>
    Number.isNaN(position) || positions.includes(position);
  const matched = deciding.filter(isListed);
  return {
    allowed: matched.length === 0,
    deciding: matched,
    failed: failed.filter(isListed),
  };
}

/** The cache key of a decision: the policy, the whole principal and every part of the request. */
export function decisionKey(
  { hash }: CompiledPolicy,
  principal: Principal,
  question: Question,
  mode: DecisionMode = "allow-list",
): string {
  const parts: unknown[] = Object.values(actionOf(question).parts(question));
  return JSON.stringify([hash, mode, principal, question.action, ...parts]);
}
