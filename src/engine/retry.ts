/**
 * A transient failure has no lasting effect. This file decides which failures the module caused, and
 * when background work is retried after the others. No failure is ever written to disk.
 */
import type { Clock, Tenant } from "../common/ports.js";

export type FailureCause =
  /** Another attempt with this process's limits would fail the same way. */
  | "module"
  /** The pod caused it, as with a full disk or a full queue. */
  | "transient"
  /** Either may have caused it, as with a timeout or an OOM kill. It gets only a few retries. */
  | "uncertain";

/** The cause of each kind of `CompileFailure`. */
export const COMPILE_FAILURE_CAUSES = {
  refused: "module",
  exhausted: "module",
  "over-budget": "module",
  changed: "transient",
  io: "transient",
  unwritable: "transient",
  unavailable: "transient",
} as const satisfies Record<string, FailureCause>;

/** The cause of each `NativeError` from sealing or loading a file that was just written. */
export const LOAD_ERROR_CAUSES = {
  invalid: "module",
  unmappable: "uncertain",
  stale: "uncertain",
  absent: "transient",
  io: "transient",
  internal: "transient",
} as const satisfies Record<string, FailureCause>;

/**
 * These match messages of native/wasmtime-compile/src/artifact.rs and native/engine/src/snapshot/.
 * They are anchored, because a module can influence the rest of a reason.
 */
const WRITE_FAILED = /^cannot write the (?:packed )?artifact/u;
const HOST_FAILED = /^it does not start \(internal|\(os error \d+\)/u;

/**
 * Classifies the compiler's reason for skipping a snapshot or its warm-up.
 * @param mayHaveTimedOut the compiler reports a timeout under many reasons, or not at all
 */
export function causeOfSnapshotReason(
  reason: string,
  mayHaveTimedOut: boolean,
): FailureCause {
  if (WRITE_FAILED.test(reason)) return "transient";
  return mayHaveTimedOut || HOST_FAILED.test(reason) ? "uncertain" : "module";
}

const POSTPONEMENT_MS = 30_000;
const INITIAL_BACKOFF_MS = 60_000;
const MAX_BACKOFF_MS = 3_600_000;
/** The few retries after uncertain failures span an hour, to outlast a period of overload. */
const BACKOFF_FACTORS = { transient: 2, uncertain: 8 } as const;
const MAX_UNCERTAIN_RETRIES = { platform: 3, tenant: 0 } as const;

/** The retry schedule of one background job. */
export class Backoff {
  readonly #clock: Clock;
  #nextDelayMs = INITIAL_BACKOFF_MS;
  #retryAtMs = -Infinity;
  #uncertainFailures = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  recordFailure(cause: FailureCause): void {
    if (cause === "module") {
      this.#retryAtMs = Infinity;
      return;
    }
    if (cause === "uncertain") this.#uncertainFailures += 1;
    this.#retryAtMs = this.#clock.monotonicMs() + this.#nextDelayMs;
    this.#nextDelayMs = Math.min(
      BACKOFF_FACTORS[cause] * this.#nextDelayMs,
      MAX_BACKOFF_MS,
    );
  }

  /** Records that the job yielded to other work, which is no reason to wait longer each time. */
  postpone(): void {
    this.#retryAtMs = this.#clock.monotonicMs() + POSTPONEMENT_MS;
  }

  /** The time until the job may run on behalf of `tenant`: 0 = now, Infinity = never. */
  remainingMs(tenant: Tenant): number {
    const maxRetries =
      MAX_UNCERTAIN_RETRIES[tenant === null ? "platform" : "tenant"];
    if (this.#uncertainFailures > maxRetries) return Infinity;
    return Math.max(0, this.#retryAtMs - this.#clock.monotonicMs());
  }
}
