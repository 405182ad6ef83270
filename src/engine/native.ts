/**
 * The one place that loads the addon. Every value that crosses it is declared here, in the order
 * of the Rust struct (`native/wasmtime-node/src/`); `null` means none.
 */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

import { errorText } from "../common/errors.js";
import { nativeDir } from "../util/native-process.js";
import type {
  Digest,
  EnvVariable,
  ModuleKind,
  Replay,
  PhaseTimeouts,
  RequestFailure,
  RequestHashes,
  SnapshotMiss,
} from "../common/ports.js";
import { EngineError } from "./error.js";

/** Settings of the engine. Sizes in bytes. */
export interface EngineSettings {
  engineWorkers: number;
  stackLimitBytes: number;
  memoryLimitBytes: number;
  poolSlots: number;
  /** Whether modules that were compiled quickly are to run. */
  quickCompiles: boolean;
  artifactKey: Uint8Array;
  trustCacheDir: boolean;
  maxResponseBytes: number;
}

/** A compiled artifact, which knows its kind, and the digest of what it was made from. */
export interface ArtifactRef {
  filePath: string;
  digest: Digest;
}

/** How a run failed; `FailureKind` in `native/engine/src/failure.rs`. */
export type RunFailureKind =
  | "timeout"
  | "deadline"
  | "cancelled"
  | "memory"
  | "trap"
  | "exit"
  | "guest"
  | "response"
  | "too-large"
  | "internal";

/** A failed run; all texts are printable and on one line. */
export interface RunFailure {
  kind: RunFailureKind;
  detail: string;
  /** The guest's frames, innermost first; "" when there are none. */
  backtrace: string;
}

/** A line the guest logged or wrote; printable. */
export interface GuestLine {
  source: "debug" | "info" | "warn" | "error" | "stdout" | "stderr";
  message: string;
  pairs: [string, string][];
}

/** What there is to say of a run besides its response. */
export interface RunReport {
  failure?: RunFailure;
  lines: GuestLine[];
  droppedLines: number;
  computeMs: number;
  peakMemoryBytes: number;
  /** The most that the host held for the run at once. */
  peakHostBytes: number;
  memoryDenials: number;
  /** Distinct reasons why HTTP requests failed, earliest request first. */
  egressFailures: RequestFailure[];
  /** Whether it started an HTTP request, granted or not. */
  attemptedEgress: boolean;
  /** Set when a Go module ran without a snapshot. */
  snapshotMiss?: SnapshotMiss;
}

/**
 * Called once for every run, with its number. `response` is null when it failed; `report` is null
 * when it only returned a response. Must not throw: that would end the process.
 */
export type RunDone = (
  id: number,
  response: Buffer | null,
  report: RunReport | null,
) => void;

/** A guest's request to a server; a header value's characters are its bytes. */
export interface NativeRequest {
  method: string;
  url: string;
  headers: [string, string][];
  /** Whether {@link NativeEngine.requestBody} can be called for it. */
  hasBody: boolean;
  followRedirects: boolean;
  timeoutMs?: number;
  timeouts: PhaseTimeouts;
}

/** A server's answer to it, or why there is none. */
export interface NativeAnswer {
  failure?: RequestFailure;
  status: number;
  headers: readonly (readonly [string, string])[];
  body: Uint8Array;
}

/**
 * Called when a run that may ask servers does: with its number, and one for the answer. Called
 * again with the same numbers for a body that was requested. Must not throw.
 */
export type RunAsk = (
  run: number,
  number: number,
  requestOrBody: NativeRequest | Buffer,
) => void;

/** An artifact that is in memory as a whole, because it cannot be mapped from the disk. */
export interface CopiedArtifact {
  reason: string;
  sizeBytes: number;
}

/** A compiled module in memory. */
export interface NativeModule {
  readonly abi: number;
  /** Whether runs take their memory from the pool. */
  readonly pooled: boolean;
  /** Whether it is a core module that was built with Go. */
  readonly isGo: boolean;
  /** `null` when its machine code is mapped from the disk. */
  readonly copied: CopiedArtifact | null;
  /** From now on runs may begin with `snapshot`, which may be disposed of. */
  useSnapshot(snapshot: NativeModule): void;
  /** Frees it once the last run has ended. Idempotent. */
  dispose(): void;
}

/** The engine. Promises reject with errors that {@link nativeError} reads. */
export interface NativeEngine {
  readonly compatibilityHash: string;
  readonly pooled: boolean;
  seal(
    writtenPath: string,
    kind: ModuleKind,
    artifact: ArtifactRef,
  ): Promise<null>;
  load(artifact: ArtifactRef): Promise<NativeModule>;
  whyNoSnapshot(
    module: NativeModule,
    timeoutMs: number,
    memoryLimitBytes: number,
    hasEnvOrTmp: boolean,
  ): Promise<string | null>;
  hashRequest(request: Uint8Array, context: string): RequestHashes | null;
  hashRequestAsync(
    request: Uint8Array,
    context: string,
  ): Promise<RequestHashes | null>;
  /**
   * Starts a run under a number that no other run under way has. `deadlineInMs` may be infinite.
   * Throws when the module was disposed of or the engine is closed.
   */
  run(
    id: number,
    module: NativeModule,
    request: Uint8Array,
    timeoutMs: number,
    deadlineInMs: number,
    memoryLimitBytes: number,
    env: readonly EnvVariable[],
    maySnapshot: boolean,
    hasEgress: boolean,
    privateTmp: boolean,
    replay: Replay | null,
  ): void;
  /** Answers what a run asked by that number; nothing happens when nobody waits for it. */
  answer(number: number, answer: NativeAnswer): void;
  /** Lets the guest write the body of that request, which arrives through {@link RunAsk}. */
  requestBody(number: number): void;
  /** Charges bytes to the run until that request is answered. False fails the run, unless it has ended. */
  charge(number: number, bytes: number): boolean;
  /** Ends a run at its next epoch; nothing happens when it has ended. */
  cancel(id: number): void;
  /** Milliseconds a run may still go on; negative once overdue, infinite once it has ended. */
  remainingMs(id: number): number;
  close(): void;
}

/** What the addon exports. */
export interface NativeAddon {
  NativeEngine: new (
    settings: EngineSettings,
    done: RunDone,
    ask: RunAsk,
  ) => NativeEngine;
  /** What code for other machines of this architecture is like, the quickest first. */
  publishedCode(stackLimitBytes: number): CpuCode[];
  /** The version that machine code depends on. */
  wasmtimeVersion(): string;
  /** Host memory that a run with an egress grant may use beyond its limit. */
  egressAllowanceBytes(): number;
  exitWithin(milliseconds: number, code: number): void;
  trimMemory(): void;
}

/** Code for every processor of a kind. */
export interface CpuCode {
  /** As `--cpu` has it. */
  cpu: string;
  compatibilityHash: string;
  /** Whether this processor is of that kind. */
  runsHere: boolean;
}

/** What a rejected promise of the addon means. */
export interface NativeError {
  code: "invalid" | "absent" | "stale" | "unmappable" | "io" | "internal";
  text: string;
}

export { compilerPath } from "../util/native-process.js";

/**
 * Loads the addon. Once per process, and on the main thread only.
 * @throws EngineError engine-fault, which says how to build it
 */
export function loadAddon(): NativeAddon {
  const path = fileURLToPath(new URL("wasmtime-node.node", nativeDir));
  try {
    return createRequire(import.meta.url)(path) as NativeAddon;
  } catch (thrown) {
    // Node's words go on with who asked for it.
    const reason = errorText(thrown).replace(/ Require stack:.*$/, "");
    throw new EngineError(
      "engine-fault",
      `cannot load the native addon, build it with \`npm run build\`: ${reason}`,
      { cause: thrown },
    );
  }
}

/** Reads `[code] text`; anything else is `internal`. */
export function nativeError(thrown: unknown): NativeError {
  const text = errorText(thrown);
  const match =
    /^\[(?<code>invalid|absent|stale|unmappable|io|internal)\] (?<text>.*)$/s.exec(
      text,
    );
  const groups = match?.groups;
  return groups === undefined
    ? { code: "internal", text }
    : {
        code: groups["code"] as NativeError["code"],
        text: groups["text"] ?? "",
      };
}
