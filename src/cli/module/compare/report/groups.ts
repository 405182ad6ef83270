/**
 * Groups a fleet's changes into the lines of its report.
 *
 * 1. One topic is a field in any resource, an action on one kind of resource, or a message.
 * 2. Indexes, keys that vary by XR, and the quoted or numbered words of a message are not part of it.
 * 3. A topic has a line for each new value, resource name or message.
 * 4. Beyond ten of those, the common ones and the exceptions are named, and the others counted.
 */
import { compare } from "../../../common/compare-strings.js";
import { groupBy, type NonEmpty } from "../../../common/group-by.js";
import { byRank, type Change, type FieldChange } from "./changes.js";

/** The changes of one line. */
export interface Group {
  readonly changes: NonEmpty<Change>;
  /** One change for each value that the line names. */
  readonly examples: NonEmpty<Change>;
  /** The path that a field's changes share. */
  readonly pattern: Pattern;
}

/** A field's path, with null for any index and `*` for any key. */
export type Pattern = readonly (string | null)[];

/** The changes of a topic that have one value. */
type Value = NonEmpty<Change>;

/** More values or keys than this are data, not cases that a reader can tell apart. */
const MAX_CASES = 10;
/** A value or key is common if one in this many XRs has it. */
const COMMON_SHARE = 10;
/** Keys in camel case below these are a schema's fields, however few XRs change each. */
const SCHEMA_PARENTS: readonly Pattern[number][] = [
  "spec",
  "forProvider",
  "initProvider",
];

/** Returns the groups by rank and field, and then the rarest first. */
export function groupChanges(changes: readonly Change[]): Group[] {
  const patterns = findPatterns(changes.filter((one) => one.type === "field"));
  const patternOf = (change: Change) => patterns.get(change) ?? [];
  const topics = groupBy(changes, (one) =>
    JSON.stringify(topicOf(one, patternOf(one))),
  );
  return [...topics.values()]
    .flatMap(splitByValue)
    .map((line) => ({
      ...line,
      pattern: patternOf(line.changes[0]),
      xrs: countXrs(line.changes),
    }))
    .sort(
      (a, b) =>
        byRank(a.changes[0], b.changes[0]) ||
        compare(a.pattern.join("."), b.pattern.join(".")) ||
        a.xrs - b.xrs,
    );
}

/** Keeps the first of many notes that differ only in their values. */
export function foldSimilar(notes: readonly string[]): string[] {
  return [...groupBy(notes, withoutValues).values()].flatMap((similar) =>
    similar.length <= MAX_CASES
      ? similar
      : [`${similar[0]} (and ${similar.length - 1} similar)`],
  );
}

function topicOf(change: Change, pattern: Pattern): unknown[] {
  switch (change.type) {
    case "field":
      return [change.rank, pattern, change.part, change.remark, change.variant];
    case "resource":
      return [
        change.rank,
        change.kind,
        change.verb,
        change.effect?.consequence,
      ];
    case "message":
      return [
        change.rank,
        change.label,
        withoutValues(withoutNames(change, 1)),
      ];
  }
}

export function valueOf(change: Change): string {
  switch (change.type) {
    case "field":
      return change.values?.new ?? "";
    case "resource":
      return change.name ?? change.part;
    case "message":
      return change.text;
  }
}

/** Finds the keys that vary by XR, from the root of each path to its end. */
function findPatterns(changes: readonly FieldChange[]): Map<Change, Pattern> {
  const patterns = new Map<Change, Pattern>();
  function visit(siblings: readonly FieldChange[], parent: Pattern): void {
    const keyOf = ({ path }: FieldChange) => {
      const key = path[parent.length];
      return typeof key === "string" ? key : null;
    };
    for (const one of siblings)
      if (one.path.length === parent.length) patterns.set(one, parent);
    const deeper = siblings.filter(({ path }) => path.length > parent.length);
    const byKey = [
      ...groupBy(deeper, (one) => JSON.stringify(keyOf(one))).values(),
    ];
    const total = countXrs(deeper);
    const rare = byKey.filter(
      (same) =>
        mayVary(keyOf(same[0]), parent) &&
        countXrs(same) * COMMON_SHARE < total,
    );
    const varying = new Set(
      rare.length > MAX_CASES && countXrs(rare.flat()) > MAX_CASES ? rare : [],
    );
    for (const same of byKey)
      if (!varying.has(same)) visit(same, [...parent, keyOf(same[0])]);
    if (varying.size > 0) visit([...varying].flat(), [...parent, "*"]);
  }
  for (const ofPart of groupBy(changes, ({ part }) => part).values())
    visit(ofPart, []);
  return patterns;
}

function mayVary(key: string | null, parent: Pattern): boolean {
  if (key === null) return false;
  return !(
    SCHEMA_PARENTS.includes(parent.at(-1) ?? null) &&
    /^[a-z][A-Za-z\d]*$/u.test(key)
  );
}

function splitByValue(topic: readonly Change[]): Omit<Group, "pattern">[] {
  const values = groupByValue(topic);
  if (values.length <= MAX_CASES) return values.map(ownLine);
  const total = countXrs(topic);
  const isCommon = (value: Value) => countXrs(value) * COMMON_SHARE >= total;
  const common = values.filter(isCommon);
  const rare = values.filter((one) => !isCommon(one));
  const exceptions = findExceptions(rare, common.flat());
  const others = rare.filter((one) => !exceptions.has(one));
  return [
    ...[...exceptions].map(ownLine),
    ...sharedLine(others, 1),
    ...(common.length <= MAX_CASES
      ? common.map(ownLine)
      : sharedLine(common, Infinity)),
  ];
}

/** Narrows the rare values until they are few enough to be exceptions. */
function findExceptions(
  rare: readonly Value[],
  common: readonly Change[],
): Set<Value> {
  const locationOf = (one: Change) =>
    one.type === "field" ? JSON.stringify([one.kind, one.field]) : "";
  const commonLocations = new Set(common.map(locationOf));
  const ofOneXr = rare.filter((one) => countXrs(one) === 1);
  const besideCommon = ofOneXr.filter(([one]) =>
    commonLocations.has(locationOf(one)),
  );
  const max = Math.max(MAX_CASES, countXrs(common) / COMMON_SHARE);
  return new Set(
    [rare, ofOneXr, besideCommon].find(({ length }) => length <= max),
  );
}

function ownLine(value: Value): Omit<Group, "pattern"> {
  return { changes: value, examples: [value[0]] };
}

function sharedLine(
  [first, ...rest]: readonly Value[],
  maxExamples: number,
): Omit<Group, "pattern">[] {
  if (first === undefined) return [];
  const named = rest.slice(0, maxExamples - 1).map(([one]) => one);
  return [
    { changes: [...first, ...rest.flat()], examples: [first[0], ...named] },
  ];
}

/** Values that derive from the name of their XR, resource or namespace count as one. */
function groupByValue(topic: readonly Change[]): Value[] {
  const groupings = [0, 1, 2, 3].map((count) =>
    groupBy(topic, (one) => withoutNames(one, count)),
  );
  const fewest = groupings.reduce((a, b) => (b.size < a.size ? b : a));
  return [...fewest.values()];
}

/** Removes the first `count` of a change's names from its value. */
function withoutNames(change: Change, count: number): string {
  const [xr = "", ...namespace] = change.origin.name
    .split("/")
    .slice(1)
    .reverse();
  const resource = change.type === "field" ? (change.name ?? "") : "";
  // A short name also occurs by chance.
  return [xr, resource, ...namespace]
    .slice(0, count)
    .filter(({ length }) => length > 2)
    .reduce((rest, name) => rest.replaceAll(name, "*"), valueOf(change));
}

function withoutValues(message: string): string {
  const words = message.replace(/"[^"]*"/gu, "*").split(" ");
  return words.map((word) => (/[\d*]/u.test(word) ? "*" : word)).join(" ");
}

function countXrs(changes: readonly Change[]): number {
  return new Set(changes.map(({ origin }) => origin.name)).size;
}
