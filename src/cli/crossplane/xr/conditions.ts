import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { type Condition, Status } from "../../../gen/run_function_pb.js";
import { objectOrEmpty } from "../../files/objects/fields.js";
import { isJsonObject } from "../../../util/formats/json.js";

/**
 * A fixed `lastTransitionTime`: the field is required, and requests and output must be
 * deterministic.
 */
const FIXED_TIME = "2024-01-01T00:00:00Z";

/** Conditions that only Crossplane sets. */
export const SYSTEM_CONDITIONS: readonly string[] = [
  "Ready",
  "Synced",
  "Healthy",
  "Responsive",
  "UpToDate",
];

/** Reports that Crossplane's watch circuit breaker is not throttling the XR. */
const CLOSED_CIRCUIT = condition("Responsive", "True", "WatchCircuitClosed");
/** Reports a successful reconcile. */
export const RECONCILED = condition("Synced", "True", "ReconcileSuccess");
export const DELETING = condition("Ready", "False", "Deleting");

/** Creates an XR condition. */
export function condition(
  type: string,
  status: "True" | "False" | "Unknown",
  reason: string,
  message = "",
): JsonObject {
  const optionalMessage = message === "" ? {} : { message };
  return {
    type,
    status,
    reason,
    ...optionalMessage,
    lastTransitionTime: FIXED_TIME,
  };
}

/** Converts the conditions that functions returned, ignoring system conditions. */
export function functionConditions(
  conditions: readonly Condition[],
): JsonObject[] {
  return conditions
    .filter(({ type }) => !SYSTEM_CONDITIONS.includes(type))
    .map(({ type, status, reason, message }) =>
      condition(type, statusText(status), reason, message),
    );
}

/** Returns the conditions that an XR has at the start of a reconcile. */
export function storedConditions(xr: JsonObject): JsonObject[] {
  const { conditions } = objectOrEmpty(xr["status"]);
  const metadata = objectOrEmpty(xr["metadata"]);
  return withConditions(conditions, [CLOSED_CIRCUIT], metadata);
}

/**
 * Replaces the condition of each type or appends it, as Crossplane does.
 * @param metadata supplies `observedGeneration`, if it has a generation
 */
export function withConditions(
  existing: JsonValue | undefined,
  conditions: readonly JsonObject[],
  metadata: JsonObject = {},
): JsonObject[] {
  const { generation } = metadata;
  const merged = Array.isArray(existing)
    ? existing.filter((item) => isJsonObject(item))
    : [];
  for (const each of conditions) {
    const condition = {
      ...each,
      ...(generation !== undefined && { observedGeneration: generation }),
    };
    const at = merged.findIndex(({ type }) => type === each["type"]);
    const found = merged[at];
    if (found === undefined) merged.push(condition);
    else if (!isSame(found, condition)) merged[at] = condition;
  }
  return merged;
}

/** Normalizes transition times for output, because they would be noise in a diff. */
export function withFixedTimes(
  conditions: readonly JsonObject[],
): JsonObject[] {
  return conditions.map((each) => ({
    ...each,
    lastTransitionTime: FIXED_TIME,
  }));
}

/** Whether two conditions are equal apart from their transition time. */
function isSame(a: JsonObject, b: JsonObject): boolean {
  const generations = [a["observedGeneration"], b["observedGeneration"]];
  return (
    ["status", "reason", "message"].every(
      (field) => (a[field] ?? "") === (b[field] ?? ""),
    ) &&
    (generations.includes(undefined) || generations[0] === generations[1])
  );
}

function statusText(status: Condition["status"]): "True" | "False" | "Unknown" {
  if (status === Status.CONDITION_TRUE) return "True";
  return status === Status.CONDITION_FALSE ? "False" : "Unknown";
}
