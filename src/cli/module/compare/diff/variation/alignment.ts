/**
 * Pairs list items, map entries and composed resources across responses when their order or names
 * vary, so that their content can still be compared.
 */
import type { JsonValue } from "@bufbuild/protobuf";

import { compare } from "../../../../common/compare-strings.js";
import { type Both, mapSides, SIDES } from "../../sides.js";
import { commonItems, equallyFrequent } from "./evidence.js";
import {
  allValues,
  areEqual,
  callsOf,
  mapValues,
  type Observations,
  valuesOf,
} from "./observations.js";

/** A list's items, each identified by the part of its content that all responses share. */
type Order = readonly string[];

interface Alignment<T> {
  readonly orders: Observations<Order>;
  /** The lists in an order that does not depend on their own, nor on random fields. */
  readonly sorted: Observations<T[]>;
}

export function alignItems<T>(lists: Observations<readonly T[]>): Alignment<T> {
  const flattened = mapValues(lists, (list) =>
    list.map((item) => ({ item, leaves: leavesOf(item).sort() })),
  );
  const shared = equallyFrequent(
    allValues(flattened).map((list) => list.flatMap(({ leaves }) => leaves)),
  );
  const keyed = mapValues(flattened, (list) =>
    list.map(({ item, leaves }) => ({
      item,
      key: leaves.filter((leaf) => shared.has(leaf)).join(),
      content: leaves.join(),
    })),
  );
  return {
    orders: mapValues(keyed, (list) => list.map(({ key }) => key)),
    sorted: mapValues(keyed, (list) =>
      list
        .toSorted(
          (a, b) => compare(a.key, b.key) || compare(a.content, b.content),
        )
        .map(({ item }) => item),
    ),
  };
}

/** Whether two of the lists have the same items in different orders. */
export function hasVaryingOrder(orders: readonly Order[]): boolean {
  const distinct = (all: readonly Order[]) =>
    new Set(all.map((one) => one.join("\n"))).size;
  return distinct(orders) > distinct(orders.map((one) => one.toSorted()));
}

/** A text that is equal for two values if they differ only in the order of their lists. */
export function unorderedText(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  if (Array.isArray(value))
    return `[${value.map(unorderedText).sort().join()}]`;
  const members = Object.entries(value).map(
    ([name, member]) => `${JSON.stringify(name)}:${unorderedText(member)}`,
  );
  return `{${members.sort().join()}}`;
}

/** Whether an item always precedes another on one side, and always follows it on the other. */
export function hasSwappedPair(orders: Both<readonly Order[]>): boolean {
  const keys = [...commonItems([...orders.old, ...orders.new])];
  const positions = mapSides(orders, (own) =>
    own.map((order) => new Map(order.map((key, at) => [key, at]))),
  );
  const precedes = (own: Map<string, number>[], a: string, b: string) =>
    own.every((one) => (one.get(a) ?? 0) < (one.get(b) ?? 0));
  return keys.some((a) =>
    keys.some(
      (b) => precedes(positions.old, a, b) && precedes(positions.new, b, a),
    ),
  );
}

/**
 * Pairs list items by index after dropping the common suffix, so that one insertion does not mark
 * every later item as changed.
 */
export function itemsOf(
  given: Observations<readonly JsonValue[]>,
): Observations<JsonValue | undefined>[] {
  const lists = mapValues(given, (list) => [...list]);
  const compared = allValues(callsOf(lists));
  const longest = () => Math.max(...compared.map(({ length }) => length));
  while (longest() > 0 && areEqual(compared.map((list) => list.at(-1))))
    for (const list of allValues(lists)) list.pop();
  return Array.from({ length: longest() }, (_, at) =>
    mapValues(lists, (list) => list[at]),
  );
}

export interface Member<T> {
  /** The member's name, or a label such as `(varying name: Job 1)`. */
  readonly name: string;
  readonly values: Observations<T | undefined>;
  /** The real names, if `name` is a label. */
  readonly names?: Observations<string | undefined>;
}

type Members<T> = Observations<Readonly<Record<string, T>>>;

/**
 * Pairs the members of maps, sorted by name. Those whose names vary are paired by content, if each
 * side always has the same number of their kind. Otherwise, their presence varies.
 */
export function membersOf<T>(
  maps: Members<T>,
  kindOf: (member: T) => string,
): Member<T>[] {
  const keys = mapValues(callsOf(maps), (one) => Object.keys(one));
  const stable = mapSides(valuesOf(keys), commonItems);
  const varying = mapValues(maps, (one) =>
    Object.entries(one).filter(
      ([name]) => !stable.old.has(name) && !stable.new.has(name),
    ),
  );
  const kinds = allValues(callsOf(varying)).flatMap((entries) =>
    entries.map(([, member]) => kindOf(member)),
  );
  const labelled = [...new Set(kinds)].flatMap((kind) =>
    labelledMembers(
      mapValues(varying, (all) => all.filter(([, it]) => kindOf(it) === kind)),
      kind,
    ),
  );
  const paired = new Set(labelled.flatMap(({ names }) => allValues(names)));
  const named = [...new Set(allValues(keys).flat())]
    .filter((name) => !paired.has(name))
    .map((name) => ({
      name,
      values: mapValues(maps, (one) =>
        Object.hasOwn(one, name) ? one[name] : undefined,
      ),
    }));
  return [...named, ...labelled].sort((a, b) => compare(a.name, b.name));
}

function labelledMembers<T>(
  entries: Observations<readonly (readonly [string, T])[]>,
  kind: string,
): Required<Member<T>>[] {
  const counts = valuesOf(mapValues(callsOf(entries), ({ length }) => length));
  if (!SIDES.every((side) => areEqual(counts[side]))) return [];
  const { sorted } = alignItems(entries);
  const length = Math.max(...counts.old, ...counts.new);
  return Array.from({ length }, (_, at) => ({
    name: `(varying name: ${kind} ${at + 1})`,
    names: mapValues(sorted, (all) => all[at]?.[0]),
    values: mapValues(sorted, (all) => all[at]?.[1]),
  }));
}

/** Each scalar with its path. The paths have no indexes, so the order of nested lists is ignored. */
function leavesOf(value: unknown, path = ""): string[] {
  if (Array.isArray(value))
    return value.flatMap((item) => leavesOf(item, `${path}[]`));
  if (typeof value !== "object" || value === null)
    return [`${path}=${JSON.stringify(value)}`];
  return Object.entries(value).flatMap(([name, member]) =>
    leavesOf(member, `${path}.${name}`),
  );
}
