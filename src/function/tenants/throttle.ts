/**
 * Keeps one tenant from holding Crossplane's workers: each waiting call blocks a worker that other tenants'
 * XRs need. See docs/tenants.md.
 */
import { LRUCache } from "lru-cache";

import { quoted } from "../../common/errors.js";
import type {
  Clock,
  Digest,
  Metrics,
  RequestScope,
  ThrottleReason,
} from "../../common/ports.js";
import {
  type CancellableScope,
  createRequestScope,
} from "../../common/request-scope.js";
import { EngineError } from "../../engine/index.js";
import { FunctionError } from "../error.js";
import { TimeoutBreaker } from "./timeout-breaker.js";

/**
 * The number of a throttled tenant's calls that may keep waiting, separately for loads and for
 * runs.
 */
const MAX_WAITING = 4;
const SLOW_WAIT_MS = 5_000;
/**
 * A long queue is throttled only if the tenant's runs take at least this long, so that a burst of
 * fast runs is not throttled.
 */
const SLOW_RUN_MS = 1_000;
/** How long a tenant stays throttled after its last slow load or run. */
const COOLDOWN_MS = 10_000;
/**
 * Grace period in which a throttled tenant's call can still get a cached module or a free run slot.
 */
const GRACE_MS = 100;
const CHECK_INTERVAL_MS = 50;
const MAX_TENANTS = 10_000;

type Reason = Exclude<ThrottleReason, "cache-full" | "queue-full">;

/**
 * These messages are identical on every call and replica, because a changed XR status triggers a
 * reconcile.
 */
const EXPLANATIONS: Record<Reason, string> = {
  "slow-load": `a module has been loading for more than ${SLOW_WAIT_MS / 1000} s, and ${MAX_WAITING} of its calls are already waiting; the load continues, and Crossplane will retry`,
  "slow-run": `its runs are slow, and ${MAX_WAITING} of its calls are already running or waiting; Crossplane will retry`,
  timeouts:
    "its runs keep timing out; deploy a module that finishes within limits.timeout, and Crossplane will retry",
};

/** One call of a tenant. It starts in the load phase. */
export interface TenantCall {
  /** Cancelled when the caller cancels or the call is throttled. */
  readonly scope: RequestScope;
  /**
   * Marks the call as waiting for a run slot, after its module has loaded.
   * @throws FunctionError tenant-throttled
   */
  enqueue(digest: Digest): void;
  /** Marks the call as running. A running call is never throttled. */
  started(): void;
  requeued(): void;
  /**
   * The error to report instead of the one that a throttled call threw; null = the call is not
   * throttled.
   */
  throttled(): FunctionError | null;
  /** @param thrown the call's error, if it failed */
  end(thrown?: unknown): void;
}

export interface TenantThrottle {
  enter(tenant: string, caller: RequestScope): TenantCall;
}

export function createTenantThrottle(
  clock: Clock,
  metrics: Pick<Metrics, "tenantThrottled">,
): TenantThrottle {
  const tenants = new LRUCache<string, TenantState>({ max: MAX_TENANTS });
  return {
    enter(name, caller) {
      let tenant = tenants.get(name);
      if (tenant === undefined) {
        tenant = new TenantState(name, clock, metrics);
        tenants.set(name, tenant);
      }
      return new Call(tenant, caller);
    },
  };
}

class TenantState {
  readonly name: string;
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, "tenantThrottled">;
  readonly breaker = new TimeoutBreaker();
  lastStartAtMs = -Infinity;
  /** The tenant's calls in order of arrival. */
  readonly #calls = new Set<Call>();
  #slowLoadAtMs = -Infinity;
  #slowRunAtMs = -Infinity;
  #hasRunBacklog = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    name: string,
    clock: Clock,
    metrics: Pick<Metrics, "tenantThrottled">,
  ) {
    this.name = name;
    this.clock = clock;
    this.metrics = metrics;
  }

  add(call: Call): void {
    this.#calls.add(call);
    if (this.#calls.size > MAX_WAITING)
      this.#timer ??= setInterval(
        () => this.#shedLoad(),
        CHECK_INTERVAL_MS,
      ).unref();
  }

  delete(call: Call): void {
    this.#calls.delete(call);
    if (this.#timer === undefined || this.#calls.size > MAX_WAITING) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** Records a slow load or run if the call has been in its current phase for too long. */
  observe({ phase, sinceMs }: Call, nowMs: number): void {
    if (phase === "load" && nowMs - sinceMs >= SLOW_WAIT_MS)
      this.#slowLoadAtMs = nowMs;
    if (nowMs - this.#slowRunAtMs >= COOLDOWN_MS) this.#hasRunBacklog = false;
    if (phase === "run" && nowMs - sinceMs >= SLOW_RUN_MS)
      this.#slowRunAtMs = nowMs;
  }

  /**
   * Records a timeout. If the breaker opens, throttles the queued runs, which would also time out.
   */
  timedOut(digest: Digest, nowMs: number): void {
    this.breaker.timedOut(digest, nowMs);
    for (const call of this.#calls)
      if (
        call.phase === "queue" &&
        call.digest &&
        this.breaker.isOpenFor(call.digest, nowMs)
      )
        call.throttle("timeouts");
  }

  #shedLoad(): void {
    const nowMs = this.clock.monotonicMs();
    const calls = [...this.#calls];
    for (const call of calls) this.observe(call, nowMs);
    const inPhase = (phase: Call["phase"]) =>
      calls.filter((call) => call.phase === phase);
    const shed = (waiting: readonly Call[], keep: number, reason: Reason) => {
      for (const call of waiting.slice(Math.max(0, keep)))
        if (nowMs - call.sinceMs >= GRACE_MS) call.throttle(reason);
    };

    if (nowMs - this.#slowLoadAtMs < COOLDOWN_MS)
      shed(inPhase("load"), MAX_WAITING, "slow-load");
    const queued = inPhase("queue");
    const hasWaitedLong = queued.some(
      ({ sinceMs }) => nowMs - sinceMs >= SLOW_WAIT_MS,
    );
    // Runs that cannot start at all block Crossplane's workers just as slow runs do.
    if (hasWaitedLong && nowMs - this.lastStartAtMs >= SLOW_WAIT_MS)
      this.#slowRunAtMs = nowMs;
    if (nowMs - this.#slowRunAtMs >= COOLDOWN_MS) return;
    this.#hasRunBacklog ||= hasWaitedLong;
    if (this.#hasRunBacklog)
      shed(queued, MAX_WAITING - inPhase("run").length, "slow-run");
  }
}

class Call implements TenantCall {
  readonly scope: CancellableScope;
  phase: "load" | "queue" | "run" = "load";
  /** When the phase began. */
  sinceMs: number;
  digest: Digest | null = null;
  readonly #tenant: TenantState;
  readonly #stopListening: () => void;
  #error: FunctionError | null = null;
  #isProbe = false;

  constructor(tenant: TenantState, caller: RequestScope) {
    this.#tenant = tenant;
    this.sinceMs = tenant.clock.monotonicMs();
    this.scope = createRequestScope({ deadlineAtMs: caller.deadlineAtMs });
    this.#stopListening = caller.onCancel(() => this.scope.cancel());
    if (caller.cancelled) this.scope.cancel();
    tenant.add(this);
  }

  enqueue(digest: Digest): void {
    const nowMs = this.#enter("queue");
    this.digest = digest;
    const { breaker } = this.#tenant;
    if (this.#error === null && breaker.isOpenFor(digest, nowMs)) {
      this.#isProbe = breaker.startProbe(digest, nowMs);
      if (!this.#isProbe) this.throttle("timeouts");
    }
    if (this.#error !== null) throw this.#error;
  }

  started(): void {
    this.#tenant.lastStartAtMs = this.#enter("run");
  }

  requeued(): void {
    this.#enter("queue");
  }

  throttle(reason: Reason): void {
    const { metrics, name } = this.#tenant;
    const tenant =
      name === ""
        ? "the tenant of XRs without a namespace"
        : `tenant ${quoted(name, 63)}`;
    this.#error = new FunctionError(
      "tenant-throttled",
      `${tenant} is throttled (${reason}): ${EXPLANATIONS[reason]}`,
    );
    metrics.tenantThrottled(reason);
    this.#tenant.delete(this);
    this.scope.cancel();
  }

  throttled(): FunctionError | null {
    return this.#error;
  }

  end(thrown?: unknown): void {
    const tenant = this.#tenant;
    const nowMs = tenant.clock.monotonicMs();
    this.#stopListening();
    tenant.observe(this, nowMs);
    tenant.delete(this);
    const outcome =
      this.phase === "run"
        ? outcomeOf(thrown, nowMs - this.sinceMs)
        : "unknown";
    if (this.#isProbe) tenant.breaker.endProbe(outcome === "timeout");
    if (this.digest === null) return;
    if (outcome === "timeout") tenant.timedOut(this.digest, nowMs);
    if (outcome === "in-time") tenant.breaker.endedInTime(this.digest);
  }

  #enter(phase: Call["phase"]): number {
    const nowMs = this.#tenant.clock.monotonicMs();
    this.#tenant.observe(this, nowMs);
    this.phase = phase;
    this.sinceMs = nowMs;
    return nowMs;
  }
}

/**
 * Classifies a run for the breaker. A short run that ends by deadline or cancellation is
 * inconclusive.
 */
function outcomeOf(
  thrown: unknown,
  runMs: number,
): "in-time" | "timeout" | "unknown" {
  const code = thrown instanceof EngineError ? thrown.code : null;
  if (code === "run-timeout") return "timeout";
  if (code !== "run-deadline" && code !== "run-cancelled") return "in-time";
  return runMs >= SLOW_WAIT_MS ? "timeout" : "unknown";
}
