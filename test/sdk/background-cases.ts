/**
 * The cases of the files named `background` in test/guests, with the outcomes of the native server and of the module.
 * docs/differences.md lists the cases in which they differ.
 */
import type { BackgroundCase } from "../support/background-work.js";

const REJECTION = "unhandled promise rejection: ";
const NO_REGION = `${REJECTION}no region`;
const EXCEPTION = "uncaught exception: no region";
const EXITED = "exited with status 0 without returning a response";

export const TYPESCRIPT_CASES: readonly BackgroundCase[] = [
  ["asyncFunction", "crashes", NO_REGION],
  ["afterMicrotasks", "crashes", NO_REGION],
  ["beforeAwait", "crashes", NO_REGION],
  ["forEach", "crashes", NO_REGION],
  ["promiseReject", "crashes", NO_REGION],
  ["executor", "crashes", NO_REGION],
  ["asyncExecutor", "crashes", "no region"],
  ["thenCallback", "crashes", NO_REGION],
  ["thenWithoutCatch", "crashes", NO_REGION],
  ["thenable", "crashes", NO_REGION],
  ["finally", "crashes", NO_REGION],
  ["all", "crashes", NO_REGION],
  ["race", "crashes", NO_REGION],
  ["any", "crashes", REJECTION],
  ["asyncGenerator", "crashes", NO_REGION],
  ["subclass", "crashes", NO_REGION],
  ["undefinedReason", "crashes", `${REJECTION}undefined`],
  ["unprintableReason", "crashes", `${REJECTION}an object`],
  ["builtIn", "crashes", REJECTION],
  ["pipeTo", "crashes", NO_REGION],
  ["oneOfTwoHandled", "crashes", NO_REGION],
  ["setTimeout", "crashes", EXCEPTION],
  ["dueTimer", "crashes", EXCEPTION],
  ["asyncTimer", "crashes", NO_REGION],
  ["setInterval", "crashes", EXCEPTION],
  ["setImmediate", "crashes", EXCEPTION],
  ["queueMicrotask", "crashes", EXCEPTION],
  ["nextTick", "crashes", EXCEPTION],
  ["listener", "crashes", EXCEPTION],
  ["listenerObject", "crashes", EXCEPTION],
  ["asyncListener", "crashes", NO_REGION],
  ["onabort", "crashes", EXCEPTION],
  ["timeoutSignal", "crashes", EXCEPTION],
  ["exit", "crashes", "the function called process.exit(0)"],
  ["caughtExit", "crashes", "the function called process.exit(0)"],
  ["reportError", "fails", "is not a function"],
  ["neverSettles", "hangs", "a promise that never settles"],
  ["handled", ["main"], ["main"]],
  ["handledBuiltIns", ["rrrrrrrrr"], ["rrrrrrrrr"]],
  ["workingCallbacks", ["error true", "argument"], ["error true", "argument"]],
  ["unfinishedMicrotasks", ["0", "1", "2", "3"], ["0", "1", "2", "3"]],
  ["unfinishedTimers", [], []],
  ["overdueTimers", ["0", "1", "2", "3"], ["0", "1", "2", "3"]],
  ["clearedInterval", ["1", "2"], ["1", "2"]],
  // Differences.
  ["unfinishedDigest", [], ["a"]],
  ["ownHandler", ["main"], "process.once is not a function"],
  ["handledPipeWrite", ["handled"], NO_REGION],
  ["handledAfterTimer", "crashes", ["handled"]],
];

export const PYTHON_CASES: readonly BackgroundCase[] = [
  ["sys_exit", "crashes", "SystemExit: 0"],
  ["os_exit", "crashes", EXITED],
  ["keyboard_interrupt", "crashes", "KeyboardInterrupt"],
  ["exit_in_task", "crashes", "SystemExit: 0"],
  ["exit_in_callback", "crashes", "SystemExit: 0"],
  ["exit_in_to_thread", "crashes", "SystemExit: 0"],
  ["stopped_loop", "crashes", "Event loop stopped"],
  ["failed_gather", "fails", "ValueError: no region"],
  ["failed_task_group", "fails", "ExceptionGroup"],
  ["failed_to_thread", "fails", "ValueError: no region"],
  ["abort", "fails", "INTERNAL: no region"],
  ["caught_abort", "fails", "INTERNAL: no region"],
  ["abort_in_task", "fails", "INTERNAL: no region"],
  ["error_code", "fails", "INTERNAL: no region"],
  ["no_response", "fails", "returned NoneType"],
  ["cancelled", "hangs", "CancelledError"],
  ["deadlock", "hangs", "deadlock"],
  ["ok_code", ["main"], ["main"]],
  ["failed_task", ["main"], ["main"]],
  ["failed_callbacks", ["main"], ["main"]],
  ["failed_executor_jobs", ["main"], ["main"]],
  ["failed_finalizer", ["main"], ["main"]],
  ["late_exit", ["main"], ["main"]],
  ["unfinished_tasks", ["0"], ["0"]],
  ["coroutine_without_await", [], []],
  ["pending_callbacks", [], []],
  ["executor_job_without_await", ["job"], ["job"]],
  // Differences.
  ["failed_thread", ["main"], "can't start new thread"],
  ["abort_without_await", [], "INTERNAL: no region"],
];

export const GO_CASES: readonly BackgroundCase[] = [
  ["panic", "crashes", "panic: no region"],
  ["awaitedGoroutine", "crashes", "panic: no region"],
  ["unscheduledGoroutine", "crashes", "panic: no region"],
  ["nestedGoroutines", "crashes", "panic: no region"],
  ["afterFunc", "crashes", "panic: no region"],
  ["afterContext", "crashes", "panic: no region"],
  ["exit", "crashes", EXITED],
  ["exitInGoroutine", "crashes", EXITED],
  ["logFatal", "crashes", "no region"],
  ["errorWithResponse", "fails", "no region"],
  ["invalidResponse", "fails", "invalid UTF-8"],
  ["goexit", "hangs", "deadlock"],
  ["deadlock", "hangs", "deadlock"],
  ["nilResponse", [], []],
  ["unfinishedWork", ["main"], ["main"]],
  ["recoveredPanic", ["main"], ["main"]],
];

/** The template has no native server. Each case has a part of the module's error message. */
export const RUST_CASES = [
  ["panic", "no region"],
  ["caughtPanic", "no region"],
  ["drop", "no region"],
  ["exit", EXITED],
  ["abort", "unreachable"],
  ["thread", "failed to spawn thread"],
] as const;
