import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { type Condition, Status } from "../../../gen/run_function_pb.js";
import { objectOrEmpty } from "../../files/fields.js";
import { isJsonObject } from "../../../util/json.js";

/** What stands for now: the field is required, and equal inputs must make equal requests and outputs. */
const NOW = "2024-01-01T00:00:00Z";

/** Conditions that only Crossplane sets. */
const SYSTEM_CONDITIONS = new Set([
  "Ready",
  "Synced",
  "Healthy",
  "Responsive",
  "UpToDate",
]);

/** That Crossplane has not stopped listening to a composite resource that changes all the time. */
const CLOSED_CIRCUIT = condition("Responsive", "True", "WatchCircuitClosed");
/** That Crossplane has done with a composite resource what there was to do. */
export const RECONCILED = condition("Synced", "True", "ReconcileSuccess");

/** A condition of a composite resource. */
export function condition(
  type: string,
  status: "True" | "False" | "Unknown",
  reason: string,
  message = "",
): JsonObject {
  const told = message === "" ? {} : { message };
  return { type, status, reason, ...told, lastTransitionTime: NOW };
}

/** The conditions that functions returned, but for those that are not theirs. */
export function functionConditions(
  conditions: readonly Condition[],
): JsonObject[] {
  return conditions
    .filter(({ type }) => !SYSTEM_CONDITIONS.has(type))
    .map(({ type, status, reason, message }) =>
      condition(type, statusText(status), reason, message),
    );
}

/** The conditions that a composite resource has when Crossplane turns to it. */
export function storedConditions(xr: JsonObject): JsonObject[] {
  const { conditions } = objectOrEmpty(xr["status"]);
  const metadata = objectOrEmpty(xr["metadata"]);
  return withConditions(conditions, [CLOSED_CIRCUIT], metadata);
}

/**
 * Puts each condition where the one of its type is, else at the end, as Crossplane does.
 * @param about the metadata of the object whose generation they are about; empty = of none
 */
export function withConditions(
  existing: JsonValue | undefined,
  conditions: readonly JsonObject[],
  about: JsonObject = {},
): JsonObject[] {
  const { generation } = about;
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

/** Conditions as they are printed: whenever they came about, it is noise in a comparison. */
export function printed(conditions: readonly JsonObject[]): JsonObject[] {
  return conditions.map((each) => ({ ...each, lastTransitionTime: NOW }));
}

/** A condition that says nothing new stays as it is. */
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
