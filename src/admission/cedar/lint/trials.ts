import type { PolicyJson } from "@cedar-policy/cedar-wasm";

import type { AuthorizationRequest } from "../actions.js";
import type { Cedar } from "../cedar.js";
import type { Principal } from "../policy.js";
import type { Verdict } from "../worker/messages.js";

/** A policy that is being compiled, and that can evaluate sample requests. */
export interface Trials {
  readonly cedar: Cedar;
  readonly rules: readonly PolicyJson[];
  /** False once the samples have used their share of the compile time. */
  hasTimeLeft(): boolean;
  decide(principal: Principal, request: AuthorizationRequest): Verdict;
  /** Whether the `permit` at a position matches. Cheaper than a decision of a large policy. */
  matches(
    position: number,
    principal: Principal,
    request: AuthorizationRequest,
  ): boolean;
}

export interface RuleProblem {
  readonly position: number;
  readonly message: string;
}
