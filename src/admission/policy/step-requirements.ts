/** Predicts, without the objects, whether a tenant's module may receive its step's own `requirements`. */
import { quoted } from "../../common/errors.js";
import { actions } from "../cedar/actions.js";
import { liftOf } from "../cedar/rules/lifting-permits.js";
import { isOtherNamespace } from "./confinement.js";
import { liftingPermits } from "./lifts.js";
import {
  createObjectCheck,
  mayRequire,
  type RequiredObject,
  UNNAMED_NAMESPACE,
} from "./required-objects.js";
import type { RequiredResource } from "./required-resources.js";
import type { ResponseLayers } from "./response-layer.js";

/** An entry of a step's `requirements.requiredResources`. */
export type StepRequirement = Pick<
  RequiredResource,
  "key" | "kind" | "name" | "labels" | "namespace"
>;

export interface RequirementRefusal {
  readonly message: string;
  /** Whether every matching object is refused, whatever its name, labels and scope. */
  readonly isCertain: boolean;
}

const action = "requireResource";

/** Lists the requirements that can select an object for which the server refuses the call. */
export async function requirementRefusals(
  requirements: readonly StepRequirement[],
  tenantNamespace: string,
  layers: ResponseLayers,
): Promise<RequirementRefusal[]> {
  const check = createObjectCheck(tenantNamespace, layers);
  const refusals: RequirementRefusal[] = [];
  for (const { key, kind, name, labels, namespace } of requirements) {
    if (kind === null) continue;
    const object: RequiredObject = {
      kind,
      name: name ?? "",
      namespace: namespace ?? (name === null ? UNNAMED_NAMESPACE : ""),
      labels: () => labels ?? [],
    };
    const isHidden =
      layers.isDefaultDeny &&
      !(await mayRequire(object, tenantNamespace, layers));
    const refusal = isHidden ? null : await check(object);
    if (refusal === null) continue;

    const widest = liftOf(liftingPermits(layers, action), kind);
    const isOutside = isOtherNamespace(namespace ?? "", tenantNamespace);
    const selector = actions[action].describe(
      { action, kind, name, labels, namespace },
      `requirement ${quoted(key, 253)}`,
    );
    const where =
      name === null && namespace === null ? " in any namespace" : "";
    refusals.push({
      message: `the step requires ${selector}${where}, ${refusal.reason}: remove the requirement, or, ${refusal.remedy}`,
      isCertain: widest === null || (widest === "named" && isOutside),
    });
  }
  return refusals;
}
