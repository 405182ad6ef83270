/**
 * The default that keeps a tenant's module in its namespace, for a step without the restricted
 * profile. Crossplane reads and applies objects with its own permissions, so it would do for the module
 * what RBAC denies the tenant. See docs/tenants.md.
 */
import type { ComposeResourceRequest } from "../cedar/actions.js";
import type { CompiledPolicy } from "../cedar/policy.js";
import type { Exposure } from "../cedar/rules/response-rules.js";
import { type CompositeResource, textOf } from "../composite.js";
import type { AdmittedInput } from "../input.js";
import { isUnsafeKind } from "./unsafe-kinds.js";

/** The actions that the default restricts, and the exposure that this closes. */
export const confinedExposures = {
  composeResource: "namespaces",
  requireResource: "required resources",
} as const satisfies Record<string, Exposure>;

export type ConfinedAction = keyof typeof confinedExposures;

const confinedActions: readonly ConfinedAction[] = [
  "composeResource",
  "requireResource",
];

export interface Confinement {
  /** Whether the XR derives from a claim. Otherwise it is namespaced. */
  readonly isClaim: boolean;
  /** The actions that no `permit` names, in either policy. */
  readonly actions: readonly ConfinedAction[];
}

/** Crossplane copies this label to nested XRs, which have no `claimRef`. */
const CLAIM_LABEL = ["metadata", "labels", "crossplane.io/claim-namespace"];

/**
 * Returns the default that applies to a step's module; null = none does.
 * @param xr null if unknown, in which case it is assumed to be namespaced
 */
export function confinementOf(
  input: AdmittedInput,
  xr: CompositeResource | null,
  policies: readonly (CompiledPolicy | null)[],
): Confinement | null {
  if (input.profile || !isPulledForXr(input)) return null;
  const isClusterScoped = xr !== null && xr.namespace === "";
  if (isClusterScoped && !derivesFromClaim(xr)) return null;
  return {
    isClaim: isClusterScoped,
    actions: confinedActions.filter(
      (action) =>
        !policies.some((one) => one?.responseRules.permitted.includes(action)),
    ),
  };
}

/** The parts of an authorization request that the default reads. */
export type ConfinedRequest =
  | Pick<ComposeResourceRequest, "action" | "kind" | "change" | "target">
  | { readonly action: "requireResource" };

/**
 * Returns the end of a refusal, with its reason and remedy; null if the default allows the request.
 * @param request for `requireResource`, a resource selector. Schemas stay readable.
 */
export function confinementRefusal(
  confinement: Confinement | null,
  request: ConfinedRequest,
): string | null {
  const { action } = request;
  if (!confinement?.actions.includes(action)) return null;
  const reason = reasonOf(request, confinement.isClaim);
  if (reason === null) return null;
  return `which no policy permits (${action}): ${reason}; to allow it, add a permit that names ${action} to the compositionPolicy or the operator policy`;
}

function reasonOf(request: ConfinedRequest, isClaim: boolean): string | null {
  if (request.action === "requireResource")
    return "Crossplane would use its own permissions to read it for the tenant, in any namespace";
  if (request.target === "composite") return null;
  if (isClaim)
    return "Crossplane would use its own permissions to apply it for the tenant, and does not confine a claim's resources to its namespace";
  return request.change !== "remove" && isUnsafeKind(request.kind)
    ? "Crossplane would use its own permissions to apply it for the tenant, and this kind can reach other namespaces"
    : null;
}

/** A tenant can only choose among Path modules, but can write an OCI or HTTP module. */
export function isPulledForXr({
  module,
  replacesFrom,
}: AdmittedInput): boolean {
  const type = module.kind === "from" ? module.type : replacesFrom;
  return type !== undefined && type !== "Path";
}

/** Crossplane 1 sets the label to "" on the nested XRs of an XR without a claim. */
function derivesFromClaim(xr: CompositeResource): boolean {
  return xr.claim.namespace !== "" || textOf(xr.field(CLAIM_LABEL)) !== "";
}
