import { isDeepStrictEqual } from "node:util";

import {
  type ConditionChange,
  isJsonObject,
  type JsonValue,
} from "../../admission/index.js";
import { Status, Target } from "../../gen/run_function_pb.js";
import { FunctionError } from "../error.js";
import { decodeValue } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import {
  bytesValues,
  decodeKey,
  int32At,
  longKeyReason,
  maxKeyChars,
  tooManyOccurrences,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import {
  maxScannedFields,
  responseField,
} from "../response/response-fields.js";
import { bodyOf } from "../state/resource.js";
import type { Part } from "../protobuf/same-struct.js";

/** Field numbers of Condition. */
const conditionField = { type: 1, status: 2, target: 5 } as const;

/**
 * The `conditions` of a response, in order.
 * @throws FunctionError wire-malformed, also when there are too many
 */
export function readConditions(response: Uint8Array): ConditionChange[] {
  const conditions: ConditionChange[] = [];
  const whole = { start: 0, end: response.length };
  for (const range of bytesValues(response, whole, responseField.conditions)) {
    if (conditions.length === maxScannedFields)
      throw tooManyOccurrences("conditions", maxScannedFields);
    conditions.push(readCondition(response, range));
  }
  return conditions;
}

/**
 * The entries of the desired composite resource's `status.conditions` that differ. Crossplane applies
 * that status, so it is a second way to set a condition.
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function statusConditionChanges(
  before: Part,
  after: Part,
): ConditionChange[] {
  const [old, now] = [statusConditions(before), statusConditions(after)];
  const types = new Set([...now.keys(), ...old.keys()]);
  return [...types].flatMap((type) => {
    const entries = now.get(type);
    if (isDeepStrictEqual(entries, old.get(type))) return [];
    // A removed condition is evaluated as status Unknown.
    return (entries ?? [null]).map((entry) => {
      const status = isJsonObject(entry) ? entry["status"] : undefined;
      return {
        type,
        status: status === "True" || status === "False" ? status : "Unknown",
        target: "composite",
      };
    });
  });
}

function readCondition(bytes: Uint8Array, range: WireRange): ConditionChange {
  let type: WireRange = { start: 0, end: 0 };
  let status = 0;
  let target = 0;
  const reader = new WireReader(bytes, range);
  while (reader.next()) {
    switch (reader.fieldNumber * 8 + reader.wireType) {
      case conditionField.type * 8 + wireType.bytes:
        type = reader.value();
        break;
      case conditionField.status * 8 + wireType.varint:
        status = int32At(bytes, reader.value());
        break;
      case conditionField.target * 8 + wireType.varint:
        target = int32At(bytes, reader.value());
    }
  }
  return {
    type: decodeKey(bytes, type),
    status: statusNames.get(status) ?? "Unknown",
    target:
      target === Target.COMPOSITE_AND_CLAIM ? "compositeAndClaim" : "composite",
  };
}

const statusNames = new Map<number, ConditionChange["status"]>([
  [Status.CONDITION_TRUE, "True"],
  [Status.CONDITION_FALSE, "False"],
]);

/** Groups the XR's `status.conditions` by type, because the list may repeat a type. */
function statusConditions(composite: Part): Map<string, JsonValue[]> {
  const byType = new Map<string, JsonValue[]>();
  const { bytes, pieces } = bodyOf(composite);
  const found = findValue(bytes, pieces, ["status", "conditions"]);
  if (found.kind === "missing") return byType;
  const list: JsonValue = decodeValue(bytes, found.pieces, {
    subject: "status.conditions of the desired composite resource",
    maxDepth: 32,
    maxValues: maxScannedFields,
  });
  for (const entry of Array.isArray(list) ? (list as JsonValue[]) : []) {
    const value = isJsonObject(entry) ? entry["type"] : undefined;
    const type = typeof value === "string" ? value : "";
    if (type.length > maxKeyChars)
      throw new FunctionError("wire-malformed", longKeyReason(type));
    const entries = byType.get(type);
    if (entries) entries.push(entry);
    else byType.set(type, [entry]);
  }
  return byType;
}
