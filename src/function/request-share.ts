import { type Group, holderText } from "../common/group.js";
import type { Clock, Metrics, RequestScope } from "../common/ports.js";
import { onRequestEnd } from "../common/request-scope.js";
import { EngineError } from "../engine/index.js";
import { FairQueue } from "../util/fair-queue.js";
import { FAMILY_RESERVE, Holdings } from "../util/share.js";
import {
  type RequestMemory,
  SMALL_MESSAGE_BYTES,
} from "./server/request-memory.js";

/** A group has stalled if none of its calls has returned its share for this long. A slow API or a module load takes less. */
const STALL_MS = 5_000;
const CHECK_INTERVAL_MS = 100;

type ShareMetrics = Pick<Metrics, "runQueued" | "waitedFor">;

/** What a call waits for: `bytes` of its group's share, or the sending of its family's responses. */
type Wait = { readonly group: Group; readonly mayStart: () => boolean } & (
  | {
      readonly kind: "share";
      readonly bytes: number;
      readonly isBlocked: () => boolean;
    }
  | { readonly kind: "responses" }
);

type Waiter = Wait & {
  /** When it began to wait, or a call of its group last returned its share. */
  progressAtMs: number;
  /** Starts the call, or refuses it with a reason. */
  readonly settle: (refusal?: string) => void;
};

/**
 * Shares `--max-request-memory` among groups. A request must be read before its group is known, so a
 * call beyond its group's share holds its memory while it waits. It is refused only if its group has
 * stalled and other requests cannot be read.
 */
export class RequestShare {
  readonly #memory: RequestMemory;
  readonly #clock: Clock;
  readonly #metrics: ShareMetrics;
  readonly #started: Holdings;
  readonly #unsent = new Holdings(Infinity);
  readonly #queue = new FairQueue<string, Waiter>();
  #timer: NodeJS.Timeout | undefined;

  constructor(memory: RequestMemory, clock: Clock, metrics: ShareMetrics) {
    this.#memory = memory;
    this.#clock = clock;
    this.#metrics = metrics;
    this.#started = new Holdings(memory.maxBytes);
  }

  /**
   * Waits until a request fits its group's share. Resolves to a function to call when its call ends.
   * @param isBlocked false while the call continues without its share, which a cached response does not need
   * @throws EngineError slot-wait
   */
  async enter(
    group: Group,
    bytes: number,
    scope: RequestScope,
    isBlocked: () => boolean,
  ): Promise<() => void> {
    const mayStart = () => this.#started.admits(group, bytes);
    if (this.#queue.sizeOf(group.key) === 0 && mayStart())
      this.#started.add(group, bytes);
    else {
      const holder = this.#started.largest() ?? group;
      await this.#wait(
        { kind: "share", group, bytes, isBlocked, mayStart },
        holder,
        scope,
      );
    }
    return () => this.#leave(group, bytes);
  }

  /**
   * Delays a run while the memory is exceeded and its family has unsent responses. Those are sent
   * without any run, so this cannot deadlock.
   * @throws EngineError slot-wait
   */
  async waitForResponses(group: Group, scope: RequestScope): Promise<void> {
    const mayStart = () =>
      this.#unsent.ofFamily(group.family) === 0 || !this.#memory.isExceeded();
    if (!mayStart())
      await this.#wait({ kind: "responses", group, mayStart }, group, scope);
  }

  /**
   * Charges a response. Returns a function to call when it has been sent.
   * @param bytes by how much it is larger than its request, whose charge covers the rest
   */
  chargeResponse(group: Group, bytes: number): (() => void) | undefined {
    if (bytes <= SMALL_MESSAGE_BYTES) return undefined;
    const release = this.#memory.charge(bytes);
    this.#unsent.add(group, bytes);
    return () => {
      this.#unsent.add(group, -bytes);
      release();
      this.#advance();
    };
  }

  #wait(wait: Wait, holder: Group, scope: RequestScope): Promise<void> {
    const clock = this.#clock;
    const queuedAtMs = clock.monotonicMs();
    return new Promise((resolve, reject) => {
      const stopWatching = onRequestEnd(scope, clock, (why) =>
        settle(why === "deadline" ? "deadline exceeded" : why),
      );
      const settle = (refusal?: string): void => {
        stopWatching();
        this.#queue.delete(waiter);
        const seconds = (clock.monotonicMs() - queuedAtMs) / 1000;
        if (wait.kind === "responses" || wait.isBlocked()) {
          this.#metrics.runQueued(seconds);
          this.#metrics.waitedFor("request-memory", holder.name, seconds);
        }
        if (refusal === undefined) return resolve();
        const message = `waiting for request memory (held by ${holderText(holder)}): ${refusal}`;
        reject(new EngineError("slot-wait", message));
      };
      const [earlier] = this.#waitersOf(wait.group);
      const progressAtMs = earlier?.progressAtMs ?? queuedAtMs;
      const waiter = { ...wait, progressAtMs, settle };
      this.#queue.add(waiter, wait.group.key);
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
        this.#queue.take(({ mayStart }) => (mayStart() ? "start" : "skip")) ??
        [];
      if (next === undefined) break;
      if (next.kind === "share") this.#started.add(next.group, next.bytes);
      next.settle();
    }
    if (this.#memory.hasUnreadRequests()) this.#refuseStalled();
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

  /**
   * Refuses the newest calls of stalled groups, until the reserve and one such call fit. Calls that are
   * not blocked may have a cached response, and are refused last.
   */
  #refuseStalled(): void {
    const { maxBytes } = this.#memory;
    const waiters = this.#queue.items().filter((one) => one.kind === "share");
    let freeBytes = maxBytes - this.#started.total;
    for (const { bytes } of waiters) freeBytes -= bytes;
    const nowMs = this.#clock.monotonicMs();
    const newestFirst = waiters.toReversed();
    const refusalOrder = [
      ...newestFirst.filter(({ isBlocked }) => isBlocked()),
      ...newestFirst.filter(({ isBlocked }) => !isBlocked()),
    ];
    for (const { bytes, progressAtMs, settle } of refusalOrder) {
      if (nowMs - progressAtMs < STALL_MS) continue;
      if (freeBytes >= Math.max(FAMILY_RESERVE * maxBytes, bytes)) continue;
      freeBytes += bytes;
      settle("this call would block others, so Crossplane will retry it");
    }
  }
}
