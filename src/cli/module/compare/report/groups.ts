/**
 * Groups a fleet's changes into the lines of its report.
 *
 * 1. One topic is a field in any resource, an action on one kind of resource, or a message.
 * 2. Indexes, and the keys and words that vary by XR, are not part of a topic.
 * 3. A topic's values are repeated ones, one XR's exceptions, or data that differs for most XRs.
 * 4. Each value has a line. If one of those three classes has too many, they share a line.
 */
import { compare } from "../../../common/compare-strings.js";
import { groupBy, type NonEmpty } from "./group-by.js";
import { parseXrName } from "../samples.js";
import { byRank, type Change, countXrs, valueOf } from "./changes.js";
import { findPatterns, type Pattern } from "./patterns.js";

/** The changes of one line. */
export interface Group {
  readonly changes: NonEmpty<Change>;
  readonly pattern: Pattern;
  readonly valueClass: ValueClass;
}

type ValueClass = "repeated" | "exception" | "data";

/** The changes of a topic that have one value. */
type Value = NonEmpty<Change>;

/** The names that a value may contain. */
type Names = Readonly<Record<"xr" | "resource" | "namespace", string>>;

const REMOVABLE_NAMES: readonly (readonly (keyof Names)[])[] = [
  [],
  ["xr"],
  ["xr", "resource"],
  ["xr", "resource", "namespace"],
];
const MAX_LINES_PER_CLASS = 10;
const MAX_LABEL_LINES_PER_CLASS = 3;

/** Returns the groups by rank, by field or kind, and then the rarest first. */
export function groupChanges(changes: readonly Change[]): Group[] {
  const patterns = findPatterns(changes);
  const patternOf = (change: Change) => patterns.get(change) ?? [];
  const topics = groupBy(changes, (one) =>
    JSON.stringify([one.rank, patternOf(one), actionOf(one)]),
  );
  return [...topics.values()]
    .flatMap((topic) => [...classesOf(groupByValue(topic))])
    .flatMap(([valueClass, values]) =>
      linesOf(values).map((line) => ({ line, valueClass })),
    )
    .map(({ line, valueClass }) => ({
      changes: line,
      valueClass,
      pattern: patternOf(line[0]),
      subject: subjectOf(line[0], patternOf(line[0])),
      xrs: countXrs(line),
    }))
    .sort(
      (a, b) =>
        byRank(a.changes[0], b.changes[0]) ||
        compare(a.subject, b.subject) ||
        a.xrs - b.xrs,
    );
}

function subjectOf(change: Change, pattern: Pattern): string {
  if (change.type === "field") return pattern.join(".");
  return change.type === "resource" ? (change.kind ?? "") : "";
}

function actionOf(change: Change): unknown[] {
  switch (change.type) {
    case "field":
      return [change.part, change.description, change.variant];
    case "resource":
      return [change.kind, change.verb, change.effect?.consequence];
    case "message":
      return [change.label];
  }
}

/** Values count as one if they differ only in the name of their XR, resource or namespace. */
function groupByValue(topic: readonly Change[]): Value[] {
  // A name also occurs by chance, so it is removed only if that merges values.
  const groupings = REMOVABLE_NAMES.map((removed) =>
    groupBy(topic, (one) => {
      const names = namesOf(one);
      return withoutNames(
        fullValueOf(one),
        removed.map((which) => names[which]),
      );
    }),
  );
  const fewest = groupings.reduce((a, b) => (b.size < a.size ? b : a));
  return [...fewest.values()];
}

function fullValueOf(change: Change): string {
  const detail = change.type === "resource" ? change.effect?.detail : "";
  return `${valueOf(change)} ${detail ?? ""}`;
}

function namesOf(change: Change): Names {
  const { name, namespace } = parseXrName(change.origin.name);
  const resource = change.type === "field" ? (change.name ?? "") : "";
  return { xr: name, resource, namespace };
}

function withoutNames(text: string, names: readonly string[]): string {
  return names
    .filter(({ length }) => length > 2)
    .flatMap((name) => [name, name.replaceAll("-", "_")])
    .reduce((rest, name) => rest.replaceAll(name, "\0"), text);
}

function classesOf(values: readonly Value[]): Map<ValueClass, NonEmpty<Value>> {
  const xrsAt = (some: readonly Value[]) =>
    new Map(
      [...groupBy(some.flat(), locationOf)].map(([location, changes]) => [
        location,
        countXrs(changes),
      ]),
    );
  const isRepeated = (value: Value) => countXrs(value) > 1;
  const repeated = xrsAt(values.filter(isRepeated));
  const unique = xrsAt(values.filter((one) => !isRepeated(one)));
  const classOf = (value: Value): ValueClass => {
    if (isRepeated(value)) return "repeated";
    const location = locationOf(value[0]);
    return (unique.get(location) ?? 0) > (repeated.get(location) ?? 0)
      ? "data"
      : "exception";
  };
  return groupBy(values, classOf);
}

/** One field may be data in one kind or list item, and have a common value in another. */
function locationOf(change: Change): string {
  if (change.type !== "field") return "";
  const indexes = change.path.filter((key) => typeof key === "number");
  return JSON.stringify([change.kind, indexes]);
}

function linesOf([first, ...rest]: NonEmpty<Value>): NonEmpty<Change>[] {
  const max =
    first[0].rank === "label" ? MAX_LABEL_LINES_PER_CLASS : MAX_LINES_PER_CLASS;
  return rest.length < max ? [first, ...rest] : [[...first, ...rest.flat()]];
}
