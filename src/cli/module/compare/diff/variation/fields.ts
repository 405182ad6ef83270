/** Compares the values that a field, and each field below it, has in repeated calls. */
import { isDeepStrictEqual } from "node:util";

import type { JsonValue } from "@bufbuild/protobuf";

import { isSecretField } from "../../../../../function/index.js";
import { appendFieldPath } from "../../../../../util/formats/field-path.js";
import { isJsonObject } from "../../../../../util/formats/json.js";
import { objectOrEmpty } from "../../../../files/objects/fields.js";
import type { Difference, UnstableField } from "../differences.js";
import { mapSides, SIDES } from "../../sides.js";
import {
  alignItems,
  hasSwappedPair,
  hasVaryingOrder,
  itemsOf,
  type Member,
  membersOf,
  unorderedText,
} from "./alignment.js";
import { countDeviating, isSignificant } from "./evidence.js";
import { compareGenerated } from "./generated.js";
import {
  allValues,
  areEqual,
  callsOf,
  mapValues,
  type Observations,
  restartsOf,
  valuesOf,
  varyingSides,
} from "./observations.js";

/** Collects the results for all fields. */
export interface Found {
  /** Whether both sides had the same clock and random numbers in each round. */
  readonly isSeeded: boolean;
  readonly differences: Difference[];
  readonly unstable: UnstableField[];
}

export type Location = Omit<Difference, "change" | "new" | "old" | "reason">;

type Value = JsonValue | undefined;
type Varies = UnstableField["varies"];

/** Stands for a random value in a report, because it is often a password. */
const VARIES = "(varies)";

/**
 * Recurses to leaf values, even in added or removed subtrees, because a Secret can be nested
 * anywhere.
 */
export function compareField(
  values: Observations<Value>,
  location: Location,
  found: Found,
): void {
  const calls = callsOf(values);
  const all = allValues(calls);
  if (areEqual(all) || agreeInEachRound(calls, found)) return;
  if (hasVaryingPresence(values, location, found)) return;
  const present = all.filter((one) => one !== undefined);
  if (!all.some(hasMembers)) compareLeaf(values, location, found);
  else if (present.every(isJsonObject)) compareObjects(values, location, found);
  else if (present.every(Array.isArray)) compareLists(values, location, found);
  else if (!reportVariation(mapValues(calls, typeOf), "value", location, found))
    for (const kept of SIDES)
      compareField(
        mapValues(values, (one, side) => (side === kept ? one : undefined)),
        location,
        found,
      );
}

/** Reports a field or resource that a side returns only sometimes, and returns whether it is one. */
export function hasVaryingPresence(
  values: Observations<unknown>,
  location: Location,
  found: Found,
): boolean {
  const isPresent = mapValues(values, (one) => one !== undefined);
  const calls = callsOf(isPresent);
  if (areEqual(allValues(calls))) return false;
  return (
    agreeInEachRound(callsOf(values), found) ||
    reportVariation(calls, "presence", location, found) ||
    isChosenAtStartup(isPresent, "presence", location, found)
  );
}

/** Compares the varying names of a member that both sides have. */
export function compareNames(
  { names }: Member<unknown>,
  location: Location,
  found: Found,
): void {
  if (names === undefined) return;
  const calls = callsOf(names);
  if (!allValues(calls).includes(undefined) && !agreeInEachRound(calls, found))
    reportGenerated(calls, "name", location, found);
}

function compareObjects(
  values: Observations<Value>,
  location: Location,
  found: Found,
): void {
  const objects = mapValues(values, (one) => objectOrEmpty(one));
  const all = allValues(objects);
  for (const member of membersOf(objects, () => "key")) {
    const child = {
      ...below(location, member.name),
      isSecret:
        location.isSecret ||
        member.names !== undefined ||
        all.some((one) => isSecretField(one, member.name)),
    };
    compareField(member.values, child, found);
    compareNames(member, child, found);
  }
}

function compareLists(
  values: Observations<Value>,
  location: Location,
  found: Found,
): void {
  const lists = mapValues(values, (one) => (Array.isArray(one) ? one : []));
  const { orders, sorted } = alignItems(lists);
  const calls = callsOf(orders);
  const shuffling = (some: typeof orders) =>
    SIDES.filter((side) => hasVaryingOrder(valuesOf(some)[side]));
  const sides = shuffling(orders);
  if (sides.length === 0) {
    // More restarts may still show that each side chose its order at startup.
    const needs = hasVaryingOrder(allValues(calls))
      ? "restarts"
      : location.needs;
    const isReordered = areEqual(allValues(callsOf(lists)).map(unorderedText));
    const reorderedList = isReordered && { reorderedList: location.field };
    compareItems(lists, { ...location, needs, ...reorderedList }, found);
    return;
  }
  const [first, second] = shuffling(calls);
  if (first !== undefined && second === undefined)
    found.differences.push(
      changeInVariation(
        location,
        `its order varies only in ${first}`,
        isSignificant(countDeviating(valuesOf(calls)[first]), calls.old.length),
      ),
    );
  else if (second !== undefined && hasSwappedPair(valuesOf(orders)))
    found.differences.push({
      ...changeInVariation(location, "two items are always swapped", true),
      needs: "restarts",
    });
  else
    found.unstable.push({
      ...location,
      varies: "order",
      sides,
      cause: "order",
    });
  compareItems(sorted, location, found);
}

function compareItems(
  lists: Observations<readonly JsonValue[]>,
  location: Location,
  found: Found,
): void {
  for (const [at, item] of itemsOf(lists).entries()) {
    compareField(item, below(location, at), found);
  }
}

function below(location: Location, segment: number | string): Location {
  const field = appendFieldPath(location.field, segment);
  return { ...location, field, path: [...location.path, segment] };
}

function compareLeaf(
  values: Observations<Value>,
  location: Location,
  found: Found,
): void {
  const calls = callsOf(values);
  const shown = mapSides(valuesOf(calls), (own) =>
    areEqual(own) ? own[0] : VARIES,
  );
  if (shown.old === undefined || shown.new === undefined) {
    const change = shown.old === undefined ? "added" : "removed";
    found.differences.push({ ...location, change, ...shown });
  } else if (varyingSides(calls).length === SIDES.length) {
    reportGenerated(calls, "value", location, found);
  } else if (
    !reportVariation(calls, "value", location, found) &&
    !isChosenAtStartup(values, "value", location, found)
  ) {
    found.differences.push({ ...location, change: "changed", ...shown });
  }
}

/**
 * Reports variation on one side as a difference, and on both as an unstable field. Returns false if
 * nothing varies.
 */
function reportVariation(
  calls: Observations<unknown>,
  varies: Varies,
  location: Location,
  found: Found,
): boolean {
  const sides = varyingSides(calls);
  const [side, other] = sides;
  if (side === undefined) return false;
  if (other !== undefined)
    found.unstable.push({ ...location, varies, sides, cause: "unknown" });
  else
    found.differences.push(
      changeInVariation(
        location,
        `its ${varies} varies only in ${side}`,
        isSignificant(countDeviating(valuesOf(calls)[side]), calls.old.length),
      ),
    );
  return true;
}

/** Whether restarts explain why two stable values differ. If so, it reports the field. */
function isChosenAtStartup(
  values: Observations<Value>,
  varies: Varies,
  location: Location,
  found: Found,
): boolean {
  const restarts = restartsOf(values);
  if (restarts.old.length > 1 && agreeInEachRound(restarts, found)) return true;
  const sides = varyingSides(restarts);
  if (sides.length === 0) return false;
  const isValue =
    varies === "value" && !allValues(restarts).includes(undefined);
  if (isValue && sides.length === SIDES.length)
    reportGenerated(
      restarts,
      varies,
      { ...location, needs: "restarts" },
      found,
    );
  // A server does not restart, so it is unknown whether its value is generated too.
  else found.unstable.push({ ...location, varies, sides, cause: "startup" });
  return true;
}

function reportGenerated(
  values: Observations<Value>,
  varies: Varies,
  location: Location,
  found: Found,
): void {
  const result = compareGenerated(values);
  if (result.kind !== "different") {
    // The bytes of an unknown field may hold any number of stable values.
    const cause = location.part === "unknown" ? "unknown" : result.kind;
    found.unstable.push({ ...location, varies, sides: SIDES, cause });
    return;
  }
  found.differences.push({
    ...changeInVariation(
      location,
      `its generated ${varies}s differ in ${result.property}`,
      isSignificant(result.outliers, values.old.length),
    ),
    ...(!result.isRandom && mapSides(valuesOf(values), ([first]) => first)),
  });
}

function changeInVariation(
  location: Location,
  reason: string,
  isCertain: boolean,
): Difference {
  return {
    ...location,
    change: "changed",
    old: undefined,
    new: undefined,
    reason,
    needs: location.needs ?? (isCertain ? undefined : "calls"),
  };
}

function agreeInEachRound(
  observations: Observations<unknown>,
  { isSeeded }: Found,
): boolean {
  const values = valuesOf(observations);
  return isSeeded && isDeepStrictEqual(values.old, values.new);
}

function hasMembers(value: Value): boolean {
  return typeof value === "object" && Object.keys(value ?? {}).length > 0;
}

function typeOf(value: Value): string {
  if (Array.isArray(value)) return "list";
  return isJsonObject(value) ? "object" : "scalar";
}
