/**
 * Tests whether two samples of random values come from different generators. Each test counts
 * outliers: values of one side with a property that no value of the other side has. Frequencies are
 * not compared, because those of a Go map's orders differ between processes.
 */
import { type Both, mapSides } from "../../sides.js";

/** A comparison makes thousands of tests, so each must be very unlikely to fail by chance. */
const SIGNIFICANCE = 1e-8;

export interface Interval {
  readonly min: number;
  readonly max: number;
}

/** Fisher's exact test: whether chance cannot explain that all outliers are on one side. */
export function isSignificant(outliers: number, callsPerSide: number): boolean {
  let probability = 1;
  for (let drawn = 0; drawn < outliers; drawn += 1)
    probability *= (callsPerSide - drawn) / (2 * callsPerSide - drawn);
  return probability < SIGNIFICANCE;
}

/** Whether outliers are so frequent that more calls can make them significant. */
export function isSuspicious(outliers: number, callsPerSide: number): boolean {
  return outliers >= Math.max(4, callsPerSide / 16);
}

/** The traits of each value of each side. */
type Traits = Both<readonly Iterable<unknown>[]>;

/** The most values that share a trait which the other side never has. */
export function countExclusive(traits: Traits): number {
  return inBothDirections(mapSides(traits, frequencies), (own, other) =>
    largest([...own].map(([trait, count]) => (other.has(trait) ? 0 : count))),
  );
}

/** The most values that lack a trait which the other side always has. */
export function countLacking(traits: Traits): number {
  const total = traits.old.length;
  return inBothDirections(mapSides(traits, frequencies), (own, other) =>
    largest(
      [...other]
        .filter(([, count]) => count === total)
        .map(([trait]) => total - (own.get(trait) ?? 0)),
    ),
  );
}

/** The most values that are above, or below, all values of the other side. */
export function countOutOfRange(values: Both<readonly Interval[]>): number {
  return inBothDirections(values, (own, other) => {
    const lowest = Math.min(...other.map(({ min }) => min));
    const highest = Math.max(...other.map(({ max }) => max));
    return Math.max(
      own.filter(({ max }) => max < lowest).length,
      own.filter(({ min }) => min > highest).length,
    );
  });
}

/** The number of values that differ from the most frequent one. */
export function countDeviating(values: readonly unknown[]): number {
  const counts = frequencies(values.map((one) => [JSON.stringify(one)]));
  return values.length - largest([...counts.values()]);
}

export function largest(counts: readonly number[]): number {
  return counts.reduce((most, count) => Math.max(most, count), 0);
}

/** The items that every list has. */
export function commonItems<T>(lists: readonly Iterable<T>[]): Set<T> {
  return new Set(
    [...frequencies(lists)]
      .filter(([, count]) => count === lists.length)
      .map(([item]) => item),
  );
}

/** The items that occur equally often in every list. */
export function equallyFrequent<T>(lists: readonly (readonly T[])[]): Set<T> {
  const [first = [], ...others] = lists.map((list) =>
    frequencies(list.map((item) => [item])),
  );
  return new Set(
    [...first]
      .filter(([item, count]) => others.every((one) => one.get(item) === count))
      .map(([item]) => item),
  );
}

/** The number of lists that have each item. */
function frequencies<T>(lists: readonly Iterable<T>[]): Map<T, number> {
  const counts = new Map<T, number>();
  for (const list of lists)
    for (const item of new Set(list))
      counts.set(item, (counts.get(item) ?? 0) + 1);
  return counts;
}

function inBothDirections<T>(
  both: Both<T>,
  count: (own: T, other: T) => number,
): number {
  return Math.max(count(both.old, both.new), count(both.new, both.old));
}
