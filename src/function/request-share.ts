import { type Group, holderText } from "../common/group.js";
import type { Clock, Metrics, RequestScope } from "../common/ports.js";
import { onRequestEnd } from "../common/request-scope.js";
import { EngineError } from "../engine/index.js";
import { FairQueue } from "../util/fair-queue.js";
import { Holdings } from "../util/share.js";

/** A group has stalled if none of its calls has ended for this long. */
const STALL_MS = 1_000;
const CHECK_INTERVAL_MS = 100;

interface Waiter {
  readonly group: Group;
  readonly bytes: number;
  /** When it began to wait, or a call of its group last ended. */
  progressAtMs: number;
  /** Starts the call, or refuses it with a reason. */
  readonly settle: (refusal?: string) => void;
}

/**
 * Shares `--max-request-memory` among groups. A request must be read before its group is known, so a
 * call beyond its group's share holds its memory while it waits. It is refused if its group has stalled
 * and that memory is nearly exhausted, because other requests could then not even be read.
 */
export class RequestShare {
  readonly #maxBytes: number;
  readonly #clock: Clock;
  readonly #metrics: Pick<Metrics, "waitedFor">;
  readonly #started: Holdings;
  readonly #queue = new FairQueue<string, Waiter>();
  #timer: NodeJS.Timeout | undefined;

  constructor(
    maxBytes: number,
    clock: Clock,
    metrics: Pick<Metrics, "waitedFor">,
  ) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
    this.#metrics = metrics;
    this.#started = new Holdings(maxBytes);
  }

  /**
   * Waits until a request fits its group's share. Resolves to a function to call when its call ends.
   * @throws EngineError slot-wait
   */
  enter(group: Group, bytes: number, scope: RequestScope): Promise<() => void> {
    const clock = this.#clock;
    const queuedAtMs = clock.monotonicMs();
    const earlier = this.#waitersOf(group)[0];
    if (earlier === undefined && this.#started.admits(group, bytes)) {
      this.#started.add(group, bytes);
      this.#advance();
      return Promise.resolve(() => this.#leave(group, bytes));
    }
    const holder = this.#started.largest() ?? group;
    return new Promise((resolve, reject) => {
      const stopWatching = onRequestEnd(scope, clock, (why) =>
        settle(why === "deadline" ? "deadline exceeded" : why),
      );
      const settle = (refusal?: string): void => {
        stopWatching();
        this.#queue.delete(waiter);
        const seconds = (clock.monotonicMs() - queuedAtMs) / 1000;
        this.#metrics.waitedFor("request-memory", holder.name, seconds);
        if (refusal === undefined)
          return resolve(() => this.#leave(group, bytes));
        const message = `waiting for request memory (held by ${holderText(holder)}): ${refusal}`;
        reject(new EngineError("slot-wait", message));
      };
      const progressAtMs = earlier?.progressAtMs ?? queuedAtMs;
      const waiter = { group, bytes, progressAtMs, settle };
      this.#queue.add(waiter, group.key);
      this.#advance();
    });
  }

  #leave(group: Group, bytes: number): void {
    this.#started.add(group, -bytes);
    const nowMs = this.#clock.monotonicMs();
    for (const waiter of this.#waitersOf(group)) waiter.progressAtMs = nowMs;
    this.#advance();
  }

  #waitersOf({ key }: Group): Waiter[] {
    return this.#queue.items().filter(({ group }) => group.key === key);
  }

  #advance(): void {
    for (;;) {
      const [next] =
        this.#queue.take(({ bytes, group }) =>
          this.#started.admits(group, bytes) ? "start" : "skip",
        ) ?? [];
      if (next === undefined) break;
      this.#started.add(next.group, next.bytes);
      next.settle();
    }
    this.#refuseStalled();
    if (this.#queue.size > 0)
      this.#timer ??= setInterval(
        () => this.#advance(),
        CHECK_INTERVAL_MS,
      ).unref();
    else {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }

  /** Refuses the newest calls of stalled groups, until a fifth of the memory and one such call fit. */
  #refuseStalled(): void {
    const waiters = this.#queue.items();
    let freeBytes = this.#maxBytes - this.#started.total;
    for (const { bytes } of waiters) freeBytes -= bytes;
    const nowMs = this.#clock.monotonicMs();
    for (const { bytes, progressAtMs, settle } of waiters.reverse()) {
      if (nowMs - progressAtMs < STALL_MS) continue;
      if (freeBytes >= Math.max(this.#maxBytes / 5, bytes)) continue;
      freeBytes += bytes;
      settle("this call would block others, so Crossplane will retry it");
    }
  }
}
