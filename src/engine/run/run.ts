import type { Denial } from "../../common/denials.js";
import { type Group, isTenant } from "../../common/group.js";
import type {
  Clock,
  EnvVariable,
  LimitSources,
  Logger,
  Metrics,
  ModuleSource,
  Replay,
  RequestFailure,
  RequestScope,
  RunEgress,
  RunLimits,
  RunOutcome,
  RunUsage,
} from "../../common/ports.js";
import { denialsOf } from "./denials.js";
import { egressDetail, egressNote } from "./egress-failures.js";
import { EngineError, type EngineErrorCode } from "../error.js";
import { crashText, logGuestLines } from "./guest-log.js";
import {
  javaScriptFailure,
  type MeasuredReport,
} from "./javascript-failures.js";
import {
  nativeError,
  type GuestLine,
  type NativeEngine,
  type NativeModule,
  type RunFailure,
} from "../native.js";
import type { NativeRuns, RunBounds, RunEnded } from "./native-runs.js";
import { holdForCheck, type ResponseCheck } from "./response-check.js";
import type { Slot } from "./slots.js";
import { startTimer } from "../../common/request-scope.js";
import { formatGoDuration } from "../../util/formats/duration.js";
import { formatQuantity } from "../../util/formats/quantity.js";

/**
 * How long a run may overrun its limit before the caller gets an error without waiting for the
 * sandbox. Only a bulk memory instruction blocks the sandbox that long.
 */
const OVERDUE_MS = 15;

/** One call of a module. */
export interface RunRequest {
  /** RunFunctionRequest bytes; not modified. */
  readonly bytes: Uint8Array;
  readonly limits: RunLimits;
  /** By default, errors name the Input's fields. */
  readonly limitSources?: LimitSources;
  /** The variables that were granted from credentials. They never enter a snapshot. */
  readonly env: readonly EnvVariable[];
  /** The step's literal variables, sorted by name. A snapshot may keep them. Default: none. */
  readonly stepEnv?: readonly EnvVariable[] | undefined;
  /** The run's HTTP client; `null` = no egress. */
  readonly egress: RunEgress | null;
  /** Whether the run has a private `/tmp`. */
  readonly privateTmp: boolean;
  /**
   * Fixes the guest's clock and randomness. By default it gets the host's time and secure random
   * numbers.
   */
  readonly replay?: Replay;
  /**
   * Whether the module receives secrets. If so, its crash and error text goes to the log only. Called
   * at most once, and only for a failed run that produced such text or made a failed HTTP request.
   */
  readonly hasSecrets: () => boolean;
  /** Redacts the module's text for the log, and keeps its number of lines. Called only for text that is logged. */
  readonly redact: (text: string) => string;
  /** Called before a run returns its response, if any of its HTTP requests failed. */
  readonly onEgressFailures?: (failures: readonly RequestFailure[]) => void;
  /** Called before a run ends, if it attempted an HTTP request, granted or not. */
  readonly onEgressAttempt?: () => void;
  /** Called when the sandbox has finished the run. */
  readonly onUsage?: (usage: RunUsage) => void;
  /** Called before a run ends, if the sandbox denied it anything. */
  readonly onDenials?: (denials: readonly Denial[]) => void;
  /**
   * Called before a run fails for lack of time or stack, which optimized code needs less of than
   * baseline code. Not called if repeating the run could repeat the side effect of an HTTP request.
   */
  readonly onRetryableLimit?: (() => void) | undefined;
  /** Called when the run has a slot. The run starts when the promise resolves. */
  readonly beforeRun?: (() => Promise<void>) | undefined;
  /** By default, the run ends with its response. */
  readonly responseCheck?: ResponseCheck | undefined;
  /** Whose share the run takes. By default, its module's. */
  readonly group?: Group | undefined;
  /** The module's source, for metric labels. */
  readonly source: ModuleSource;
  /** Runs with equal keys share `limits.concurrency`. */
  readonly stepKey: string;
  /** Receives the guest's log lines and output. */
  readonly logger: Logger;
}

/** A run request with its effective memory limit. */
export interface BoundedRunRequest extends RunRequest {
  /** The setting that determined `limits.memoryBytes`. */
  readonly memoryBoundBy: string;
  readonly maySnapshot: boolean;
  /** Returns the snapshot that was taken with `stepEnv`. Called when the run starts. */
  readonly findStepSnapshot?: (() => NativeModule | null) | undefined;
}

export interface RunParts {
  readonly native: NativeEngine;
  readonly runs: NativeRuns;
  readonly clock: Clock;
  readonly metrics: Metrics;
}

/**
 * Runs a module and returns its RunFunctionResponse bytes. The slot is released when the sandbox
 * finishes, which may be after the returned promise has rejected, or else after `responseCheck`.
 * @throws EngineError run-*, slot-wait, response-invalid, response-too-large, engine-fault
 */
export function run(
  parts: RunParts,
  module: NativeModule,
  description: string,
  request: BoundedRunRequest,
  scope: RequestScope,
  slot: Slot,
): Promise<Uint8Array> {
  const { native, runs, clock, metrics } = parts;
  const { group, limits, source } = request;
  const startedAtMs = clock.monotonicMs();
  const bounds: RunBounds = {
    timeoutMs: limits.timeoutMs,
    deadlineInMs: Math.max(0, scope.deadlineAtMs - startedAtMs),
    memoryLimitBytes: limits.memoryBytes,
    slot,
    env: request.env,
    stepEnv: request.stepEnv ?? [],
    stepSnapshot: request.findStepSnapshot?.() ?? null,
    maySnapshot: request.maySnapshot,
    egress: request.egress,
    privateTmp: request.privateTmp,
    replay: request.replay ?? null,
  };
  return new Promise((resolve, reject) => {
    let stopTimer = (): void => undefined;
    let stopListening = (): void => undefined;
    /** An overdue run has failed, even if it returns a response afterwards. */
    let hasFailed = false;
    const fail = (failure: RunFailure, report?: MeasuredReport) => {
      hasFailed = true;
      const waitError = failure.kind === "deadline" && slot.deadlineError();
      reject(waitError || runError(failure, report, description, request));
    };
    const ended: RunEnded = (
      response,
      nativeReport,
      neededBytes,
      memoryBytes,
      computeMs,
    ) => {
      stopTimer();
      stopListening();
      const report = nativeReport && {
        ...nativeReport,
        peakMemoryBytes: memoryBytes,
      };
      const settle = () => {
        const release = () => slot.release(neededBytes);
        if (report?.failure !== undefined) fail(report.failure, report);
        if (hasFailed) {
          release();
          return;
        }
        const finished = { response: response ?? EMPTY, slot, release };
        resolve(holdForCheck(finished, request.responseCheck, scope, clock));
      };
      const runMs = clock.monotonicMs() - startedAtMs - slot.memoryWaitMs();
      const seconds = runMs / 1000;
      let reported: Promise<void> | undefined;
      try {
        const usage = { computeMs, memoryBytes };
        metrics.runEnded(
          outcomeOf(report?.failure),
          seconds,
          { source, isTenant: group !== undefined && isTenant(group) },
          usage,
        );
        request.onUsage?.(usage);
        if (report !== null) reported = applyReport(report, request, metrics);
      } finally {
        // The run keeps its slot while it logs, so that its share limits the log too.
        if (reported === undefined) settle();
        else reported.then(settle, settle);
      }
    };

    let id: number;
    try {
      id = runs.start(native, module, request.bytes, bounds, ended);
    } catch (thrown) {
      // The module was disposed of, or the sandbox is closed.
      slot.release();
      fail(failureOf("internal", nativeError(thrown).text));
      return;
    }
    const cancel = () => {
      native.cancel(id);
    };
    stopListening = scope.onCancel(cancel);
    if (scope.cancelled) cancel();

    const checkOverdue = () => {
      const overdueInMs = native.remainingMs(id) + OVERDUE_MS;
      if (overdueInMs > 0) {
        stopTimer = startTimer(Math.ceil(overdueInMs), checkOverdue);
        return;
      }
      stopListening();
      const kind =
        bounds.deadlineInMs <= bounds.timeoutMs ? "deadline" : "timeout";
      // Without a report, only a run that cannot send requests is known to have no side effects.
      if (kind === "timeout" && request.egress === null)
        request.onRetryableLimit?.();
      fail(failureOf(kind, "a single instruction is blocking the sandbox"));
    };
    const firstCheckInMs =
      Math.min(bounds.timeoutMs, bounds.deadlineInMs) + OVERDUE_MS;
    stopTimer = startTimer(Math.ceil(firstCheckInMs), checkOverdue);
  });
}

/** A guest's response may be empty. */
const EMPTY = new Uint8Array(0);

/** Updates the metrics and calls the request's callbacks. Returns a promise if output remains to be logged. */
function applyReport(
  report: MeasuredReport,
  request: BoundedRunRequest,
  metrics: Metrics,
): Promise<void> | undefined {
  const { egressFailures, failure } = report;
  if (report.memoryDenials > 0)
    metrics.memoryDenied("limit", report.memoryDenials);
  if (report.snapshotMiss !== undefined)
    metrics.snapshotMissed(report.snapshotMiss);
  if (report.attemptedEgress) request.onEgressAttempt?.();
  if (failure === undefined && egressFailures.length > 0)
    request.onEgressFailures?.(egressFailures);
  if (report.isRepeatable && lacksTimeOrStack(failure))
    request.onRetryableLimit?.();
  const denials = denialsOf(report, outOfMemory(request));
  if (denials.length > 0) request.onDenials?.(denials);
  return logGuestLines(report, request, failure !== undefined);
}

function lacksTimeOrStack(failure: RunFailure | undefined): boolean {
  return failure?.kind === "trap"
    ? failure.detail.endsWith("call stack exhausted")
    : failure?.kind === "timeout";
}

function outcomeOf(failure: RunFailure | undefined): RunOutcome {
  switch (failure?.kind) {
    case undefined:
      return "ok";
    case "timeout":
    case "deadline":
    case "cancelled":
      return "timeout";
    case "memory":
    case "trap":
    case "exit":
    case "guest":
    case "response":
    case "too-large":
    case "internal":
      return "error";
  }
}

function failureOf(kind: RunFailure["kind"], detail: string): RunFailure {
  return { kind, detail, backtrace: "" };
}

const CODES = {
  timeout: "run-timeout",
  deadline: "run-deadline",
  cancelled: "run-cancelled",
  memory: "run-memory",
  trap: "run-trap",
  exit: "run-trap",
  guest: "run-error",
  response: "response-invalid",
  "too-large": "response-too-large",
  internal: "engine-fault",
} as const satisfies Record<RunFailure["kind"], EngineErrorCode>;

const ENDED_BY_MODULE: ReadonlySet<RunFailure["kind"]> = new Set([
  "trap",
  "exit",
  "guest",
]);

function runError(
  failure: RunFailure,
  report: MeasuredReport | undefined,
  description: string,
  request: BoundedRunRequest,
): EngineError {
  const known = report && javaScriptFailure(report, outOfMemory(request));
  const text =
    known?.hasGuestText === false
      ? ""
      : guestText(failure, report?.lines ?? []);
  const egressFailures = report?.egressFailures ?? [];
  // Failed HTTP requests are omitted after a limit or deadline, because which requests had failed
  // by then depends on timing.
  const causes = ENDED_BY_MODULE.has(failure.kind) ? egressFailures : [];
  const hasSecrets = (text !== "" || causes.length > 0) && request.hasSecrets();
  // The guest's text is withheld, not redacted: a module can quote a secret in any encoding,
  // truncated or in parts.
  const isWithheld = text !== "" && hasSecrets;
  const isRunError = failure.kind === "guest";
  let reason = known?.reason ?? explain(failure, request);
  if (text !== "" && !isWithheld)
    reason += isRunError ? `: ${text}` : `; stderr: ${text}`;
  const note = egressNote(causes, reason, hasSecrets);
  if (note !== null) reason += `; ${note}`;
  if (isWithheld) reason += "; its output is in the runtime's log";
  const egress = egressDetail(egressFailures, reason);
  const quoting = [
    // Crash text is already in the log, as the guest's stderr.
    ...(isWithheld && isRunError ? [`guest error: ${text}`] : []),
    ...(egress === undefined ? [] : [egress]),
  ];
  const details = [
    ...quoting.map((one) => request.redact(one)),
    ...(failure.backtrace === "" ? [] : [`guest frames: ${failure.backtrace}`]),
  ];
  return new EngineError(
    known?.code ?? CODES[failure.kind],
    `module ${description} failed: ${reason}`,
    details.length === 0 ? {} : { detail: details.join("; ") },
  );
}

/** The module's own description of a failure: the error that `run` returned, or its crash text. */
function guestText(
  { kind, detail }: RunFailure,
  lines: readonly GuestLine[],
): string {
  if (kind === "guest") return detail;
  return kind === "trap" || kind === "exit" || kind === "memory"
    ? crashText(lines)
    : "";
}

/** The runtime's description of a failure. It must not contain text that the module wrote. */
function explain(
  { kind, detail }: RunFailure,
  request: BoundedRunRequest,
): string {
  switch (kind) {
    case "timeout":
      return `it ran longer than ${request.limitSources?.timeout ?? "limits.timeout"} allows: ${formatGoDuration(request.limits.timeoutMs)}`;
    case "deadline":
      return "the request's deadline passed during the run: deadline exceeded";
    case "cancelled":
      return "the caller cancelled the request";
    case "memory":
      return `${outOfMemory(request)}: ${detail}`;
    case "exit":
      return `it exited with status ${detail} without returning a response`;
    case "guest":
      return "run returned an error";
    case "trap":
    case "response":
    case "too-large":
      return detail;
    case "internal":
      return "the sandbox failed";
  }
}

function outOfMemory({ limits, memoryBoundBy }: BoundedRunRequest): string {
  return `it ran out of memory, ${memoryBoundBy} is ${formatQuantity(limits.memoryBytes)}`;
}
