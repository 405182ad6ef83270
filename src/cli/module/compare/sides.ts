export const SIDES = ["old", "new"] as const;

export type Side = (typeof SIDES)[number];

/** One value for the old version and one for the new. */
export type Both<T> = Readonly<Record<Side, T>>;

export function mapSides<T, U>(
  both: Both<T>,
  map: (one: T, side: Side) => U,
): Both<U> {
  return { old: map(both.old, "old"), new: map(both.new, "new") };
}
