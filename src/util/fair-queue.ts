/**
 * Orders waiting items round-robin by group, and FIFO within a group. An item may wait in several
 * groups, and is then dequeued by the first group that reaches it. Runs, compiles and downloads all
 * use this queue.
 */
export class FairQueue<Group, Item> {
  /** The map's insertion order is the round-robin order. */
  readonly #groups = new Map<Group, Set<Item>>();
  readonly #groupsOf = new Map<Item, Set<Group>>();

  get size(): number {
    return this.#groupsOf.size;
  }

  /** How many items wait in a group. */
  sizeOf(group: Group): number {
    return this.#groups.get(group)?.size ?? 0;
  }

  /** Enqueues an item. A group that had no waiting items joins the end of the round-robin order. */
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

  /** Moves a group to the end of the round-robin order. */
  endTurn(group: Group): void {
    const items = this.#groups.get(group);
    if (items === undefined) return;
    this.#groups.delete(group);
    this.#groups.set(group, items);
  }

  items(): Item[] {
    return [...this.#groupsOf.keys()];
  }

  /**
   * Dequeues the first item for which `admits` returns `start`, and moves its group to the end of
   * the round-robin order.
   */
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
 * The scheduling decision for the next item. `skip` lets later items overtake it. `block` does not,
 * so that a large item does not starve behind small ones.
 */
export type Admittance = "start" | "skip" | "block";
