import { getEventListeners } from "node:events";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import type { EngineErrorCode } from "../../../src/engine/error.js";
import { createNativeRuns } from "../../../src/engine/run/native-runs.js";
import type {
  NativeEngine,
  RunFailure,
  RunReport,
} from "../../../src/engine/native.js";
import { run } from "../../../src/engine/run/run.js";
import type { Logger, RequestScope } from "../../../src/common/ports.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import {
  clock,
  createLogCollector,
  refusal,
  scope,
} from "../../support/engine.js";
import { recordingMetrics } from "../../function/fixtures.js";
import {
  failed,
  fakeMemoryRelease,
  fakeModule,
  fakeNative,
  reportOf,
  useFakeTime,
} from "../fixtures.js";

const TIMEOUT_MS = 1_000;
const MEMORY_BYTES = 64 * 1024 * 1024;
/** How long a run may overrun its limit before the caller gets an error. */
const OVERDUE_MS = 15;

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

/** A run with a fake addon. The test decides when the run ends. */
function setUp(
  within: RequestScope = scope(),
  logger?: Logger,
  hasSecrets = false,
) {
  const collected = createLogCollector();
  const onError = vi.fn<(thrown: unknown) => void>();
  const onEnded = vi.fn<() => void>();
  const metrics = recordingMetrics();
  const runs = createNativeRuns(onError, fakeMemoryRelease());
  const startedAtMs = clock.monotonicMs();
  let started: Parameters<NativeEngine["run"]> | undefined;
  // Like the addon, uses the earlier of timeout and deadline. Tests add `extraMs` to simulate
  // waits.
  let extraMs = 0;
  const native = fakeNative({
    run: vi.fn<NativeEngine["run"]>((...call) => {
      started = call;
    }),
    remainingMs: (id) => {
      if (id !== started?.[0]) throw new Error(`no run has the number ${id}`);
      const boundMs = Math.min(started[3], started[4]);
      return boundMs + extraMs - (clock.monotonicMs() - startedAtMs);
    },
  });
  const module = fakeModule();
  const request = {
    bytes: new Uint8Array([1, 2, 3]),
    limits: {
      timeoutMs: TIMEOUT_MS,
      memoryBytes: MEMORY_BYTES,
      concurrency: null,
    },
    env: [{ name: "TOKEN", value: "hunter2" }],
    egress: null,
    privateTmp: true,
    hasSecrets: vi.fn(() => hasSecrets),
    redact: (text) => text.replaceAll("hunter2", "(redacted)"),
    stepKey: "step",
    memoryBoundBy: "limits.memory" as const,
    maySnapshot: false,
    logger: logger ?? collected.logger,
  };
  return {
    start: () =>
      run(
        { native, runs, clock, metrics },
        module,
        "Path m.wasm",
        request,
        within,
        {
          grantedBytes: 4096,
          group: { key: "step", cpuKey: "release" },
          memoryWaitMs: () => 0,
          deadlineError: () => null,
          release: onEnded,
        },
      ),
    /** Ends the run through the addon's completion callback. */
    done: (response: Buffer | null, report: RunReport | null) => {
      runs.done(started?.[0] ?? NaN, response, report);
    },
    call: () => started,
    native,
    module,
    request,
    onEnded,
    onError,
    lines: collected.lines,
    counted: metrics.counted,
    credit: (ms: number) => {
      extraMs += ms;
    },
  };
}

describe("engine/run/run", () => {
  it("passes the request and its limits to the addon and returns the response bytes", async () => {
    const parts = setUp();
    const response = Buffer.from([9, 8, 7]);

    const result = parts.start();
    expect(parts.onEnded).not.toHaveBeenCalled();
    parts.done(response, null);

    expect(await result).toBe(response);
    expect(parts.onEnded).toHaveBeenCalledTimes(1);
    const [, module, bytes, ...bounds] = parts.call() ?? [];
    expect(module).toBe(parts.module);
    expect(bytes).toBe(parts.request.bytes);
    expect(bounds).toEqual([
      TIMEOUT_MS,
      Infinity,
      MEMORY_BYTES,
      [{ name: "TOKEN", value: "hunter2" }],
      false,
      false,
      true,
      null,
      4096,
      "step",
      "release",
      [],
      null,
    ]);
    expect(parts.native.cancel).not.toHaveBeenCalled();
  });

  it.each([
    { name: "a report without a failure", report: reportOf() },
    { name: "no report", report: null },
  ])(
    "returns an empty response when the addon passes no response and $name",
    async ({ report }) => {
      const parts = setUp();

      const result = parts.start();
      parts.done(null, report);

      expect(await result).toEqual(new Uint8Array(0));
    },
  );

  it.each([
    { name: "is not set", within: () => scope(), want: Infinity },
    { name: "is in the future", within: () => scope(250), want: 250 },
    { name: "has just passed", within: () => scope(-250), want: 0 },
    { name: "is long past", within: () => scope(-1e12), want: 0 },
  ])(
    "passes the remaining time to the addon when the caller's deadline $name",
    async ({ within, want }) => {
      const parts = setUp(within());

      const result = parts.start();
      parts.done(null, null);
      await result;

      expect(parts.call()?.[4]).toBe(want);
    },
  );
});

describe("engine/run/run failures", () => {
  it.each<{ kind: RunFailure["kind"]; code: EngineErrorCode; want: string }>([
    {
      kind: "timeout",
      code: "run-timeout",
      want: "it ran longer than limits.timeout allows: 1s",
    },
    {
      kind: "deadline",
      code: "run-deadline",
      want: "the request's deadline passed during the run: deadline exceeded",
    },
    {
      kind: "cancelled",
      code: "run-cancelled",
      want: "the caller cancelled the request",
    },
    {
      kind: "memory",
      code: "run-memory",
      want: "it ran out of memory, limits.memory is 64Mi: what happened",
    },
    { kind: "trap", code: "run-trap", want: "what happened" },
    {
      kind: "exit",
      code: "run-trap",
      want: "it exited with status what happened without returning a response",
    },
    {
      kind: "guest",
      code: "run-error",
      want: "run returned an error: what happened",
    },
    { kind: "response", code: "response-invalid", want: "what happened" },
    { kind: "internal", code: "engine-fault", want: "the sandbox failed" },
  ])("maps the failure kind $kind to $code", async ({ kind, code, want }) => {
    const parts = setUp();

    const result = parts.start();
    parts.done(null, failed(kind));

    const error = await refusal(result);
    expect(error.code).toBe(code);
    expect(error.message).toBe(`module Path m.wasm failed: ${want}`);
    expect(error.detail).toBeUndefined();
    expect(parts.onEnded).toHaveBeenCalledTimes(1);
  });

  it.each<{
    name: string;
    kind: RunFailure["kind"];
    hasSecrets: boolean;
    want: string;
  }>([
    {
      name: "appends stderr to the error after a trap",
      kind: "trap",
      hasSecrets: false,
      want: "; stderr: panic: boom",
    },
    {
      name: "appends stderr to the error after an exit",
      kind: "exit",
      hasSecrets: false,
      want: "; stderr: panic: boom",
    },
    {
      name: "appends stderr to the error after running out of memory",
      kind: "memory",
      hasSecrets: false,
      want: "; stderr: panic: boom",
    },
    {
      name: "refers to the log instead of appending stderr when a module with secrets traps",
      kind: "trap",
      hasSecrets: true,
      want: "; its output is in the runtime's log",
    },
    {
      name: "does not append stderr to a guest error",
      kind: "guest",
      hasSecrets: false,
      want: "",
    },
    {
      name: "does not append stderr to a timeout error",
      kind: "timeout",
      hasSecrets: false,
      want: "",
    },
  ])("$name", async ({ kind, hasSecrets, want }) => {
    const [withoutStderr, withStderr] = await Promise.all(
      [[], [{ source: "stderr" as const, message: "panic: boom", pairs: [] }]]
        .map((lines) => ({ ...failed(kind), lines }))
        .map(async (report) => {
          const parts = setUp(scope(), undefined, hasSecrets);
          const result = parts.start();
          parts.done(null, report);
          return (await refusal(result)).message;
        }),
    );

    expect(withStderr).toBe(`${withoutStderr}${want}`);
  });

  it("moves a run error to the log, redacted, when the module received secrets", async () => {
    const parts = setUp(scope(), undefined, true);

    const result = parts.start();
    parts.done(null, failed("guest", "cannot parse hunter2"));

    const error = await refusal(result);
    expect(error.message).toBe(
      "module Path m.wasm failed: run returned an error; its output is in the runtime's log",
    );
    expect(error.detail).toBe("guest error: cannot parse (redacted)");
  });

  it("does not call hasSecrets after a success, or after a failure without guest text", async () => {
    const [succeeding, failing] = [setUp(), setUp()];

    const outcomes = Promise.allSettled([succeeding.start(), failing.start()]);
    succeeding.done(Buffer.alloc(0), null);
    failing.done(null, failed("trap"));
    await outcomes;

    expect(succeeding.request.hasSecrets).not.toHaveBeenCalled();
    expect(failing.request.hasSecrets).not.toHaveBeenCalled();
  });

  it("puts the guest's backtrace in the log detail, not the message", async () => {
    const parts = setUp();

    const result = parts.start();
    parts.done(null, failed("trap", "unreachable", "a <- b <- run"));

    const error = await refusal(result);
    expect(error.message).toBe("module Path m.wasm failed: unreachable");
    expect(error.detail).toBe("guest frames: a <- b <- run");
  });

  it("fails with engine-fault and cleans up when the addon refuses to start the run", async () => {
    const { signal } = new AbortController();
    const parts = setUp(scope(Infinity, signal));
    parts.native.run.mockImplementationOnce(() => {
      throw new Error("the module was disposed of");
    });

    const result = parts.start();

    expect(parts.onEnded).toHaveBeenCalledTimes(1);
    const error = await refusal(result);
    expect(error.code).toBe("engine-fault");
    expect(vi.getTimerCount()).toBe(0);
    expect(getEventListeners(signal, "abort")).toHaveLength(0);
    expect(parts.onEnded).toHaveBeenCalledTimes(1);
  });
});

describe("engine/run/run metrics", () => {
  it.each([
    { name: "no report", report: null, want: ["run ok 0.2"] },
    { name: "a report", report: reportOf(), want: ["run ok 0.2"] },
    {
      name: "a timeout",
      report: failed("timeout"),
      want: ["run timeout 0.2"],
    },
    {
      name: "a deadline",
      report: failed("deadline"),
      want: ["run timeout 0.2"],
    },
    {
      name: "a cancellation",
      report: failed("cancelled"),
      want: ["run timeout 0.2"],
    },
    { name: "a trap", report: failed("trap"), want: ["run error 0.2"] },
    { name: "an exit", report: failed("exit"), want: ["run error 0.2"] },
    {
      name: "a guest error",
      report: failed("guest"),
      want: ["run error 0.2"],
    },
    {
      name: "an invalid response",
      report: failed("response"),
      want: ["run error 0.2"],
    },
    {
      name: "an internal error",
      report: failed("internal"),
      want: ["run error 0.2"],
    },
    {
      name: "a fatal memory denial",
      report: { ...failed("memory"), memoryDenials: 1 },
      want: ["run error 0.2", "denied limit 1"],
    },
    {
      name: "memory denials that it survived",
      report: reportOf({ memoryDenials: 3 }),
      want: ["run ok 0.2", "denied limit 3"],
    },
  ])("counts a run that ended with $name", async ({ report, want }) => {
    const parts = setUp();
    const result = parts.start().catch(() => undefined);
    await vi.advanceTimersByTimeAsync(200);
    expect(parts.counted).toEqual([]);

    parts.done(null, report);

    await result;
    expect(parts.counted).toEqual(want);
  });

  it("counts an overdue run when the sandbox finishes, not when the caller times out", async () => {
    const parts = setUp();
    const result = parts.start().catch(() => undefined);
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS + OVERDUE_MS);
    await result;
    expect(parts.counted).toEqual([]);

    await vi.advanceTimersByTimeAsync(985);
    parts.done(null, failed("timeout"));

    expect(parts.counted).toEqual(["run timeout 2"]);
  });

  it("does not count a run that never started", async () => {
    const parts = setUp();
    parts.native.run.mockImplementationOnce(() => {
      throw new Error("the engine is closed");
    });

    await refusal(parts.start());

    expect(parts.counted).toEqual([]);
  });
});

describe("engine/run/run guest output", () => {
  const output = {
    lines: [{ source: "info", message: "hello", pairs: [] }],
    droppedLines: 2,
  } satisfies Partial<RunReport>;

  it.each([
    {
      name: "the run succeeds",
      response: Buffer.from("ok"),
      report: reportOf(output),
    },
    {
      name: "the run fails",
      response: null,
      report: { ...failed("trap"), ...output },
    },
  ])("is logged when $name", async ({ response, report }) => {
    const parts = setUp();

    const result = parts.start();
    parts.done(response, report);
    await Promise.allSettled([result]);

    expect(parts.lines.map(({ message }) => message)).toEqual([
      "guest log",
      "guest output truncated",
    ]);
  });

  it.each([
    { name: "succeeded", report: reportOf(), level: "info" },
    { name: "failed", report: failed("trap"), level: "warn" },
  ])(
    "logs stderr at level $level when the run $name",
    async ({ report, level }) => {
      const parts = setUp();
      const lines = [{ source: "stderr" as const, message: "hi", pairs: [] }];

      const result = parts.start();
      parts.done(null, { ...report, lines });
      await Promise.allSettled([result]);

      expect(parts.lines).toMatchObject([{ level, message: "guest stderr" }]);
    },
  );

  it("is logged even after the caller has timed out", async () => {
    const parts = setUp();
    const refused = refusal(parts.start());
    await vi.advanceTimersByTimeAsync(5_000);
    await refused;

    parts.done(null, reportOf(output));

    expect(parts.lines).toHaveLength(2);
    expect(parts.onEnded).toHaveBeenCalledTimes(1);
  });

  it.each([
    {
      name: "successful run",
      response: Buffer.from("ok"),
      report: reportOf(output),
      want: { status: "fulfilled", value: Buffer.from("ok") },
    },
    {
      name: "failed run",
      response: null,
      report: { ...failed("trap"), ...output },
      want: { status: "rejected", reason: { code: "run-trap" } },
    },
  ])(
    "releases the slot and settles the call when the logger throws after a $name",
    async ({ response, report, want }) => {
      const full = new Error("the log is full");
      const broken = () => {
        throw full;
      };
      const logger: Logger = {
        ...createLogCollector().logger,
        info: broken,
        warn: broken,
      };
      const parts = setUp(scope(), logger);

      const result = parts.start();
      parts.done(response, report);

      expect(parts.onEnded).toHaveBeenCalledTimes(1);
      expect(parts.onError.mock.calls).toEqual([[full]]);
      const [outcome] = await Promise.allSettled([result]);
      expect(outcome).toMatchObject(want);
      expect(vi.getTimerCount()).toBe(0);
    },
  );
});

describe("engine/run/run overdue", () => {
  it("releases the slot without a check if an overdue run returns a response after all", async () => {
    const parts = setUp();
    const memoryBytesFor = vi.fn(() => 1);
    parts.request.responseCheck = {
      memoryBytesFor,
      ended: new Promise(() => undefined),
    };
    const refused = refusal(parts.start());
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS + 2 * OVERDUE_MS);
    expect((await refused).code).toBe("run-timeout");

    parts.done(Buffer.from("ok"), null);

    expect(parts.onEnded).toHaveBeenCalledTimes(1);
    expect(memoryBytesFor).not.toHaveBeenCalled();
  });

  it.each([
    {
      name: "limits.timeout",
      within: () => scope(TIMEOUT_MS + 1),
      boundMs: TIMEOUT_MS,
      code: "run-timeout",
    },
    {
      name: "the caller's deadline",
      within: () => scope(300),
      boundMs: 300,
      code: "run-deadline",
    },
    {
      name: "both limits",
      within: () => scope(TIMEOUT_MS),
      boundMs: TIMEOUT_MS,
      code: "run-deadline",
    },
    {
      name: "a deadline in the past",
      within: () => scope(-50),
      boundMs: 0,
      code: "run-deadline",
    },
  ])(
    "fails the call without waiting for the sandbox when the run overruns $name",
    async ({ within, boundMs, code }) => {
      const parts = setUp(within());
      let isSettled = false;
      const refused = refusal(parts.start()).finally(() => {
        isSettled = true;
      });

      await vi.advanceTimersByTimeAsync(boundMs + OVERDUE_MS - 1);
      expect(isSettled).toBe(false);
      await vi.advanceTimersByTimeAsync(3);

      expect(isSettled).toBe(true);
      expect((await refused).code).toBe(code);
      // The sandbox has not finished, so the slot is still held.
      expect(parts.onEnded).not.toHaveBeenCalled();
      parts.done(null, failed("timeout"));
      expect(parts.onEnded).toHaveBeenCalledTimes(1);
    },
  );

  it("does not count wait time that the addon excludes against the timeout", async () => {
    const parts = setUp();
    const result = parts.start();
    await vi.advanceTimersByTimeAsync(900);
    parts.credit(5_000);

    await vi.advanceTimersByTimeAsync(5_000);
    parts.done(Buffer.from("late"), null);

    expect(await result).toEqual(Buffer.from("late"));
  });

  it.each([2, 5_000])(
    "extends the timeout by %d ms of excluded wait time",
    async (waitedMs) => {
      const parts = setUp();
      let isSettled = false;
      const refused = refusal(parts.start()).finally(() => {
        isSettled = true;
      });
      parts.credit(waitedMs);

      await vi.advanceTimersByTimeAsync(TIMEOUT_MS + waitedMs + OVERDUE_MS - 1);
      expect(isSettled).toBe(false);
      await vi.advanceTimersByTimeAsync(2);

      expect(isSettled).toBe(true);
      expect((await refused).code).toBe("run-timeout");
    },
  );

  it("does not time out a finished run whose report is delayed", async () => {
    const parts = setUp();
    const result = parts.start();
    await vi.advanceTimersByTimeAsync(500);
    parts.credit(Infinity);

    await vi.advanceTimersByTimeAsync(60_000);
    parts.done(Buffer.from("done"), null);

    expect(await result).toEqual(Buffer.from("done"));
  });

  it("keeps the timeout error when the sandbox later reports another failure", async () => {
    const parts = setUp();
    const refused = refusal(parts.start());
    await vi.advanceTimersByTimeAsync(5_000);

    parts.done(null, failed("internal"));

    expect((await refused).code).toBe("run-timeout");
    expect(parts.onEnded).toHaveBeenCalledTimes(1);
    expect(parts.onError).not.toHaveBeenCalled();
  });

  it.each([
    {
      name: "the run has ended",
      end: ({ done }: ReturnType<typeof setUp>) => {
        done(null, null);
      },
    },
    {
      name: "the caller has timed out",
      end: () => {
        vi.advanceTimersByTime(TIMEOUT_MS + OVERDUE_MS + 1);
      },
    },
  ])("clears its timer once $name", async ({ end }) => {
    const parts = setUp();
    const result = parts.start();
    expect(vi.getTimerCount()).toBe(1);

    end(parts);
    await Promise.allSettled([result]);

    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("engine/run/run cancel", () => {
  it("cancels the run when the caller's signal aborts", async () => {
    const caller = new AbortController();
    const parts = setUp(scope(Infinity, caller.signal));
    const refused = refusal(parts.start());
    expect(parts.native.cancel).not.toHaveBeenCalled();

    caller.abort();

    expect(parts.native.cancel.mock.calls).toEqual([[parts.call()?.[0]]]);
    expect(parts.onEnded).not.toHaveBeenCalled();
    parts.done(null, failed("cancelled"));
    expect((await refused).code).toBe("run-cancelled");
  });

  it("cancels the run when the request scope is cancelled", async () => {
    const caller = createRequestScope({ deadlineAtMs: Infinity });
    const parts = setUp(caller);
    const refused = refusal(parts.start());

    caller.cancel();

    expect(parts.native.cancel.mock.calls).toEqual([[parts.call()?.[0]]]);
    parts.done(null, failed("cancelled"));
    expect((await refused).code).toBe("run-cancelled");
  });

  it.each([
    { name: "signal", cancelled: () => scope(Infinity, AbortSignal.abort()) },
    {
      name: "scope",
      cancelled: () => {
        const caller = createRequestScope({ deadlineAtMs: Infinity });
        caller.cancel();
        return caller;
      },
    },
  ])(
    "cancels immediately if the caller's $name is already cancelled",
    async ({ cancelled }) => {
      const parts = setUp(cancelled());

      const refused = refusal(parts.start());

      expect(parts.native.cancel.mock.calls).toEqual([[parts.call()?.[0]]]);
      parts.done(null, failed("cancelled"));
      expect((await refused).code).toBe("run-cancelled");
    },
  );

  it.each([
    {
      name: "succeeded",
      end: ({ done }: ReturnType<typeof setUp>) => {
        done(Buffer.from("ok"), null);
      },
    },
    {
      name: "failed",
      end: ({ done }: ReturnType<typeof setUp>) => {
        done(null, failed("trap"));
      },
    },
    {
      name: "timed out",
      end: () => {
        vi.advanceTimersByTime(TIMEOUT_MS + OVERDUE_MS + 1);
      },
    },
  ])("removes its abort listener once the run $name", async ({ end }) => {
    const caller = new AbortController();
    const parts = setUp(scope(Infinity, caller.signal));
    const result = parts.start();
    expect(getEventListeners(caller.signal, "abort")).toHaveLength(1);

    end(parts);
    await Promise.allSettled([result]);

    expect(getEventListeners(caller.signal, "abort")).toHaveLength(0);
    caller.abort();
    expect(parts.native.cancel).not.toHaveBeenCalled();
  });
});
