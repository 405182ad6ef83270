import type { ChildProcess } from "node:child_process";
import { readFileSync } from "node:fs";

import { errnoOf, errorText, escaped, printable } from "../../common/errors.js";
import type { Digest, ModuleKind } from "../../common/ports.js";
import {
  collectText,
  type ExitStatus,
  startNativeProcess,
} from "../../util/native-process.js";
import { compilerPath } from "../native.js";
import {
  causeOfSnapshotReason,
  COMPILE_FAILURE_CAUSES,
  type FailureCause,
} from "../retry.js";
import type { LargeFunctions } from "./large-functions.js";

const MEBIBYTE = 1024 * 1024;
const MAX_REASON_CHARS = 1_000;
const POLL_INTERVAL_MS = 1_000;
/** The unit of the CPU times in /proc, on every architecture that Node supports. */
const TICKS_PER_SECOND = 100;
/**
 * The number of consecutive polls without CPU use after which the compiler is considered stalled.
 * Counting polls instead of time ignores periods in which the server itself was paused.
 */
const MAX_IDLE_POLLS = 120;
/** `MAX_TIME` in `native/engine/src/snapshot/mod.rs`. */
const MAX_SNAPSHOT_PHASE_MS = 30_000;

/** `Job` in `native/wasmtime-compile/src/main.rs`. Sizes in bytes, times in seconds. */
export interface CompilerJob {
  readonly task:
    | { readonly check: { readonly memoryLimitBytes: number } }
    | { readonly compile: CompileTask }
    /** For this task, `modulePath` and `sizeBytes` describe the module's artifact. */
    | { readonly snapshot: StepSnapshotTask }
    /**
     * For this task, `digest` and `sizeBytes` describe the uncompressed code, and `modulePath` is
     * the compressed file.
     */
    | {
        readonly unpack: {
          readonly kind: ModuleKind;
          readonly artifactPath: string;
        };
      };
  readonly modulePath: string;
  readonly digest: Digest;
  readonly sizeBytes: number;
  readonly stackLimitBytes: number;
  readonly cpuLimitSeconds: number;
  readonly addressSpaceBytes: number;
  /** The limit on private writable memory. By default, only the address space is limited. */
  readonly memoryBytes?: number | undefined;
  /** An upper bound; the compiler also works with fewer threads. */
  readonly threads: number;
}

export interface CompileTask {
  readonly kind: ModuleKind;
  /** Must not exist. */
  readonly artifactPath: string;
  /** Used if `artifactPath` is not writable. Its directory must not exist. `null` = no fallback. */
  readonly sparePath: string | null;
  /** Rust's name for `isBaseline`: whether to produce code that compiles fast and runs slowly. */
  readonly quick: boolean;
  /** The CPU target for precompiled code, which is written compressed. `null` = the host CPU. */
  readonly cpu: string | null;
  /** Limits for the initialization run that the snapshot captures. `null` = no snapshot. */
  readonly snapshot: SnapshotBounds | null;
  /** If absent, every function is compiled. */
  readonly incremental?: IncrementalTask;
}

/** Takes a snapshot of a compiled module with a step's variables. */
interface StepSnapshotTask {
  readonly kind: ModuleKind;
  /** As `artifactPath` and `sparePath` of a compile. */
  readonly snapshotPath: string;
  readonly sparePath: string;
  readonly bounds: SnapshotBounds;
  readonly env: readonly (readonly [name: string, value: string])[];
}

/** `IncrementalTask` in `native/wasmtime-compile/src/incremental.rs`. */
export interface IncrementalTask {
  readonly inputs: readonly {
    readonly path: string;
    readonly indexHash: string;
  }[];
  /** Must not exist. */
  readonly outputPath: string;
  readonly maxBytes: number;
}

/** `IncrementalReport` in `native/wasmtime-compile/src/incremental.rs`. */
interface IncrementalReport {
  readonly hits: number;
  readonly misses: number;
  /** The index of the input cache file that belongs to an earlier version of the module. */
  readonly predecessor: number | null;
  /** `null` = there is no output file. */
  readonly indexHash: string | null;
}

export interface SnapshotBounds {
  readonly timeoutMs: number;
  readonly memoryLimitBytes: number;
  readonly maxResponseBytes: number;
}

/** Appended to an artifact's path to form the path of its snapshot. */
export const SNAPSHOT_SUFFIX = ".snapshot";

/** A failed compiler job. `text` appears in results, so it must be the same on every attempt. */
export type CompileFailure = CompileFailureCause & {
  /** Details that can differ between attempts. Logged only. */
  readonly detail?: string;
  /** Whether the platform would get higher limits for the same module. */
  readonly isOnlyForTenants?: boolean;
  /** Set after a SIGKILL, which the memory use of the module may have provoked. */
  readonly wasKilled?: boolean;
};

type CompileFailureCause =
  /** The compiler rejected the module as invalid. */
  | { readonly kind: "refused"; readonly text: string }
  /** The compiler exceeded its CPU or address-space limit, or the module crashed it. */
  | { readonly kind: "exhausted"; readonly text: string }
  /** The compiler needs more than its share of the memory budget. */
  | { readonly kind: "over-budget"; readonly text: string }
  /** The file no longer matches the module's digest or size. */
  | { readonly kind: "changed"; readonly text: string }
  /** The compiler could not read the module. */
  | { readonly kind: "io"; readonly text: string }
  /** Neither the artifact path nor the spare path was writable. */
  | { readonly kind: "unwritable"; readonly text: string }
  /** The compiler could not start, stalled or was killed, or the queue is full. */
  | { readonly kind: "unavailable"; readonly text: string };

/** The digest and size of precompiled code before compression. */
export interface PackedCode {
  readonly digest: Digest;
  readonly sizeBytes: number;
}

export type CompilerOutcome =
  | {
      readonly kind: "done";
      readonly moduleKind: ModuleKind;
      /** Whether the check found that the module was built with Go. */
      readonly fromGo?: boolean;
      /** The size of a Go module's code section. */
      readonly goCodeBytes?: number;
      readonly largeFunctions?: LargeFunctions;
      /** Set if the artifact was written to the spare path: the error from the primary path. */
      readonly spared?: string;
      /** Set if the job wrote precompiled code. */
      readonly code?: PackedCode;
      readonly incremental?: IncrementalReport;
    }
  | CompileFailure;

/** Whether a snapshot was written. */
export type SnapshotOutcome =
  | {
      readonly kind: "taken";
      readonly code: PackedCode | null;
      /** Why the module's own warm-up request was not used. */
      readonly warmUpSkipped?: string;
      /** Whether the pod may have prevented the warm-up. The compiler does not report its success. */
      readonly isUncertain: boolean;
    }
  | {
      readonly kind: "none" | "over-budget";
      readonly reason: string;
      readonly cause: FailureCause;
    };

/** A running compiler process. Its promises never reject. */
export interface CompilerRun {
  /** Resolves as soon as the artifact is usable. */
  readonly outcome: Promise<CompilerOutcome>;
  /** Resolves when the process exits. A snapshot, if taken, is stored next to the artifact. */
  readonly snapshot: Promise<SnapshotOutcome>;
}

interface CompilerProcess extends CompilerRun {
  /** Resolves when the process exits, to an upper estimate of its CPU time. */
  readonly cpuSeconds: Promise<number>;
}

/**
 * Runs the compiler process once; `closing` kills it. The limit is CPU time, not wall time, because
 * a valid module can take long on a busy server or in a small pod. The process inherits none of the
 * server's environment variables.
 * @param stdin a file descriptor that becomes the process's stdin
 */
export function runCompiler(
  job: CompilerJob,
  closing: AbortSignal,
  stdin: number | "ignore" = "ignore",
): CompilerProcess {
  const usage = { cpuSeconds: 0 };
  let output = "";
  const lines = () => output.split("\n");
  let onLine = (): void => undefined;
  const firstLineRead = new Promise<void>((resolve) => {
    onLine = resolve;
  });
  // The child's time limits run in real time, which an injected Clock need not follow.
  let snapshotStartSeconds = process.uptime();
  if ("compile" in job.task)
    void firstLineRead.then(() => (snapshotStartSeconds = process.uptime()));
  const exited = waitForExit(job, closing, stdin, usage, (text) => {
    output = text;
    if (text.includes("\n")) onLine();
  });
  return {
    outcome: Promise.race([firstLineRead, exited]).then(
      async () => parseOutcome(lines()[0]) ?? (await exited),
    ),
    snapshot: exited.then((exit) => {
      const reported = parseOutcome(lines()[0]) ?? exit;
      const elapsedMs = 1000 * (process.uptime() - snapshotStartSeconds);
      return parseSnapshotOutcome(
        lines()[1],
        reported.kind === "done" ? exit : reported,
        elapsedMs >= shortestSnapshotLimitMs(job),
      );
    }),
    // Every thread may have been busy since the last poll.
    cpuSeconds: exited.then(() =>
      Math.ceil(usage.cpuSeconds + (job.threads * POLL_INTERVAL_MS) / 1000),
    ),
  };
}

function shortestSnapshotLimitMs({ task }: CompilerJob): number {
  let bounds: SnapshotBounds | null = null;
  if ("compile" in task) bounds = task.compile.snapshot;
  if ("snapshot" in task) bounds = task.snapshot.bounds;
  return Math.min(bounds?.timeoutMs ?? Infinity, MAX_SNAPSHOT_PHASE_MS);
}

/**
 * Waits for the process to exit. Resolves to the failure to report if the process printed no
 * outcome.
 */
async function waitForExit(
  job: CompilerJob,
  closing: AbortSignal,
  stdin: number | "ignore",
  usage: { cpuSeconds: number },
  onOutput: (text: string) => void,
): Promise<CompileFailure> {
  let child: ChildProcess;
  let ended: Promise<ExitStatus>;
  try {
    const args = [JSON.stringify(job)];
    ({ child, ended } = startNativeProcess(compilerPath, args, stdin));
  } catch (thrown) {
    return spawnFailure(thrown);
  }
  collectText(child.stdout, onOutput);
  const stderr = collectText(child.stderr);
  const kill = () => child.kill("SIGKILL");
  const idle = new AbortController();
  const stopWatching = watchCpu(child.pid, usage, () => {
    idle.abort();
    kill();
  });
  closing.addEventListener("abort", kill, { once: true });
  if (closing.aborted) kill();
  try {
    const { signal } = await ended;
    if (closing.aborted)
      return { kind: "unavailable", text: "the runtime is shutting down" };
    if (idle.signal.aborted)
      return {
        kind: "unavailable",
        text: "the compiler made no progress for two minutes",
      };
    return classifyExit(job, signal, stderr());
  } catch (thrown) {
    return spawnFailure(thrown);
  } finally {
    stopWatching();
    closing.removeEventListener("abort", kill);
  }
}

/**
 * Keeps a process's `usage` current, and calls `onIdle` once it has used no CPU time for
 * {@link MAX_IDLE_POLLS} polls. Returns a function that stops polling.
 */
function watchCpu(
  pid: number | undefined,
  usage: { cpuSeconds: number },
  onIdle: () => void,
): () => void {
  let usedBefore = -1;
  let idlePolls = 0;
  const timer = setInterval(() => {
    const used = cpuSecondsOf(pid);
    idlePolls = used === usedBefore ? idlePolls + 1 : 0;
    usedBefore = used ?? -1;
    usage.cpuSeconds = used ?? usage.cpuSeconds;
    if (idlePolls === MAX_IDLE_POLLS) onIdle();
  }, POLL_INTERVAL_MS);
  return () => {
    clearInterval(timer);
  };
}

/**
 * The user and system CPU time of all the process's threads, or `null` if /proc is missing or
 * unreadable.
 */
function cpuSecondsOf(pid: number | undefined): number | null {
  try {
    const stat = readFileSync(`/proc/${String(pid)}/stat`, "utf8");
    // The command name may contain spaces, so count from its end: the state is field 0, and utime
    // and stime are fields 11 and 12.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  } catch {
    return null;
  }
}

function spawnFailure(thrown: unknown): CompileFailure {
  return {
    kind: "unavailable",
    text: `cannot start the compiler (${errnoOf(thrown)})`,
    detail: errorText(thrown),
  };
}

function fieldsOf(line: string | undefined): Record<string, unknown> {
  try {
    return (JSON.parse(line ?? "") ?? {}) as Record<string, unknown>;
  } catch {
    return {};
  }
}

/** Parses the compiler's first output line, which may quote names from the module. */
function parseOutcome(line: string | undefined): CompilerOutcome | null {
  const fields = fieldsOf(line);
  const { kind, fromGo, codeBytes, spared, code, message } = fields;
  if (kind === "core" || kind === "component" || kind === "inner") {
    const largeFunctions = fields["largeFunctions"] as
      LargeFunctions | undefined;
    const packed = parsePackedCode(fields);
    const incremental = parseIncrementalReport(fields);
    return {
      kind: "done",
      moduleKind: kind,
      ...(fromGo === true && { fromGo, goCodeBytes: Number(codeBytes) }),
      ...(largeFunctions && { largeFunctions }),
      ...(typeof spared === "string" && {
        spared: printable(spared, MAX_REASON_CHARS),
      }),
      ...(packed !== null && { code: packed }),
      ...(incremental !== null && { incremental }),
    };
  }
  if (typeof message !== "string") return null;
  // The compiler escapes its own error messages, but not messages from libraries.
  const text = printable(message, MAX_REASON_CHARS);
  switch (code) {
    case "invalid":
      return { kind: "refused", text };
    case "changed":
      return {
        kind: "changed",
        text: "the file changed while it was loaded",
        detail: text,
      };
    case "write":
      return { kind: "unwritable", text };
    default:
      return { kind: "io", text };
  }
}

function parseSnapshotOutcome(
  line: string | undefined,
  exit: CompileFailure,
  mayHaveTimedOut: boolean,
): SnapshotOutcome {
  const fields = fieldsOf(line);
  const { snapshot, reason, warmUpSkipped } = fields;
  const warmUpReason = typeof warmUpSkipped === "string" ? warmUpSkipped : "";
  if (snapshot === true)
    return {
      kind: "taken",
      code: parsePackedCode(fields),
      isUncertain:
        causeOfSnapshotReason(warmUpReason, mayHaveTimedOut) !== "module",
      ...(typeof warmUpSkipped === "string" && {
        warmUpSkipped: printable(warmUpSkipped, MAX_REASON_CHARS),
      }),
    };
  if (typeof reason === "string")
    return {
      kind: "none",
      reason: printable(reason, MAX_REASON_CHARS),
      cause: causeOfSnapshotReason(reason, mayHaveTimedOut),
    };
  const cause = exit.wasKilled
    ? "uncertain"
    : COMPILE_FAILURE_CAUSES[exit.kind];
  return exit.kind === "over-budget"
    ? { kind: exit.kind, reason: exit.text, cause }
    : { kind: "none", reason: `the compiler exited: ${exit.text}`, cause };
}

function parsePackedCode({ code }: Record<string, unknown>): PackedCode | null {
  return typeof code === "object" ? (code as PackedCode | null) : null;
}

function parseIncrementalReport({
  incremental,
}: Record<string, unknown>): IncrementalReport | null {
  const fields = (incremental ?? {}) as Record<string, unknown>;
  const { hits, misses, predecessor, indexHash } = fields;
  if (typeof hits !== "number" || typeof misses !== "number") return null;
  const isHash =
    typeof indexHash === "string" && /^[0-9a-f]{64}$/u.test(indexHash);
  return {
    hits,
    misses,
    predecessor: typeof predecessor === "number" ? predecessor : null,
    indexHash: isHash ? indexHash : null,
  };
}

/** The messages of Rust's allocator and of wasmtime. Neither is defined in native/. */
const OUT_OF_MEMORY = /memory allocation of|out.of.memory/iu;

/** The signals that the compiler's own crash or CPU limit can raise. */
const OWN_SIGNALS: ReadonlySet<string> = new Set([
  "SIGABRT",
  "SIGBUS",
  "SIGFPE",
  "SIGILL",
  "SIGSEGV",
  "SIGTRAP",
  "SIGXCPU",
]);

/** Whether a compile ran out of memory or crashed, which is how a lack of memory can also end. */
export function mayDependOnThreads(outcome: CompilerOutcome): boolean {
  if (outcome.kind === "refused") return OUT_OF_MEMORY.test(outcome.text);
  if (outcome.kind === "exhausted")
    return outcome.detail?.startsWith("SIGXCPU") !== true;
  return outcome.kind === "over-budget";
}

/**
 * Classifies an exit without output: a resource limit, a crash caused by the module, or an external
 * kill.
 */
function classifyExit(
  job: CompilerJob,
  signal: ExitStatus["signal"],
  stderr: string,
): CompileFailure {
  if (signal === "SIGKILL") {
    return {
      kind: "unavailable",
      text: "the system killed the compiler, which happens when the pod or its node has no memory left",
      wasKilled: true,
    };
  }
  if (signal !== null && !OWN_SIGNALS.has(signal))
    return {
      kind: "unavailable",
      text: "a signal stopped the compiler",
      detail: signal,
    };
  const stderrLine = escaped(firstLine(stderr), 200);
  const detail = [signal, stderrLine].filter(Boolean).join(": ");
  if (signal === "SIGXCPU") {
    const text = `it reached the CPU time limit of ${job.cpuLimitSeconds} s for a module of its size`;
    return { kind: "exhausted", text, detail };
  }
  if (!OUT_OF_MEMORY.test(stderr))
    return { kind: "exhausted", text: "it crashed the compiler", detail };
  const { addressSpaceBytes, memoryBytes = Infinity } = job;
  if (memoryBytes < addressSpaceBytes) {
    const text = `it needs more than ${Math.ceil(memoryBytes / MEBIBYTE)} MiB`;
    return { kind: "over-budget", text, detail };
  }
  const text = `it reached the memory limit of ${Math.round(addressSpaceBytes / MEBIBYTE)} MiB for a module of its size`;
  return { kind: "exhausted", text, detail };
}

/** The first line of stderr, without the thread ID and the build machine's source directory. */
function firstLine(stderr: string): string {
  const [line = ""] = stderr.trim().split("\n");
  return line.replace(/ \(\d+\)/, "").replace(/ \/\S*\//, " ");
}
