import type { Clock, Demand, Tenant } from "../common/ports.js";
import { type Admittance, FairQueue } from "./fair-queue.js";

/** Queued work that no request has needed for this long is dropped. */
const UNNEEDED_MS = 120_000;
const CHECK_INTERVAL_MS = 1_000;
const MAX_QUEUED = { platform: 256, tenant: 64 };

/** A running job, and the tenant that it was scheduled for. */
export interface Running<Work> {
  readonly work: Work;
  readonly tenant: Tenant;
}

/** Whether queued work has started, or was rejected or dropped. */
export type Turn =
  /** The job may run. Call `end` when it finishes; `end` is idempotent. */
  | { readonly kind: "started"; readonly end: () => void }
  | { readonly kind: "full" | "dropped" };

/** Decides whether work may start now. */
export type Admits<Work> = (
  next: Running<Work>,
  running: readonly Running<Work>[],
) => Admittance;

interface Waiter<Work> {
  readonly work: Work;
  readonly demand: Demand;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (turn: Turn) => void;
}

/** Schedules work that outlives requests, such as compiles and downloads, fairly by tenant. */
export class WorkQueue<Work> {
  readonly #waiters = new FairQueue<Tenant, Waiter<Work>>();
  readonly #admits: Admits<Work>;
  readonly #clock: Clock;
  #running: readonly Running<Work>[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(admits: Admits<Work>, clock: Clock) {
    this.#admits = admits;
    this.#clock = clock;
  }

  waiting(): Work[] {
    return this.#waiters.items().map(({ work }) => work);
  }

  /**
   * Enqueues a job under every tenant that needs it, and waits until it starts or is refused or
   * dropped. Never rejects.
   * @param signal once it is aborted, the job is dropped instead of started
   */
  enter(work: Work, demand: Demand, signal?: AbortSignal): Promise<Turn> {
    const { tenant } = demand;
    const maxQueued = MAX_QUEUED[tenant === null ? "platform" : "tenant"];
    if (this.#waiters.sizeOf(tenant) >= maxQueued)
      return Promise.resolve({ kind: "full" });
    return new Promise((resolve) => {
      this.#waiters.add({ work, demand, signal, resolve }, tenant);
      this.advance();
    });
  }

  /**
   * Starts every queued job that `admits` allows. Call it when something that `admits` depends on
   * has changed.
   */
  advance(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const waiter of this.#waiters.items()) {
      // Queue the job under every tenant that needs it. Otherwise a tenant could delay another
      // tenant's module by requesting its digest first.
      for (const tenant of waiter.demand.tenants())
        this.#waiters.add(waiter, tenant);
      const isNeeded = nowMs - waiter.demand.neededUntilMs() < UNNEEDED_MS;
      if (isNeeded && !waiter.signal?.aborted) continue;
      this.#waiters.delete(waiter);
      waiter.resolve({ kind: "dropped" });
    }
    for (;;) {
      const next = this.#waiters.take(({ work }, tenant) =>
        this.#admits({ work, tenant }, this.#running),
      );
      if (next === null) break;
      this.#start(...next);
    }
    if (this.#waiters.size > 0) {
      this.#timer ??= setInterval(
        () => this.advance(),
        CHECK_INTERVAL_MS,
      ).unref();
    } else {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }

  #start({ work, resolve }: Waiter<Work>, tenant: Tenant): void {
    const started = { work, tenant };
    this.#running = [...this.#running, started];
    const end = () => {
      if (!this.#running.includes(started)) return;
      this.#running = this.#running.filter((other) => other !== started);
      // Move this tenant to the back, so that a tenant that arrived meanwhile does not also wait
      // for this tenant's next job.
      this.#waiters.endTurn(tenant);
      this.advance();
    };
    resolve({ kind: "started", end });
  }
}
