import type { EnvVariable, Replay, RunEgress } from "../../common/ports.js";
import { createEgressCalls } from "./egress-calls.js";
import type {
  NativeEngine,
  NativeModule,
  EgressCallback,
  RunDone,
  RunGrows,
  RunReport,
} from "../native.js";
import type { MemoryRelease } from "./memory-release.js";
import type { Slot } from "./slots.js";

/** The limits and capabilities of one run, in milliseconds and bytes. */
export interface RunBounds {
  readonly timeoutMs: number;
  /** May be infinite. */
  readonly deadlineInMs: number;
  readonly memoryLimitBytes: number;
  readonly slot: Slot;
  readonly env: readonly EnvVariable[];
  readonly stepEnv: readonly EnvVariable[];
  /** The snapshot that was taken with `stepEnv`. */
  readonly stepSnapshot: NativeModule | null;
  /** Whether the run may start from the module's snapshot. */
  readonly maySnapshot: boolean;
  /** The run's HTTP client; `null` = no egress. */
  readonly egress: RunEgress | null;
  /** Whether the run has a private `/tmp`, which counts against its memory limit. */
  readonly privateTmp: boolean;
  readonly replay: Replay | null;
}

/** Called once, when the sandbox has finished a run. */
export type RunEnded = (
  response: Uint8Array | null,
  report: RunReport | null,
  neededBytes: number,
  peakMemoryBytes: number,
  computeMs: number,
) => void;

/** Tracks the runs in progress in the sandbox. */
export interface NativeRuns {
  /** The addon's callback for a finished run. Never throws. */
  readonly done: RunDone;
  /** The addon's callback for a run's HTTP request. Never throws. */
  readonly onEgress: EgressCallback;
  /** The addon's callback for a run that needs more memory. Never throws. */
  readonly onGrow: RunGrows;
  /**
   * Starts a run and returns its ID. `ended` is never called synchronously.
   * @throws any error from the addon
   */
  start(
    native: NativeEngine,
    module: NativeModule,
    request: Uint8Array,
    bounds: RunBounds,
    ended: RunEnded,
  ): number;
  /**
   * Cancels every run and resolves when all have ended, or after `waitMs`. Any remaining runs are
   * then settled as cancelled, because a closed sandbox makes no more callbacks.
   */
  cancelAll(native: NativeEngine, waitMs: number): Promise<void>;
}

/** Run IDs are `u32` in Rust. */
const MAX_ID = 0xffff_ffff;

/**
 * `onError` receives errors thrown by `ended` callbacks. IDs start after `lastId` and wrap around
 * after `maxId`.
 */
export function createNativeRuns(
  onError: (thrown: unknown) => void,
  memoryRelease: MemoryRelease,
  { lastId = 0, maxId = MAX_ID } = {},
): NativeRuns {
  const pending = new Map<
    number,
    { native: NativeEngine; slot: Slot; ended: RunEnded }
  >();
  const egressCalls = createEgressCalls(
    reportError,
    memoryRelease.buffersFreed,
  );
  let whenIdle = (): void => undefined;

  return {
    done: settle,
    onEgress: egressCalls.onEgress,
    onGrow(id, bytes) {
      const run = pending.get(id);
      if (run === undefined) return;
      const grant = () => run.native.grantMemory(id, run.slot.grantedBytes);
      const waiting = run.slot.grow(bytes);
      if (waiting === undefined) grant();
      else void waiting.then(grant);
    },
    start(native, module, request, bounds, ended) {
      const { egress, slot } = bounds;
      const id = nextFreeId();
      native.run(
        id,
        module,
        request,
        bounds.timeoutMs,
        bounds.deadlineInMs,
        bounds.memoryLimitBytes,
        bounds.env,
        bounds.maySnapshot,
        egress !== null,
        bounds.privateTmp,
        bounds.replay,
        slot.grantedBytes,
        slot.group.key,
        slot.group.cpuKey,
        bounds.stepEnv,
        bounds.stepSnapshot,
      );
      if (egress !== null) egressCalls.open(id, native, egress, slot);
      pending.set(id, { native, slot, ended });
      return id;
    },
    async cancelAll(native, waitMs) {
      if (pending.size === 0) return;
      for (const id of pending.keys()) native.cancel(id);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, waitMs);
        whenIdle = () => {
          clearTimeout(timer);
          resolve();
        };
      });
      for (const id of [...pending.keys()])
        settle(id, null, CANCELLED, 0, 0, 0);
    },
  };

  function settle(...[id, ...outcome]: Parameters<RunDone>): void {
    const run = pending.get(id);
    pending.delete(id);
    egressCalls.end(id);
    const [, report] = outcome;
    memoryRelease.runEnded(report?.peakHostBytes ?? 0);
    try {
      run?.ended(...outcome);
    } catch (thrown) {
      reportError(thrown);
    }
    if (pending.size === 0) whenIdle();
  }

  function reportError(thrown: unknown): void {
    try {
      onError(thrown);
    } catch {
      // The logger itself is broken, and an exception from here would crash the process.
    }
  }

  function nextFreeId(): number {
    do lastId = lastId === maxId ? 0 : lastId + 1;
    while (pending.has(lastId));
    return lastId;
  }
}

const CANCELLED: RunReport = {
  failure: { kind: "cancelled", detail: "", backtrace: "" },
  lines: [],
  droppedLines: 0,
  peakHostBytes: 0,
  memoryDenials: 0,
  reportedDenials: [],
  strictFeatures: "",
  egressFailures: [],
  attemptedEgress: false,
  isRepeatable: false,
};
