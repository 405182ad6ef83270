/** Checks a step's own `requirements` against the default for tenants and the restricted profile, without the objects. */
import {
  type Admission,
  type AdmittedInput,
  type CompositeResource,
  type RequirementRefusal,
  resourceKindOf,
} from "../../admission/index.js";
import type { Logger } from "../../common/ports.js";
import { scopeOfKind } from "../crossplane/kinds.js";
import type { Selector } from "./composition.js";

/** A step, with the XR that it runs for. */
export interface RequiringStep {
  readonly input: AdmittedInput;
  /** Null if unknown. */
  readonly xr: CompositeResource | null;
  readonly requirements: Iterable<readonly [string, Selector]>;
}

/** Lists the requirements that can select an object for which the server refuses the call. */
export function refusedRequirements(
  { input, requirements, xr }: RequiringStep,
  { admission, logger }: { admission: Admission; logger: Logger },
): Promise<readonly RequirementRefusal[]> {
  return admission.requirementRefusals(
    input,
    xr,
    Array.from(
      requirements,
      ([key, { apiVersion, kind, match, namespace }]) => ({
        key,
        kind: resourceKindOf(apiVersion, kind),
        name: match.kind === "name" ? match.name : null,
        labels: match.kind === "labels" ? [...match.labels] : null,
        namespace: namespace || null,
        scope: scopeOfKind(apiVersion, kind, null),
      }),
    ),
    logger,
  );
}
