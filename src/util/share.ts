/**
 * The sharing rule for run slots, run memory and request memory. See decision 0025.
 *
 * - A group is the calls of one platform step, or of one tenant.
 * - A family is all steps of one version of a module, or all tenants.
 * - A class is all platform steps, or all tenants.
 */
import { type Group, isTenant, TENANTS } from "../common/group.js";

/** The part of what is available to a family that it leaves for other families. */
export const FAMILY_RESERVE = 1 / 5;
/** The part of what is available to a class that its groups leave for the first calls of other groups. */
const FIRST_CALL_RESERVE = 1 / 4;
/** Besides that, a group leaves this much for each unit that it holds. */
const GROUP_RESERVE = 1 / 3;

/** Covers a run of a real function. A family's first call gets this much if it fits at all. */
export const ORDINARY_BYTES = 64 * 1024 * 1024;

/** The amounts of one resource, as they would be after a call has taken its part. */
export interface ShareUsage {
  readonly free: number;
  /** What the call itself holds. */
  readonly own: number;
  /** What the other calls of its group hold. 0 = this is the group's first call. */
  readonly group: number;
  /** What the other calls of its family hold. */
  readonly family: number;
  /** What the other calls of its class hold. */
  readonly class: number;
}

/**
 * Whether a call may take its part. A group that is alone gets more than half of the resource. Groups
 * that are stuck take what is left one call at a time, so it takes many of them to exhaust it.
 */
export function isWithinShare(usage: ShareUsage): boolean {
  const { family, free, group, own } = usage;
  const leaves = (reserve: number) => free >= Math.floor(reserve);
  const familyReserve = FAMILY_RESERVE * (free + own + family);
  if (group === 0)
    return leaves(family === 0 && own <= ORDINARY_BYTES ? 0 : familyReserve);
  const firstCallReserve = FIRST_CALL_RESERVE * (free + own + usage.class);
  // Subtracting one lets a step use both of only two slots.
  const similarCall = Math.min(own, ORDINARY_BYTES) - 1;
  return (
    leaves(firstCallReserve + GROUP_RESERVE * group) &&
    leaves(familyReserve + similarCall)
  );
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

  ofFamily(family: string): number {
    return this.#families.get(family) ?? 0;
  }

  /** Whether a new call may take `own`. An amount above the maximum is admitted alone. */
  admits(group: Group, own: number): boolean {
    if (this.total === 0 || this.#max === Infinity) return true;
    const tenants = this.ofFamily(TENANTS);
    return isWithinShare({
      free: this.#max - this.total - own,
      own,
      group: this.of(group),
      family: this.ofFamily(group.family),
      class: isTenant(group) ? tenants : this.total - tenants,
    });
  }

  /** @param change negative when a call ends */
  add(group: Group, change: number): void {
    this.total += change;
    const amount = this.of(group) + change;
    if (amount === 0) this.#groups.delete(group.key);
    else this.#groups.set(group.key, { group, amount });
    const family = this.ofFamily(group.family) + change;
    if (family === 0) this.#families.delete(group.family);
    else this.#families.set(group.family, family);
  }

  /** The group that holds the most. */
  largest(): Group | undefined {
    return [...this.#groups.values()].sort((a, b) => b.amount - a.amount)[0]
      ?.group;
  }
}
