import type { DialRules, Logger, RequestScope } from "../../common/ports.js";
import type { ActionName, AuthorizationRequest } from "../cedar/actions.js";
import type {
  CompiledPolicy,
  DecisionMode,
  PolicyEngine,
  Principal,
} from "../cedar/policy.js";

/** One policy, bound to the principal of one function request. */
export interface Layer {
  /** Evaluates a request. The default mode allows it if a `permit` matches and no `forbid` does. */
  permits(request: AuthorizationRequest, mode?: DecisionMode): Promise<boolean>;
  /** Whether some rule names the action: `action == …` or `action in […]`. */
  scopes(action: ActionName): boolean;
  /** The IP ranges that the policy allows or blocks. */
  readonly dialAddress: DialRules;
  readonly policy: CompiledPolicy;
}

/** The dependencies of a policy evaluation. */
export interface EvaluationContext {
  readonly engine: PolicyEngine;
  readonly logger: Logger;
  /** The function request that waits for the decision; null = no deadline. */
  readonly scope: RequestScope | null;
}

/** Binds a policy to a principal. Logs each decision and its deciding rules at debug level. */
export function createLayer(
  name: "composition" | "operator",
  policy: CompiledPolicy,
  principal: Principal,
  { engine, logger, scope }: EvaluationContext,
): Layer {
  return {
    async permits(request, mode) {
      const { allowed, rules } = await engine.decide(
        policy,
        principal,
        request,
        scope,
        mode,
      );
      // The target of a module's HTTP request may contain a secret.
      const shown =
        "sent" in request ? { ...request, sent: undefined } : request;
      const decision = { layer: name, request: shown, allowed, rules };
      logger.debug(decision, "policy decision");
      scope?.observer?.policyEvaluated(decision);
      return allowed;
    },
    scopes: (action) => policy.scopedActions.has(action),
    dialAddress: policy.dialAddress,
    policy,
  };
}

/**
 * Returns the decision mode for an action that is allowed by default; null = no rule targets the
 * action, so it is unrestricted.
 */
export function modeOf(
  { scopedActions, responseRules }: CompiledPolicy,
  action: ActionName,
): DecisionMode | null {
  if (scopedActions.has(action)) return "allow-list";
  return action in responseRules.denyLists ? "deny-list" : null;
}
