/**
 * Divides run memory (`--max-total-run-memory`) among runs as they grow. Its terms:
 *
 * - A run's **headroom** is how much it may still grow: its limit minus what it holds.
 * - The **finishing order** sorts runs by headroom. With equal limits, the largest run comes first.
 * - The **margin** is the least memory that stays free if the runs grow to their limits and finish in
 *   that order. With equal limits, it is the total, minus one limit, minus what all but the first hold.
 *
 * The margin never becomes negative, so waiting runs cannot deadlock: this is the banker's algorithm.
 * Groups divide the margin by the rule of `share.ts`.
 */
import { type Group, isTenant } from "../../common/group.js";
import { Holdings, isWithinShare } from "../../util/share.js";

export interface MemoryHolder {
  readonly group: Group;
  /** Checks of cached responses do not count against the shares of runs, nor runs against theirs. */
  readonly isCheck: boolean;
  /** The run's limit; at most the total. It may fall, but never rise. */
  maxBytes: number;
  heldBytes: number;
}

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
    const order = finishingOrder(new Set(this.#holders).add(run));
    const others = order.filter((other) => other !== run);
    const marginWith = (heldBytes: number) =>
      this.#marginOf([...others, { ...run, heldBytes }]);
    const free = marginWith(bytes);
    // The first run does not use the margin, and no share may keep it from finishing.
    if (order[0] === run) return free >= 0;

    const isPeer = ({ isCheck }: MemoryHolder) => isCheck === run.isCheck;
    const isInGroup = ({ group }: MemoryHolder) => group.key === run.group.key;
    const isInFamily = ({ group }: MemoryHolder) =>
      group.family === run.group.family;
    const isInClass = ({ group }: MemoryHolder) =>
      isTenant(group) === isTenant(run.group);
    const ahead = order.slice(0, order.indexOf(run)).filter(isPeer);
    const peers = others.filter(isPeer);
    const inMargin = others.slice(1).filter(isPeer);
    // The leading run of a group or family counts as its first call. Otherwise, runs that grow side by
    // side could fill their share and all wait.
    return isWithinShare({
      free,
      own: marginWith(0) - free,
      group: ahead.some(isInGroup) ? heldBy(peers.filter(isInGroup)) : 0,
      family: ahead.some(isInFamily) ? heldBy(inMargin.filter(isInFamily)) : 0,
      class: heldBy(inMargin.filter(isInClass)),
    });
  }

  /** @param bytes the run's new total; 0 when it has ended */
  set(run: MemoryHolder, bytes: number): void {
    if (bytes === run.heldBytes) return;
    this.byGroup.add(run.group, bytes - run.heldBytes);
    run.heldBytes = bytes;
    if (bytes === 0) this.#holders.delete(run);
    else this.#holders.add(run);
  }

  #marginOf(runs: readonly MemoryHolder[]): number {
    let freeBytes = this.#totalBytes - heldBy(runs);
    let margin = Infinity;
    for (const run of finishingOrder(runs)) {
      margin = Math.min(margin, freeBytes - headroomOf(run));
      freeBytes += run.heldBytes;
    }
    return margin;
  }
}

export function finishingOrder<Run extends MemoryHolder>(
  runs: Iterable<Run>,
): Run[] {
  return [...runs].sort((a, b) => headroomOf(a) - headroomOf(b));
}

function headroomOf({ heldBytes, maxBytes }: MemoryHolder): number {
  return maxBytes - heldBytes;
}

function heldBy(runs: readonly MemoryHolder[]): number {
  return runs.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
}
