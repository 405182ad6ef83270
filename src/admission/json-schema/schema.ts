import type { JsonValue } from "../../util/formats/json.js";
import { quoted } from "../../common/errors.js";
import { fail, type Failure } from "./failure.js";
import type { Format } from "./formats.js";
import type { InstanceLocation } from "./location.js";
import type { Budget } from "./budget.js";

/**
 * The property names and indexes of a value that some keyword evaluated; null when they are not
 * tracked. `unevaluatedProperties` and `unevaluatedItems` apply to the rest.
 */
export type Evaluated = Set<string | number> | null;

/** A compiled keyword. Returns the failure, or null if the value is valid. */
export type Check = (
  value: JsonValue,
  location: InstanceLocation,
  budget: Budget,
  evaluated: Evaluated,
) => Failure | null;

/** A compiled schema. Its checks are in evaluation order. */
export interface Schema {
  readonly checks: Check[];
  /** The schema's `format`, if any. A mismatch produces a warning, not a failure. */
  readonly formats: (readonly [name: string, matches: Format])[];
}

/**
 * Validates a value against a schema.
 * @param evaluated receives the properties or items that the schema evaluated, if the value is
 * valid
 * @throws WorkExceeded
 */
export function evaluate(
  schema: Schema,
  value: JsonValue,
  location: InstanceLocation,
  budget: Budget,
  evaluated: Evaluated,
): Failure | null {
  budget.enter();
  const mark = budget.mark();
  const own: Evaluated = budget.tracksEvaluated ? new Set() : null;
  for (const check of schema.checks) {
    budget.spend(1);
    const failure = check(value, location, budget, own);
    if (failure !== null) {
      budget.rollback(mark);
      budget.leave();
      return failure;
    }
  }
  if (budget.warnings !== null)
    collectFormatWarnings(schema, value, location, budget);
  budget.leave();
  if (own !== null && evaluated !== null) {
    budget.spend(own.size);
    for (const key of own) evaluated.add(key);
  }
  return null;
}

function collectFormatWarnings(
  { formats }: Schema,
  value: JsonValue,
  location: InstanceLocation,
  budget: Budget,
): void {
  if (typeof value !== "string") return;
  for (const [name, matches] of formats) {
    budget.spendChars(value.length);
    if (matches(value)) continue;
    budget.warnings?.push(
      fail(location, () => `does not match format ${quoted(name)}`),
    );
  }
}
