/**
 * Orders waiting items round-robin by group, and by arrival within a group. An item may wait in several
 * groups, and then takes the earliest turn. Runs, compiles and downloads are all scheduled with it.
 */
export class FairQueue<Group, Item> {
  /** Insertion order is the order of turns. */
  readonly #groups = new Map<Group, Set<Item>>();
  readonly #groupsOf = new Map<Item, Set<Group>>();

  get size(): number {
    return this.#groupsOf.size;
  }

  /** How many items wait in a group. */
  sizeOf(group: Group): number {
    return this.#groups.get(group)?.size ?? 0;
  }

  /** A group that had no waiting item gets the last turn. */
  add(item: Item, group: Group): void {
    this.#groups.set(
      group,
      (this.#groups.get(group) ?? new Set<Item>()).add(item),
    );
    this.#groupsOf.set(
      item,
      (this.#groupsOf.get(item) ?? new Set<Group>()).add(group),
    );
  }

  delete(item: Item): void {
    for (const group of this.#groupsOf.get(item) ?? []) {
      const items = this.#groups.get(group);
      items?.delete(item);
      if (items?.size === 0) this.#groups.delete(group);
    }
    this.#groupsOf.delete(item);
  }

  /** Moves a group behind all others. */
  endTurn(group: Group): void {
    const items = this.#groups.get(group);
    if (items === undefined) return;
    this.#groups.delete(group);
    this.#groups.set(group, items);
  }

  items(): Item[] {
    return [...this.#groupsOf.keys()];
  }

  /** Removes and returns the first item that `admits` starts, and ends its group's turn. */
  take(
    admits: (item: Item, group: Group) => Admittance,
  ): readonly [Item, Group] | null {
    for (const [group, items] of this.#groups) {
      for (const item of items) {
        const admittance = admits(item, group);
        if (admittance === "block") return null;
        if (admittance === "skip") continue;
        this.delete(item);
        this.endTurn(group);
        return [item, group];
      }
    }
    return null;
  }
}

/**
 * What happens to the item whose turn it is. `skip` lets later items pass. `block` does not, so that a
 * large item does not starve behind small ones.
 */
export type Admittance = "start" | "skip" | "block";
