/**
 * Gives the caller's check of a response a slot and run memory, because the check holds the decoded
 * response while it waits for the policy engine. After a run, it keeps the run's slot. The check of a
 * cached response has a slot and a share of its own, so that it does not wait for its group's runs.
 */
import type { Group } from "../../common/group.js";
import type { Clock, RequestScope } from "../../common/ports.js";
import { awaitInScope } from "../../common/request-scope.js";
import { EngineError } from "../error.js";
import { fixedRequest, type Slot, type Slots } from "./slots.js";

export interface ResponseCheck {
  /** The most memory that the check of this response holds. 0 = it needs no slot. */
  memoryBytesFor(response: Uint8Array): number;
  /** Resolves when the call has ended, whether or not its response was checked. */
  readonly ended: Promise<void>;
}

/** A run's slot covers this much host memory without a grant, so an ordinary check needs none. */
const SLOT_ALLOWANCE_BYTES = 2 * 1024 * 1024;

/** The response of a run that still has its slot. */
interface UncheckedResponse {
  readonly response: Uint8Array;
  readonly slot: Slot;
  readonly release: () => void;
}

/**
 * Releases a run's slot now, or after the check if that needs one. Resolves to the response once the
 * slot holds the check's memory instead of the run's.
 * @throws EngineError slot-wait, run-cancelled; any error from `memoryBytesFor`
 */
export async function holdForCheck(
  { response, slot, release }: UncheckedResponse,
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
  const growing = slot.resize(Math.max(0, memoryBytes - SLOT_ALLOWANCE_BYTES));
  if (growing !== undefined)
    await awaitInScope(growing, scope, clock, (why) => {
      throw (
        (why === "deadline" ? slot.deadlineError() : null) ??
        new EngineError("run-cancelled", `waiting for run memory: ${why}`)
      );
    });
  return response;
}

/**
 * Waits until the check of a cached response has a slot and memory, if it needs them.
 * @param maxBytes the most memory that a run may take
 * @throws EngineError slot-wait, run-cancelled; any error from `memoryBytesFor`
 */
export async function admitCheck(
  slots: Slots,
  { group, maxBytes }: { readonly group: Group; readonly maxBytes: number },
  response: Uint8Array,
  check: ResponseCheck | undefined,
  scope: RequestScope,
): Promise<void> {
  const memoryBytes = check?.memoryBytesFor(response) ?? 0;
  if (check === undefined || memoryBytes === 0) return;
  const request = fixedRequest(group, Math.min(memoryBytes, maxBytes));
  const slot = await slots.acquire({ ...request, isCheck: true }, scope);
  void check.ended.then(() => slot.release());
}
