import type { ChildProcess } from "node:child_process";
import { readFileSync } from "node:fs";

import { errnoOf, errorText, escaped, printable } from "../common/errors.js";
import type { Digest, ModuleKind } from "../common/ports.js";
import {
  collectText,
  type Ending,
  startNativeProcess,
} from "../util/native-process.js";
import { compilerPath } from "./native.js";

const MEBIBYTE = 1024 * 1024;
const MAX_REASON_CHARS = 1_000;
const LOOK_EVERY_MS = 10_000;
/** In a row. Counted, since a server that stood still itself has not looked. */
const MAX_IDLE_LOOKS = 12;

/** `Job` in `native/wasmtime-compile/src/main.rs`. Sizes in bytes, times in seconds. */
export interface CompilerJob {
  readonly task:
    | { readonly check: { readonly memoryLimitBytes: number } }
    | { readonly compile: CompileTask }
    /** Digest and size are then those of the code, and the path that of the packed file. */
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
  /** At most; the compiler makes do with fewer. */
  readonly threads: number;
}

/** What to compile a module to. */
export interface CompileTask {
  readonly kind: ModuleKind;
  /** Must not exist. */
  readonly artifactPath: string;
  /** For when that cannot be written, in a directory that must not exist; `null` = none. */
  readonly sparePath: string | null;
  /** Whether the code is to be made quickly, and not to be quick. */
  readonly quick: boolean;
  /** The kind of processors that it is for, which packs it; `null` = this one. */
  readonly cpu: string | null;
  /** The bounds of the run that a snapshot is taken of; `null` = none is wanted. */
  readonly snapshot: SnapshotBounds | null;
  /** Missing = compile everything. */
  readonly incremental?: IncrementalTask;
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

/** `IncrementalReport` in the same file. */
interface IncrementalReport {
  readonly hits: number;
  readonly misses: number;
  /** The input that belongs to an earlier version of the module. */
  readonly predecessor: number | null;
  /** `null` = there is no output file. */
  readonly indexHash: string | null;
}

/** What a run may use at most. */
export interface SnapshotBounds {
  readonly timeoutMs: number;
  readonly memoryLimitBytes: number;
  readonly maxResponseBytes: number;
}

/** What follows an artifact's path where its snapshot is written. */
export const SNAPSHOT_SUFFIX = ".snapshot";

/** Why the compiler did not do its job. `text` reaches results, so it is the same on every attempt. */
export type CompileFailure = CompileFailureCause & {
  /** What can differ between attempts, for the log. */
  readonly detail?: string;
};

type CompileFailureCause =
  /** The compiler looked at the module and refused it. */
  | { readonly kind: "refused"; readonly text: string }
  /** It ran into its CPU or address-space limit, or died of the module. */
  | { readonly kind: "exhausted"; readonly text: string }
  /** The file no longer holds the module. */
  | { readonly kind: "changed"; readonly text: string }
  /** It could not read the module. */
  | { readonly kind: "io"; readonly text: string }
  /** The artifact could not be written, to neither path. */
  | { readonly kind: "unwritable"; readonly text: string }
  /** It could not be started or go on, was ended by the runtime, or too many wait. */
  | { readonly kind: "unavailable"; readonly text: string };

/** Machine code before it was packed. */
export interface PackedCode {
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** What came of a job. */
export type CompilerOutcome =
  | {
      readonly kind: "done";
      readonly moduleKind: ModuleKind;
      /** Whether a check found that Go made the module. */
      readonly fromGo?: boolean;
      /** Why the artifact is at the spare path, if it is. */
      readonly spared?: string;
      /** What was packed. */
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
    }
  | { readonly kind: "none"; readonly reason: string };

/** A compiler at work. Its promises never reject. */
export interface CompilerRun {
  /** Comes as soon as the artifact can be used. */
  readonly outcome: Promise<CompilerOutcome>;
  /** Comes when it has ended: why there is no snapshot; else it is beside the artifact. */
  readonly snapshot: Promise<SnapshotOutcome>;
}

/**
 * Runs the compiler program once; `closing` kills it. What bounds it is CPU time: beside a busy server
 * or in a small pod it may take long, and nobody is to blame. Its environment holds nothing of the
 * server's.
 */
export function runCompiler(
  job: CompilerJob,
  closing: AbortSignal,
): CompilerRun {
  let output = "";
  const lines = () => output.split("\n");
  let onLine = (): void => undefined;
  const hasSpoken = new Promise<void>((resolve) => {
    onLine = resolve;
  });
  const silence = untilEnded(job, closing, (text) => {
    output = text;
    if (text.includes("\n")) onLine();
  });
  return {
    outcome: Promise.race([hasSpoken, silence]).then(
      async () => said(lines()[0]) ?? (await silence),
    ),
    snapshot: silence.then(({ text }) =>
      saidOfSnapshot(lines()[1], `the compiler has ended: ${text}`),
    ),
  };
}

/** Why the compiler ended, for when it has not said so itself. */
async function untilEnded(
  job: CompilerJob,
  closing: AbortSignal,
  onOutput: (text: string) => void,
): Promise<CompileFailure> {
  let child: ChildProcess;
  let ended: Promise<Ending>;
  try {
    const args = [JSON.stringify(job)];
    ({ child, ended } = startNativeProcess(compilerPath, args, "ignore"));
  } catch (thrown) {
    return notStarted(thrown);
  }
  collectText(child.stdout, onOutput);
  const stderr = collectText(child.stderr);
  const kill = () => child.kill("SIGKILL");
  const idle = new AbortController();
  const stopWatching = whenIdle(child.pid, () => {
    idle.abort();
    kill();
  });
  closing.addEventListener("abort", kill, { once: true });
  if (closing.aborted) kill();
  try {
    const { code, signal } = await ended;
    if (closing.aborted)
      return { kind: "unavailable", text: "the runtime is shutting down" };
    if (idle.signal.aborted)
      return {
        kind: "unavailable",
        text: "the compiler made no progress for two minutes",
      };
    return died(job, { code, signal }, stderr());
  } catch (thrown) {
    return notStarted(thrown);
  } finally {
    stopWatching();
    closing.removeEventListener("abort", kill);
  }
}

/** Calls back once a process has used no CPU time for {@link MAX_IDLE_LOOKS}. Returns what ends that. */
function whenIdle(pid: number | undefined, onIdle: () => void): () => void {
  let usedBefore = "";
  let idleLooks = 0;
  const timer = setInterval(() => {
    const used = cpuTimeOf(pid);
    idleLooks = used === usedBefore ? idleLooks + 1 : 0;
    usedBefore = used ?? "";
    if (idleLooks === MAX_IDLE_LOOKS) onIdle();
  }, LOOK_EVERY_MS);
  return () => {
    clearInterval(timer);
  };
}

/** In user and system mode, of all its threads; `null` where there is no /proc, or it cannot be read. */
function cpuTimeOf(pid: number | undefined): string | null {
  try {
    const stat = readFileSync(`/proc/${String(pid)}/stat`, "utf8");
    // Behind the name, which may hold spaces, its state comes first and the times eleven later.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields.slice(11, 13).join();
  } catch {
    return null;
  }
}

function notStarted(thrown: unknown): CompileFailure {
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

/** What a line of the compiler's says; it may quote the module's names. */
function said(line: string | undefined): CompilerOutcome | null {
  const fields = fieldsOf(line);
  const { kind, fromGo, spared, code, message } = fields;
  if (kind === "core" || kind === "component" || kind === "inner") {
    const packed = packedIn(fields);
    const incremental = incrementalIn(fields);
    return {
      kind: "done",
      moduleKind: kind,
      ...(fromGo === true && { fromGo }),
      ...(typeof spared === "string" && {
        spared: printable(spared, MAX_REASON_CHARS),
      }),
      ...(packed !== null && { code: packed }),
      ...(incremental !== null && { incremental }),
    };
  }
  if (typeof message !== "string") return null;
  // The compiler escapes, and forgets it where it quotes a library.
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

function saidOfSnapshot(
  line: string | undefined,
  why: string,
): SnapshotOutcome {
  const fields = fieldsOf(line);
  const { snapshot, reason, warmUpSkipped } = fields;
  if (snapshot === true)
    return {
      kind: "taken",
      code: packedIn(fields),
      ...(typeof warmUpSkipped === "string" && {
        warmUpSkipped: printable(warmUpSkipped, MAX_REASON_CHARS),
      }),
    };
  return {
    kind: "none",
    reason:
      typeof reason === "string" ? printable(reason, MAX_REASON_CHARS) : why,
  };
}

function packedIn({ code }: Record<string, unknown>): PackedCode | null {
  return typeof code === "object" ? (code as PackedCode | null) : null;
}

function incrementalIn({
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

/** Exit code of a Rust program that panicked. */
const PANICKED = 101;
const CRASHES: readonly (string | null)[] = ["SIGSEGV", "SIGBUS", "SIGILL"];

/** It ended without a word: a limit, a crash that the module caused, or somebody killed it. */
function died(
  job: CompilerJob,
  { code, signal }: Ending,
  stderr: string,
): CompileFailure {
  if (signal === "SIGKILL") {
    return {
      kind: "unavailable",
      text: "the system killed the compiler, which happens when the pod or its node has no memory left",
    };
  }
  const lastWords = escaped(firstLine(stderr), 200);
  const detail = [signal, lastWords].filter(Boolean).join(": ");
  if (
    code === PANICKED ||
    CRASHES.includes(signal) ||
    stderr.includes("overflowed its stack")
  ) {
    return { kind: "exhausted", text: "it crashed the compiler", detail };
  }
  const mebibytes = Math.round(job.addressSpaceBytes / MEBIBYTE);
  return {
    kind: "exhausted",
    text: `it needs more than ${String(job.cpuLimitSeconds)} CPU seconds or ${String(mebibytes)} MiB`,
    detail,
  };
}

/** Without the thread's number and where the build machine keeps its sources. */
function firstLine(stderr: string): string {
  const [line = ""] = stderr.trim().split("\n");
  return line.replace(/ \(\d+\)/, "").replace(/ \/\S*\//, " ");
}
