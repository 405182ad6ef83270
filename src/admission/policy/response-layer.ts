import type { AuthorizationRequest } from "../cedar/actions.js";
import type { CompiledPolicy, DecisionMode } from "../cedar/policy.js";
import {
  type ResponseAction,
  responseActions,
} from "../cedar/rules/response-rules.js";
import type { Confinement } from "./confinement.js";
import type { Layers } from "./grant.js";
import { type Layer, modeOf } from "./layer.js";
import { spellingsOf } from "./resource-kind.js";

/** An authorization request about a module's response. */
export type ResponseActionRequest = Extract<
  AuthorizationRequest,
  { action: ResponseAction }
>;

/** The policy layers that evaluate a response. */
export interface ResponseLayers extends Layers {
  /** Whether every action needs a `permit` in the compositionPolicy, as in the restricted profile. */
  readonly isDefaultDeny: boolean;
  /** The default that applies before the layers; null = none does. */
  readonly confinement: Confinement | null;
}

/** A layer that evaluates one action. */
export interface EvaluatingLayer {
  readonly layer: Layer;
  readonly mode: DecisionMode;
  /** The layer's name in messages. */
  readonly displayName: string;
}

/** Whether a policy has a rule about responses. */
export function hasResponseRules(policy: CompiledPolicy): boolean {
  return responseActions.some((action) => modeOf(policy, action) !== null);
}

/** The layers that evaluate an action, the compositionPolicy first. */
export function evaluatingLayers(
  { composition, operator, isDefaultDeny }: ResponseLayers,
  action: ResponseAction,
): EvaluatingLayer[] {
  return (
    [
      [composition, "compositionPolicy", isDefaultDeny],
      [operator, "operator policy (--sandbox-policy-file)", false],
    ] as const
  ).flatMap(([layer, displayName, needsPermit]): EvaluatingLayer[] => {
    if (layer === null) return [];
    const mode = needsPermit ? "allow-list" : modeOf(layer.policy, action);
    return mode === null ? [] : [{ layer, mode, displayName }];
  });
}

/** Whether a layer permits a request under every spelling of its kind. */
export async function permitsResponse(
  { layer, mode }: EvaluatingLayer,
  request: ResponseActionRequest,
): Promise<boolean> {
  if (!("kind" in request)) return await layer.permits(request, mode);
  const isList =
    request.action === "requireResource" && request.labels !== null;
  const { kinds } = layer.policy.responseRules;
  for (const kind of spellingsOf(request.kind, kinds, isList))
    if (!(await layer.permits({ ...request, kind }, mode))) return false;
  return true;
}
