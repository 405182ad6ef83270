import type { Group } from "../common/group.js";
import type { RequestScope } from "../common/ports.js";
import {
  type CancellableScope,
  createRequestScope,
} from "../common/request-scope.js";
import type { RequestShare } from "./request-share.js";

interface LargeRequest {
  readonly group: Group;
  readonly bytes: number;
  /** Whether its step uses the response cache. */
  readonly usesCache: boolean;
}

/**
 * A large request's place in the queue for its group's share of request memory. The call continues
 * until it calls {@link wait}, so that a cached response waits for no other call's run. It can be
 * refused before that, because a slow load holds the request's memory too.
 */
export class ShareTicket {
  /** Cancelled when the caller cancels or the call is refused. */
  readonly scope: CancellableScope;
  /** Why the call was refused. It replaces the error of the cancelled work. */
  refusal: unknown;
  readonly #entered: Promise<() => void>;
  #isBlocked: boolean;
  #hasShare = false;

  constructor(
    share: RequestShare,
    { group, bytes, usesCache }: LargeRequest,
    caller: RequestScope,
  ) {
    this.#isBlocked = !usesCache;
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
