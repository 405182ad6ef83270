/** Finds the parts of a tenant's response that nothing restricts. Used for warnings. */
import type { PolicyLayer } from "../cedar/actions.js";
import type { CompiledPolicy } from "../cedar/policy.js";
import {
  type ConfinedAction,
  confinedActions,
  type LiftingPermit,
} from "../cedar/rules/lifting-permits.js";
import { type Exposure, exposures } from "../cedar/rules/response-rules.js";
import { type Confinement, DEFAULT_KIND } from "./confinement.js";
import { liftingPermitsIn } from "./lifts.js";

/** The exposure that the default for tenants closes by restricting an action. */
const CONFINED_EXPOSURES: Readonly<Record<ConfinedAction, Exposure>> = {
  composeResource: "namespaces",
  requireResource: "required resources",
};

/** Lists the exposures that neither a policy nor the default for tenants restricts. */
export function unrestrictedExposures(
  { composition, operator }: Record<PolicyLayer, CompiledPolicy | null>,
  confinement: Confinement | null,
): Exposure[] {
  const isClosed = (action: ConfinedAction) =>
    confinement !== null &&
    [
      ...liftingPermitsIn("composition", composition, action),
      ...liftingPermitsIn("operator", operator, action),
    ].every((permit) => !permit.isOpen || repeatsDefault(permit, confinement));
  const restricted = [
    ...confinedActions
      .filter(isClosed)
      .map((action) => CONFINED_EXPOSURES[action]),
    ...(composition?.responseRules.restricted ?? []),
    ...(operator?.responseRules.restricted ?? []),
  ];
  return exposures.filter((exposure) => !restricted.includes(exposure));
}

/** Whether a `permit` names only what a namespaced XR's module may add anyway. */
function repeatsDefault(
  { lift, names }: LiftingPermit,
  { isClaim }: Confinement,
): boolean {
  return (
    !isClaim && lift === "named" && names.size === 1 && names.has(DEFAULT_KIND)
  );
}
