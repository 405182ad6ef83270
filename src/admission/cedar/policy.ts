import type { DialRules, RequestScope } from "../../common/ports.js";
import type {
  ActionName,
  PolicyLayer,
  AuthorizationRequest,
} from "./actions.js";
import type { Lift } from "./rules/lifting-permits.js";
import type { ResponseRules } from "./rules/response-rules.js";

/** The maximum size of a policy, in UTF-8 bytes. */
export const maxPolicyBytes = 1024 * 1024;

/** The Cedar principal: the observed XR. Its fields are empty when there is no XR. */
export interface Principal {
  /** The XR's namespace, falling back to its claim's namespace. */
  readonly namespace: string;
  readonly xrKind: string;
  readonly claimKind: string;
}

/** A policy that parses, type-checks and can be evaluated. Frozen. */
export interface CompiledPolicy {
  readonly text: string;
  /** The hex SHA-256 of `text`, which identifies the policy in caches. */
  readonly hash: string;
  /** 0 = the policy is empty or has only comments. */
  readonly ruleCount: number;
  /** Warnings about rules that never apply or that apply to everything, one line each. */
  readonly warnings: readonly string[];
  /** Further warnings, which do not apply under the restricted profile. */
  readonly defaultAllowWarnings: readonly string[];
  /** Actions that at least one rule names as `action ==` or `action in`. */
  readonly scopedActions: ReadonlySet<ActionName>;
  /** Whether a `requireSignature` rule has a condition on `context.lacksKeys`. */
  readonly readsLacksKeys: boolean;
  readonly responseRules: ResponseRules;
  /** The CIDR lists compiled from the policy's `dialAddress` rules; `forbid` takes precedence. */
  readonly dialAddress: DialRules;
}

/** The result of compiling a policy. `message` is one line, usually from Cedar. */
export type CompileResult =
  | { readonly kind: "ok"; readonly policy: CompiledPolicy }
  | { readonly kind: "error"; readonly message: string };

/**
 * `allow-list` is Cedar's own evaluation: a request needs a `permit`. `deny-list` allows a request
 * unless one of the action's {@link ResponseRules.denyLists} rules matches.
 */
export type DecisionMode = "allow-list" | "deny-list";

export interface Decision {
  readonly allowed: boolean;
  /**
   * The IDs of the deciding rules, then of the rules that failed to evaluate; at most 32. An ID is
   * the rule's `@id("…")`, escaped and truncated to 120 characters, or `policy<n>` by position.
   */
  readonly rules: readonly string[];
  /** Set if a matching `permit` lifts the default for tenants. */
  readonly lift?: Lift;
}

/**
 * Runs Cedar in worker threads. Identical jobs are shared, and a queued job is dropped when no
 * caller waits for it.
 */
export interface PolicyEngine {
  /**
   * Compiles a policy. Results, including failures, are cached by layer and text. Composition
   * policies have their own queue, shortest first, so they delay nothing else. An operator policy
   * goes to the front of its queue.
   * @param layer default `composition`
   * @param waiter the function request that waits for the result; null (the default) means no
   * deadline
   * @throws AdmissionError policy-unavailable when Cedar cannot be started, its queue is full, or
   * the request ends first
   */
  compile(
    text: string,
    layer?: PolicyLayer,
    waiter?: RequestScope | null,
  ): Promise<CompileResult>;
  /**
   * Evaluates an authorization request. It is allowed if a `permit` matches and no `forbid` matches
   * or fails to evaluate. A request that Cedar cannot represent is denied. `requireSignature` fails
   * closed: if Cedar cannot represent the request or fails, the signature is required.
   * @param waiter as for `compile`
   * @param mode default `allow-list`
   * @throws AdmissionError policy-unavailable as for `compile`, and when Cedar returns no decision
   */
  decide(
    policy: CompiledPolicy,
    principal: Principal,
    request: AuthorizationRequest,
    waiter?: RequestScope | null,
    mode?: DecisionMode,
  ): Promise<Decision>;
  /** Idempotent. */
  close(): Promise<void>;
}
