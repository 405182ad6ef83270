import type { JsonObject } from "@bufbuild/protobuf";

import { Ready, type State, Target } from "../../gen/run_function_pb.js";
import { objectOrEmpty, without } from "../files/objects/fields.js";
import { withExactIntegers } from "../files/objects/rounded.js";
import {
  condition,
  DELETING,
  functionConditions,
  RECONCILED,
  storedConditions,
  withConditions,
  withFixedTimes,
} from "../crossplane/xr/conditions.js";
import { referencesTo } from "../crossplane/xr/identity.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import { withOwnFields } from "../crossplane/xr/own-fields.js";
import { isDeleting } from "../crossplane/xr/deletion.js";
import type { PipelineOutcome } from "../pipeline/pipeline.js";
import { compare } from "../common/compare-strings.js";

/**
 * Returns the XR with only the fields that a pipeline determines: its status and `resourceRefs`.
 * @param full include all fields of the input XR, not just its name
 */
export function compositeResource(
  { xr, isLegacy }: RenderInputs,
  outcome: PipelineOutcome,
  composed: readonly JsonObject[],
  full: boolean,
): JsonObject {
  const { apiVersion, kind, name, namespace } = xr;
  const written = full ? withExactIntegers(xr) : {};
  return {
    ...written,
    apiVersion,
    kind,
    metadata: full
      ? without(objectOrEmpty(written["metadata"]), "managedFields")
      : { name, ...(namespace !== "" && { namespace }) },
    spec: withOwnFields(written["spec"], isLegacy, {
      resourceRefs: referencesTo(composed, xr),
    }),
    status: newStatus(outcome, xr.object, isLegacy),
  };
}

/**
 * The pipeline's status replaces the previous one, except for conditions, which Crossplane carries
 * over.
 */
function newStatus(
  { desired, conditions }: PipelineOutcome,
  xr: JsonObject,
  isLegacy: boolean,
): JsonObject {
  const status = objectOrEmpty(desired.composite?.resource?.["status"]);
  const returned = functionConditions(conditions);
  const forClaim = conditions
    .filter(({ target }) => target === Target.COMPOSITE_AND_CLAIM)
    .map(({ type }) => type)
    .filter((type) => returned.some((each) => each["type"] === type));
  return {
    ...status,
    // Only legacy XRs have claims.
    ...(isLegacy &&
      forClaim.length > 0 && { claimConditionTypes: [...new Set(forClaim)] }),
    conditions: withFixedTimes(
      withConditions(status["conditions"], [
        ...storedConditions(xr),
        ...returned,
        RECONCILED,
        isDeleting(xr) ? DELETING : readyCondition(desired),
      ]),
    ),
  };
}

function readyCondition({ composite, resources }: State): JsonObject {
  const creating = (message = "") =>
    condition("Ready", "False", "Creating", message);
  const ready = composite?.ready ?? Ready.UNSPECIFIED;
  if (ready === Ready.FALSE) return creating();
  const waiting = Object.keys(resources)
    .filter((name) => resources[name]?.ready !== Ready.TRUE)
    .toSorted(compare);
  return ready !== Ready.TRUE && waiting.length > 0
    ? creating(`Unready resources: ${firstThree(waiting)}`)
    : condition("Ready", "True", "Available");
}

function firstThree(names: readonly string[]): string {
  if (names.length > 3) {
    return `${names.slice(0, 3).join(", ")}, and ${names.length - 3} more`;
  }
  const [a, b, c] = names;
  return c === undefined
    ? names.join(", ")
    : `${a ?? ""}, ${b ?? ""}, and ${c}`;
}
