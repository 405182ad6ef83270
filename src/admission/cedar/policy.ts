import type { DialRules, RequestScope } from "../../common/ports.js";
import type { ActionName, PolicyLayer, Question } from "./actions.js";
import type { ResponseRules } from "./response-rules.js";

/** How long a policy may be, in bytes of UTF-8. */
export const maxPolicyBytes = 1024 * 1024;

/** Who asks: the observed XR; empty strings without one. */
export interface Principal {
  /** Its own, and without one its claim's. */
  readonly namespace: string;
  readonly xrKind: string;
  readonly claimKind: string;
}

/** A policy that parses, type-checks and can be evaluated. Frozen. */
export interface CompiledPolicy {
  readonly text: string;
  /** SHA-256 of `text` in hex: equal policies are one. */
  readonly hash: string;
  /** 0 = it has no rule, only comments at most. */
  readonly ruleCount: number;
  /** What its author may not have meant, a line each: rules that never apply, or apply to everything. */
  readonly warnings: readonly string[];
  /** Actions that at least one rule names as `action ==` or `action in`. */
  readonly scopedActions: ReadonlySet<ActionName>;
  readonly responseRules: ResponseRules;
  /** What its `dialAddress` rules say; `forbid` wins. */
  readonly dialAddress: DialRules;
}

/** What came of compiling a policy; `message` is one line, made of Cedar's own words. */
export type CompileResult =
  | { readonly kind: "ok"; readonly policy: CompiledPolicy }
  | { readonly kind: "error"; readonly message: string };

/**
 * `allow-list` is Cedar's own evaluation: a request needs a `permit`. `deny-list` allows a request
 * unless one of the action's {@link ResponseRules.denyLists} rules matches.
 */
export type DecisionMode = "allow-list" | "deny-list";

/** A layer's answer. */
export interface Decision {
  readonly allowed: boolean;
  /**
   * Ids of the rules that decided, then of those that failed to evaluate, 32 at most: `@id("…")`,
   * escaped and cut to 120 characters, or `policy<n>` by position.
   */
  readonly rules: readonly string[];
}

/** Cedar, out of harm's way. Work is done for all who ask for it, and only while somebody waits. */
export interface PolicyEngine {
  /**
   * Compiles a policy, or recalls the result: equal texts are compiled once for a layer, failures
   * included. Compositions' policies wait for each other, the shortest first, and nothing else waits
   * for them; an operator's goes before all that waits.
   * @param layer default composition
   * @param waiter the request it is for; null, the default, waits as long as it takes
   * @throws AdmissionError policy-unavailable when Cedar cannot be started, too much waits for it, or
   *   the request ends first
   */
  compile(
    text: string,
    layer?: PolicyLayer,
    waiter?: RequestScope | null,
  ): Promise<CompileResult>;
  /**
   * Whether a policy permits something: some `permit` matches, no `forbid` does, and no `forbid`
   * fails to evaluate. What Cedar cannot be asked is not permitted; a signature is then required,
   * and also where Cedar gives no answer.
   * @param waiter as for `compile`
   * @param mode default allow-list
   * @throws AdmissionError policy-unavailable as for `compile`, and when Cedar gives no answer
   */
  decide(
    policy: CompiledPolicy,
    principal: Principal,
    question: Question,
    waiter?: RequestScope | null,
    mode?: DecisionMode,
  ): Promise<Decision>;
  /** Idempotent. */
  close(): Promise<void>;
}
