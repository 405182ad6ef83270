import type { DialRules, Logger, RequestScope } from "../../common/ports.js";
import type { ActionName, Question } from "../cedar/actions.js";
import type {
  CompiledPolicy,
  DecisionMode,
  PolicyEngine,
  Principal,
} from "../cedar/policy.js";

/** One policy, asked on behalf of one request. */
export interface Layer {
  /** By default, whether some `permit` matches and no `forbid` does. */
  permits(question: Question, mode?: DecisionMode): Promise<boolean>;
  /** Whether some rule names the action: `action == …` or `action in […]`. */
  scopes(action: ActionName): boolean;
  /** Which addresses it opens or closes. */
  readonly dialAddress: DialRules;
  readonly policy: CompiledPolicy;
}

/** On whose behalf policies are asked. */
export interface Asker {
  readonly engine: PolicyEngine;
  readonly logger: Logger;
  /** The request that waits for the answers; null = nobody is in a hurry. */
  readonly scope: RequestScope | null;
}

/** Ties a policy to who asks; every decision is logged at debug level with the rules that made it. */
export function createLayer(
  name: "composition" | "operator",
  policy: CompiledPolicy,
  principal: Principal,
  { engine, logger, scope }: Asker,
): Layer {
  return {
    async permits(question, mode) {
      const { allowed, rules } = await engine.decide(
        policy,
        principal,
        question,
        scope,
        mode,
      );
      const decision = { layer: name, question, allowed, rules };
      logger.debug(decision, "policy decision");
      scope?.witness?.decided(decision);
      return allowed;
    },
    scopes: (action) => policy.scopedActions.has(action),
    dialAddress: policy.dialAddress,
    policy,
  };
}

/**
 * How a policy evaluates an action that it allows by default; null = no rule targets the action, so
 * it is unrestricted.
 */
export function modeOf(
  { scopedActions, responseRules }: CompiledPolicy,
  action: ActionName,
): DecisionMode | null {
  if (scopedActions.has(action)) return "allow-list";
  return action in responseRules.denyLists ? "deny-list" : null;
}
