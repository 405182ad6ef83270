import type { Question } from "../cedar/actions.js";
import type { ResponseAction } from "../cedar/response-rules.js";
import type { CompiledPolicy } from "../cedar/policy.js";
import type { Layers } from "./grant.js";
import type { Layer } from "./layer.js";
import { spellingsOf } from "./resource-kind.js";

/** An authorization request about a module's response. */
export type ResponseQuestion = Extract<Question, { action: ResponseAction }>;

/** Whether a policy evaluates an action: a rule names it, or a `forbid` mentions its resources. */
export function evaluates(
  { scopedActions, responseRules }: CompiledPolicy,
  action: ResponseAction,
): boolean {
  return scopedActions.has(action) || action in responseRules.denyLists;
}

/** The layers that evaluate an action, each with its name in messages. */
export function evaluatingLayers(
  { composition, operator }: Layers,
  action: ResponseAction,
): (readonly [Layer, string])[] {
  return (
    [
      [composition, "compositionPolicy"],
      [operator, "operator policy (--sandbox-policy-file)"],
    ] as const
  ).flatMap(([layer, author]) =>
    layer && evaluates(layer.policy, action) ? [[layer, author] as const] : [],
  );
}

/** Whether a layer permits a request under every spelling of its kind. */
export async function permitsResponse(
  layer: Layer,
  question: ResponseQuestion,
): Promise<boolean> {
  if (!("kind" in question)) return await layer.permits(question);
  const isList =
    question.action === "requireResource" && question.name === null;
  const { kinds } = layer.policy.responseRules;
  for (const kind of spellingsOf(question.kind, kinds, isList))
    if (!(await layer.permits({ ...question, kind }))) return false;
  return true;
}
