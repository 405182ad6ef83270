/**
 * Counts the caller's check of a response against the run that returned it. The check holds the decoded
 * response while it waits for the policy engine, so the run keeps its slot and memory until then.
 */
import type { Clock, RequestScope } from "../../common/ports.js";
import { awaitInScope } from "../../common/request-scope.js";
import { EngineError } from "../error.js";
import type { Slot } from "./slots.js";

export interface ResponseCheck {
  /** The most memory that the check of this response holds. 0 = it needs no slot. */
  memoryBytesFor(response: Uint8Array): number;
  /** Resolves when the call has ended, whether or not its response was checked. */
  readonly ended: Promise<void>;
}

/** A slot covers this much host memory without a grant, so an ordinary check needs none. */
const SLOT_ALLOWANCE_BYTES = 2 * 1024 * 1024;

/** A run that has returned a response, and still has its slot. */
interface FinishedRun {
  readonly response: Uint8Array;
  readonly slot: Slot;
  readonly release: () => void;
}

/**
 * Releases a run's slot now, or after the check if that needs one. Resolves to the response once the
 * slot has memory for the check.
 * @throws EngineError slot-wait, run-cancelled; any error from `memoryBytesFor`
 */
export async function holdForCheck(
  { response, slot, release }: FinishedRun,
  check: ResponseCheck | undefined,
  scope: RequestScope,
  clock: Clock,
): Promise<Uint8Array> {
  let memoryBytes: number;
  try {
    memoryBytes = check?.memoryBytesFor(response) ?? 0;
  } catch (thrown) {
    release();
    throw thrown;
  }
  if (check === undefined || memoryBytes === 0) {
    release();
    return response;
  }
  void check.ended.then(release);
  const growing = slot.grow(memoryBytes - SLOT_ALLOWANCE_BYTES);
  if (growing !== undefined)
    await awaitInScope(growing, scope, clock, (why) => {
      throw (
        (why === "deadline" ? slot.deadlineError() : null) ??
        new EngineError("run-cancelled", `waiting for run memory: ${why}`)
      );
    });
  return response;
}
