/** Lends run memory to a snapshot that does not fit into the memory for compiles. */
import { standaloneGroup } from "../../common/group.js";
import { scopeFromSignal } from "../../common/request-scope.js";
import { fixedRequest, type Slots } from "./slots.js";

export interface MemoryLoan {
  readonly bytes: number;
  release(): void;
}

/** Waits for up to `bytes`. Never rejects: the loan is empty if `signal` aborts first. */
export type BorrowMemory = (
  bytes: number,
  signal: AbortSignal,
) => Promise<MemoryLoan>;

const NO_LOAN: MemoryLoan = { bytes: 0, release: () => undefined };
const GROUP = standaloneGroup("snapshot", "a snapshot");

/** A loan is scheduled like a run, and is no larger than a run's limit, `maxBytes`. */
export function createMemoryLender(
  slots: Slots,
  maxBytes: number,
): BorrowMemory {
  return async (wantedBytes, signal) => {
    if (wantedBytes <= 0) return NO_LOAN;
    const bytes = Math.min(wantedBytes, maxBytes);
    const request = fixedRequest(GROUP, bytes);
    return await slots.acquire(request, scopeFromSignal(Infinity, signal)).then(
      (slot) => ({ bytes, release: () => slot.release() }),
      () => NO_LOAN,
    );
  };
}
