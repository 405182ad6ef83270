import { FunctionError } from "../error.js";
import { findEntryKey, type FieldBudget } from "../protobuf/map-entry.js";
import { maxScannedFields, responseField } from "./response-fields.js";
import { WireReader, wireType, type WireRange } from "../protobuf/wire.js";

/**
 * Whether a response requires resources or schemas under keys that its request lacks, which means
 * that Crossplane will call the function again. A key is present even if nothing matched its
 * selector. Also true if either message is malformed or exceeds the scan limit.
 */
export function hasUnmetRequirements(
  response: Uint8Array,
  request: Uint8Array,
): boolean {
  try {
    const names = requiredKeys(response);
    return names.size > 0 && !providesAll(request, names);
  } catch (thrown) {
    if (thrown instanceof FunctionError && thrown.code === "wire-malformed")
      return true;
    throw thrown;
  }
}

/** Maps each field number of Requirements to the number of the request field that satisfies it. */
const requestFieldByRequirement: ReadonlyMap<number, number> = new Map([
  // extra_resources → extra_resources, resources → required_resources, schemas → required_schemas.
  [1, 6],
  [2, 8],
  [3, 9],
]);
const requirementRequestFields: ReadonlySet<number> = new Set(
  requestFieldByRequirement.values(),
);

/**
 * The keys that a response requires, each prefixed with the number of the request field that
 * satisfies it.
 */
function requiredKeys(response: Uint8Array): Set<string> {
  const names = new Set<string>();
  const budget = { fields: maxScannedFields };
  for (const field of bytesFields(response, budget)) {
    if (field.fieldNumber !== responseField.requirements) continue;
    for (const entry of bytesFields(response, budget, field.value())) {
      const requestFieldNumber = requestFieldByRequirement.get(
        entry.fieldNumber,
      );
      if (requestFieldNumber === undefined) continue;
      names.add(
        qualifiedKey(requestFieldNumber, response, entry.value(), budget),
      );
    }
  }
  return names;
}

/** Deletes the keys that `request` provides from `names`, and returns whether none remain. */
function providesAll(request: Uint8Array, names: Set<string>): boolean {
  const budget = { fields: maxScannedFields };
  for (const entry of bytesFields(request, budget)) {
    if (!requirementRequestFields.has(entry.fieldNumber)) continue;
    names.delete(
      qualifiedKey(entry.fieldNumber, request, entry.value(), budget),
    );
    if (names.size === 0) return true;
  }
  return false;
}

/**
 * A map entry's key with its field number. Keys are compared as bytes, so invalid UTF-8 is not an
 * error.
 */
function qualifiedKey(
  requestFieldNumber: number,
  bytes: Uint8Array,
  entry: WireRange,
  budget: FieldBudget,
): string {
  const key = findEntryKey(bytes, entry, budget);
  if (key === undefined) throw tooManyFields();
  const text = Buffer.from(bytes.subarray(key.start, key.end));
  return `${requestFieldNumber}/${text.toString("latin1")}`;
}

/**
 * Iterates over the length-delimited fields. Yields the same reader each time, so do not retain it.
 */
function* bytesFields(
  bytes: Uint8Array,
  budget: FieldBudget,
  range?: WireRange,
): Generator<WireReader, void, undefined> {
  const reader = new WireReader(bytes, range);
  while (reader.next()) {
    if (budget.fields === 0) throw tooManyFields();
    budget.fields -= 1;
    if (reader.wireType === wireType.bytes) yield reader;
  }
}

function tooManyFields(): FunctionError {
  return new FunctionError("wire-malformed", "it has too many fields");
}
