/** The sharing rule for run slots, run memory and request memory. See decision 0025. */
import type { Group } from "../common/group.js";

/** The amounts of one resource, as they would be after a call has taken its part. */
export interface ShareUsage {
  readonly free: number;
  /** What the call itself holds. */
  readonly own: number;
  /** What the other calls of its group hold. */
  readonly group: number;
  /** What the other calls of its family hold, including those of its group. */
  readonly family: number;
}

/**
 * Whether a call may take its part. A family leaves a fifth of what is available to it. Of the rest, a
 * group leaves half as much as it holds, and room for one more call of this size. So a group that is
 * alone gets most of the resource, and however many groups are stuck, something is left for the next.
 * @param maxFirst up to this amount, the first call of a group or family only has to fit
 */
export function isWithinShare(
  { family, free, group, own }: ShareUsage,
  maxFirst = Infinity,
): boolean {
  const isSmall = own <= maxFirst;
  if (isSmall && family === 0) return free >= 0;
  const left = free - Math.floor((free + own + family) / 5);
  if (isSmall && group === 0) return left >= 0;
  // Subtracting one lets a step use both of only two slots.
  return left >= Math.max(Math.floor(group / 2), own - 1);
}

/** Counts how much of a resource each group and family holds. */
export class Holdings {
  total = 0;
  readonly #max: number;
  readonly #groups = new Map<string, { group: Group; amount: number }>();
  readonly #families = new Map<string, number>();

  constructor(max: number) {
    this.#max = max;
  }

  of({ key }: Group): number {
    return this.#groups.get(key)?.amount ?? 0;
  }

  /** Whether a new call may take `own`. An amount above the maximum is admitted alone. */
  admits(group: Group, own: number): boolean {
    if (this.total === 0 || this.#max === Infinity) return true;
    return isWithinShare({
      free: this.#max - this.total - own,
      own,
      group: this.of(group),
      family: this.#families.get(group.family) ?? 0,
    });
  }

  /** @param change negative when a call ends */
  add(group: Group, change: number): void {
    this.total += change;
    const amount = this.of(group) + change;
    if (amount === 0) this.#groups.delete(group.key);
    else this.#groups.set(group.key, { group, amount });
    const family = (this.#families.get(group.family) ?? 0) + change;
    if (family === 0) this.#families.delete(group.family);
    else this.#families.set(group.family, family);
  }

  /** The group that holds the most. */
  largest(): Group | undefined {
    return [...this.#groups.values()].sort((a, b) => b.amount - a.amount)[0]
      ?.group;
  }
}
