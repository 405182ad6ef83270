/**
 * Pairs list items and composed resources across responses when their order or names vary, so that
 * their content can still be compared.
 */
import { isDeepStrictEqual } from "node:util";

import type { JsonValue } from "@bufbuild/protobuf";

import type { Resource } from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { compare } from "../../common/compare-strings.js";
import { textOrEmpty } from "../../files/fields.js";
import { type Both, mapSides, SIDES } from "./sides.js";

type List = readonly JsonValue[];
type Resources = Readonly<Record<string, Resource>>;

/** Whether sorting makes one side's lists more alike. Their items may have varying fields too. */
export function hasVaryingOrder(lists: readonly List[]): boolean {
  if (lists.length < 2) return false;
  const spread = ([first, ...others]: JsonValue[][]) =>
    others.reduce((sum, other) => sum + distance(first, other), 0);
  const items = lists.map((list) => list.map(canonical));
  return spread(items.map((list) => sortedByContent(list))) < spread(items);
}

/** Sorts items in an order that does not depend on the order of their own keys and lists. */
export function sortedByContent<T>(
  items: readonly T[],
  contentOf = (item: T) => item as JsonValue,
): T[] {
  return items
    .map((item) => ({ item, key: JSON.stringify(canonical(contentOf(item))) }))
    .sort((a, b) => compare(a.key, b.key))
    .map(({ item }) => item);
}

const VARYING_NAME = /^\(varying name: .* \d+\)$/su;

/** Whether {@link withStableNames} chose this name. */
export function isVaryingName(name: string): boolean {
  return VARYING_NAME.test(name);
}

/**
 * Numbers the resources whose names vary, such as `(varying name: Job 1)`. It does so only for a
 * kind of which each side always returns the same number: otherwise their presence varies too.
 */
export function withStableNames(
  responses: Both<readonly Resources[]>,
): Both<readonly Resources[]> {
  const isStable = (name: string) =>
    SIDES.some((side) =>
      responses[side].every((one) => Object.hasOwn(one, name)),
    );
  const varying = (resources: Resources) =>
    Object.entries(resources).filter(([name]) => !isStable(name));
  const hasStableCount = (kind: string) =>
    SIDES.every((side) => {
      const counts = responses[side].map(
        (one) => varying(one).filter(([, it]) => kindOf(it) === kind).length,
      );
      return new Set(counts).size === 1;
    });
  const kinds = new Set(
    [...responses.old, ...responses.new].flatMap((one) =>
      varying(one).map(([, resource]) => kindOf(resource)),
    ),
  );
  const renamedKinds = [...kinds].filter(hasStableCount);
  const renamed = (resources: Resources): Resources => {
    const result = new Map(Object.entries(resources));
    for (const kind of renamedKinds) {
      const own = varying(resources).filter(([, it]) => kindOf(it) === kind);
      const sorted = sortedByContent(own, ([, it]) => it.resource ?? {});
      for (const [index, [name, resource]] of sorted.entries()) {
        result.delete(name);
        result.set(`(varying name: ${kind} ${index + 1})`, resource);
      }
    }
    return Object.fromEntries(result);
  };
  return renamedKinds.length === 0
    ? responses
    : mapSides(responses, (all) => all.map(renamed));
}

export function kindOf(resource: Resource | undefined): string {
  return textOrEmpty(resource?.resource?.["kind"]);
}

function canonical(value: JsonValue): JsonValue {
  if (Array.isArray(value))
    return value
      .map(canonical)
      .sort((a, b) => compare(JSON.stringify(a), JSON.stringify(b)));
  if (!isJsonObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value)
      .sort(([a], [b]) => compare(a, b))
      .map(([name, member]) => [name, canonical(member)]),
  );
}

/** The number of values that differ. */
function distance(a: unknown, b: unknown): number {
  if (isDeepStrictEqual(a, b)) return 0;
  if (!(a instanceof Object && b instanceof Object)) return 1;
  const left = new Map(Object.entries(a));
  const right = new Map(Object.entries(b));
  let sum = 0;
  for (const name of new Set([...left.keys(), ...right.keys()]))
    sum += distance(left.get(name), right.get(name));
  return sum;
}
