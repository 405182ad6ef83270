/** The context of one request, and its tenant. */
import type { LogFields } from "./logger.js";
import type { ModuleSource } from "./source.js";

/** One policy's decision on one authorization request. */
export interface PolicyDecision {
  readonly layer: "composition" | "operator";
  readonly request: { readonly action: string };
  readonly allowed: boolean;
  /** IDs of the rules that determined the decision; empty if no rule matched. */
  readonly rules: readonly string[];
}

/**
 * Where a module's compiled code came from. `published` (precompiled) and `compiled` are cache
 * misses.
 */
export type CacheTier = "memory" | "disk" | "published" | "compiled";

/** Receives the decisions made for a request, in order to build its explanation (trace). */
export interface RequestObserver {
  /** Called with the selected source, before any policy check. */
  sourceSelected(source: ModuleSource): void;
  policyEvaluated(decision: PolicyDecision): void;
  loaded(from: CacheTier): void;
}

/**
 * The unit of fair scheduling: `principal.namespace` of a `module.from` step. Null stands for the
 * platform, which owns all work that has no tenant.
 */
export type Tenant = string | null;

/** Tracks which tenants need a job and until when. Queues use it for fair scheduling. */
export interface Demand {
  /** The first tenant that needed the job. */
  readonly tenant: Tenant;
  /** All tenants that have needed the job; may contain duplicates. */
  tenants(): Iterable<Tenant>;
  /**
   * When the last request that needed the job ended, on `Clock.monotonicMs`. Infinity while a
   * request is still waiting.
   */
  neededUntilMs(): number;
}

/** Per-request context, like Go's `context.Context`: deadline, cancellation and caller identity. */
export interface RequestScope {
  /** Fields that identify the request in every log line about it. */
  readonly logFields: LogFields;
  /** Set only when an explanation (trace) of the request is being collected. */
  readonly observer?: RequestObserver | undefined;
  /**
   * Tracks the request's tenant for fair scheduling. Absent for CLI commands and the server's own
   * tasks.
   */
  readonly demand?: Demand | undefined;
  /** On `Clock.monotonicMs`; `Infinity` when the caller set no deadline. */
  readonly deadlineAtMs: number;
  /** Created lazily, because an AbortSignal costs more than the rest of the scope. */
  readonly signal: AbortSignal;
  readonly cancelled: boolean;
  /**
   * Calls `listener` once on cancellation, and returns an unsubscribe function. The listener is not
   * called if the request is already cancelled, so check `cancelled` first.
   */
  onCancel(listener: () => void): () => void;
}

/** A warning that is reported once, alongside a response. */
export interface Warning {
  /** The warning message: one line, identical on every call and replica. */
  readonly text: string;
  /** Variable details, such as an age. Shown by the CLI, never included in a result. */
  readonly detail?: string;
  /** Call this after reporting the warning. Until then, later callers receive it too. */
  markReported(): void;
}

/** SHA-256 hashes of a request with its maps sorted, as opaque strings. */
export interface RequestHashes {
  /** Covers the `context` argument of `hashRequest` and the whole request except `meta.tag`. */
  readonly key: string;
  readonly observed: string;
  readonly input: string;
}
