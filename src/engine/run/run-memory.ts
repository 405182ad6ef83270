import type { Group } from "../../common/group.js";
import { Holdings, isWithinShare } from "../../util/share.js";

/** The most memory with which a run starts, and that a group's largest run gets regardless of its share. */
export const ORDINARY_RUN_BYTES = 64 * 1024 * 1024;

/** A run's part of the memory of all runs. */
export interface MemoryHolder {
  readonly group: Group;
  /** The most that it may ever hold; at most the total. */
  readonly maxBytes: number;
  heldBytes: number;
}

/**
 * Divides `--max-total-run-memory` among runs as they grow, by the banker's algorithm: a run may grow
 * only if all runs could still reach their limits one after another. So waiting runs cannot deadlock.
 * What this leaves, the margin, is shared by the usual rule.
 */
export class RunMemory {
  readonly byGroup = new Holdings(Infinity);
  readonly #totalBytes: number;
  /** The runs that hold any memory. */
  readonly #holders = new Set<MemoryHolder>();

  constructor(totalBytes: number) {
    this.#totalBytes = totalBytes;
  }

  /** Whether a run may hold `bytes` in total. */
  admits(run: MemoryHolder, bytes: number): boolean {
    if (bytes === 0 || this.#holders.size === 0) return true;
    const others = [...this.#holders].filter((other) => other !== run);
    const free = this.#marginOf([...others, { ...run, heldBytes: bytes }]);
    if (free < 0) return false;
    // The run that is nearest to its limit must always be able to finish.
    const isNearest = others.every((other) => needOf(run) <= needOf(other));
    const largest = others.reduce(
      (a, b) => (b.heldBytes > a.heldBytes ? b : a),
      run,
    );
    if (largest === run || (isNearest && run.heldBytes > 0)) return true;

    // The largest run takes nothing from the margin, because room for one run's limit is always kept.
    const heldBy = (field: "family" | "key") =>
      others
        .filter((other) => other !== largest)
        .filter((other) => other.group[field] === run.group[field])
        .reduce((sum, { heldBytes }) => sum + heldBytes, 0);
    const own = Math.min(bytes, largest.heldBytes);
    const [group, family] = [heldBy("key"), heldBy("family")];
    const isLeader = others.every(
      (other) =>
        other.group.key !== run.group.key || other.heldBytes <= run.heldBytes,
    );
    // A group's largest run counts as its first, or its runs could fill their share and all wait.
    return isLeader
      ? isWithinShare(
          { free, own, group: 0, family: family - group },
          ORDINARY_RUN_BYTES,
        )
      : isWithinShare({ free, own, group, family }, 0);
  }

  /** @param bytes the run's new total; 0 when it has ended */
  set(run: MemoryHolder, bytes: number): void {
    if (bytes === run.heldBytes) return;
    this.byGroup.add(run.group, bytes - run.heldBytes);
    run.heldBytes = bytes;
    if (bytes === 0) this.#holders.delete(run);
    else this.#holders.add(run);
  }

  /** The least memory that stays free while the runs reach their limits in turn. Negative = unsafe. */
  #marginOf(runs: MemoryHolder[]): number {
    let freeBytes = this.#totalBytes;
    for (const { heldBytes } of runs) freeBytes -= heldBytes;
    let margin = Infinity;
    for (const run of runs.sort((a, b) => needOf(a) - needOf(b))) {
      margin = Math.min(margin, freeBytes - needOf(run));
      freeBytes += run.heldBytes;
    }
    return margin;
  }
}

function needOf({ heldBytes, maxBytes }: MemoryHolder): number {
  return maxBytes - heldBytes;
}
