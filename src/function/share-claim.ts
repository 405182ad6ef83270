import type { Group } from "../common/group.js";
import type { RequestScope } from "../common/ports.js";
import {
  type CancellableScope,
  createRequestScope,
} from "../common/request-scope.js";
import type { RequestShare } from "./request-share.js";

/**
 * A large request's place in the queue for its group's share of request memory. The call continues
 * until it calls {@link wait}, so that a cached response waits for no other call's run. It can be
 * refused before that, because a slow load holds the request's memory too.
 */
export class ShareClaim {
  /** Cancelled when the caller cancels or the claim is refused. */
  readonly scope: CancellableScope;
  /** Why the claim was refused. It replaces the error of the cancelled work. */
  refusal: unknown;
  readonly #entered: Promise<() => void>;
  #isBlocked = false;
  #hasShare = false;

  constructor(
    share: RequestShare,
    group: Group,
    bytes: number,
    caller: RequestScope,
  ) {
    this.scope = createRequestScope({ deadlineAtMs: caller.deadlineAtMs });
    caller.onCancel(() => this.scope.cancel());
    if (caller.cancelled) this.scope.cancel();
    this.#entered = share.enter(
      group,
      bytes,
      this.scope,
      () => this.#isBlocked,
    );
    this.#entered.then(
      () => (this.#hasShare = true),
      (thrown: unknown) => {
        this.refusal = thrown;
        this.scope.cancel();
      },
    );
  }

  /**
   * Waits until the request fits the share.
   * @throws EngineError slot-wait
   */
  async wait(): Promise<void> {
    this.#isBlocked = true;
    await this.#entered;
  }

  /** Returns the share, or leaves the queue. */
  end(): void {
    if (!this.#hasShare) this.scope.cancel();
    this.#entered.then(
      (leave) => leave(),
      () => undefined,
    );
  }
}
