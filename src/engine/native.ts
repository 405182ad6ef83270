/**
 * The only source file that loads the native addon. It declares every value passed to or from the
 * addon, with fields in the order of the Rust structs in `native/wasmtime-node/src/`.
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

/** Sizes are in bytes. */
export interface EngineSettings {
  engineWorkers: number;
  stackLimitBytes: number;
  memoryLimitBytes: number;
  poolSlots: number;
  /** Whether the engine must be able to run baseline code. */
  quickCompiles: boolean;
  artifactKey: Uint8Array;
  trustCacheDir: boolean;
  maxResponseBytes: number;
}

/**
 * An artifact file and the digest of the module that it was compiled from. The file records its own
 * module kind.
 */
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

/** A failed run. All strings are printable and single-line. */
export interface RunFailure {
  kind: RunFailureKind;
  detail: string;
  /** The guest's frames, innermost first; "" when there are none. */
  backtrace: string;
}

/** One line of guest output, with control characters escaped. */
export interface GuestLine {
  source: "debug" | "info" | "warn" | "error" | "stdout" | "stderr";
  message: string;
  pairs: [string, string][];
}

/** Everything that a run produced apart from its response. */
export interface RunReport {
  failure?: RunFailure;
  lines: GuestLine[];
  droppedLines: number;
  /** The peak host memory allocated on the run's behalf, including `/tmp`. */
  peakHostBytes: number;
  memoryDenials: number;
  /** The first limit of the private `/tmp` that the run reached. */
  tmpDenial?: string;
  reportedDenials: ReportedDenial[];
  /** The comma-separated features of the guest's `wasmfn.strict` message. */
  strictFeatures: string;
  /** Distinct reasons why HTTP requests failed, earliest request first. */
  egressFailures: RequestFailure[];
  /** Whether the run attempted an HTTP request, granted or not. */
  attemptedEgress: boolean;
  /** Whether the run sent no HTTP request that may have side effects. */
  isRepeatable: boolean;
  /** Set when a Go module ran without a snapshot. */
  snapshotMiss?: SnapshotMiss;
}

/** A guest's `wasmfn.denied` message. Both fields are untrusted. */
export interface ReportedDenial {
  feature: string;
  reason: string;
}

/**
 * Called once for every run. `response` is null if the run failed. `report` is null if there is
 * nothing to report besides the response. `neededBytes` is the most that it needed of its memory grant.
 * Must not throw, because that would crash the process.
 */
export type RunDone = (
  id: number,
  response: Buffer | null,
  report: RunReport | null,
  neededBytes: number,
  peakMemoryBytes: number,
  computeMs: number,
) => void;

/** The limits and variables with which a module is initialized for its snapshot. */
export interface StartSettings {
  timeoutMs: number;
  memoryLimitBytes: number;
  stepEnv: readonly EnvVariable[];
}

/** Called when a run waits for {@link NativeEngine.grantMemory} to cover `bytes`. Must not throw. */
export type RunGrows = (id: number, bytes: number) => void;

/** A guest's HTTP request. Header values are Latin-1 strings, one character per byte. */
export interface NativeRequest {
  method: string;
  url: string;
  headers: [string, string][];
  /** Whether {@link NativeEngine.requestBody} can be called for this request. */
  hasBody: boolean;
  followRedirects: boolean;
  timeoutMs?: number;
  timeouts: PhaseTimeouts;
}

/** The response to a guest's HTTP request, or the reason why it failed. */
export interface NativeResponse {
  failure?: RequestFailure;
  status: number;
  headers: readonly (readonly [string, string])[];
  body: Uint8Array;
}

/**
 * Called when a run with an egress grant makes an HTTP request, with the run ID and a request ID.
 * Called again with the same IDs and the body's size when a requested body is complete. Must not throw.
 */
export type EgressCallback = (
  run: number,
  requestId: number,
  requestOrBodyBytes: NativeRequest | number,
) => void;

/** Describes an artifact that was copied into memory because it could not be mapped from disk. */
export interface CopiedArtifact {
  reason: string;
  sizeBytes: number;
}

/** The authenticated artifact of a loaded module. */
export interface OpenArtifact {
  /** Open until the module is disposed of. */
  fd: number;
  kind: ModuleKind;
  sizeBytes: number;
}

/** A compiled module in memory. */
export interface NativeModule {
  readonly abi: number;
  /** Whether the module's runs take their memory from the pool. */
  readonly pooled: boolean;
  /** Whether this is a core module built with Go. */
  readonly isGo: boolean;
  /** The heap memory that the load kept: wasmtime copies types, table entries and names out of the file. */
  readonly metadataBytes: number;
  /** `null` if the machine code is mapped from disk. */
  readonly copied: CopiedArtifact | null;
  /** `null` if no snapshot can be taken: the module is not Go, or this is baseline code. */
  readonly snapshotSource: OpenArtifact | null;
  /** Lets future runs start from `snapshot`. The caller may dispose of `snapshot` afterwards. */
  useSnapshot(snapshot: NativeModule): void;
  /** Frees the module once its last run has ended. Idempotent. */
  dispose(): void;
}

/** The native engine. Parse its promise rejections with {@link nativeError}. */
export interface NativeEngine {
  readonly compatibilityHash: string;
  readonly pooled: boolean;
  /**
   * Returns the free memory of the C library and of the pool to the operating system, on another
   * thread. The pool is skipped if a run is in progress.
   */
  releaseMemory(): Promise<null>;
  seal(
    writtenPath: string,
    kind: ModuleKind,
    artifact: ArtifactRef,
  ): Promise<null>;
  load(artifact: ArtifactRef): Promise<NativeModule>;
  whyNoSnapshot(
    module: NativeModule,
    start: StartSettings,
    grantedEnv: readonly EnvVariable[],
    privateTmp: boolean,
  ): Promise<string | null>;
  whyNoWarmUp(
    module: NativeModule,
    start: StartSettings,
    request?: Uint8Array,
  ): Promise<string | null>;
  lacksWarmUpRequest(
    module: NativeModule,
    start: StartSettings,
  ): Promise<boolean>;
  hashRequest(request: Uint8Array, context: string): RequestHashes | null;
  hashRequestAsync(
    request: Uint8Array,
    context: string,
  ): Promise<RequestHashes | null>;
  /**
   * Starts a run. `id` must be unique among running runs, and `deadlineInMs` and
   * `grantedBytes` may be infinite. A `family` has one CPU share, which its groups divide.
   * Throws if the module was disposed of or the engine is closed.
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
    grantedBytes: number,
    group: string,
    family: string,
    stepEnv: readonly EnvVariable[],
    stepSnapshot: NativeModule | null,
  ): void;
  /** Lets a run use this much run memory. Does nothing if the run has ended. */
  grantMemory(id: number, bytes: number): void;
  /** Delivers the response to an HTTP request. Does nothing if the request is no longer pending. */
  answer(requestId: number, response: NativeResponse): void;
  /** Lets the guest write the request's body, whose size then arrives through {@link EgressCallback}. */
  requestBody(requestId: number): void;
  /** Moves the request's body into `target`, which must have its size. False if the run has ended. */
  takeBody(requestId: number, target: Uint8Array): boolean;
  /**
   * Charges bytes to the run's memory until the request has its response, and returns the grant that
   * the run then needs. Null fails the run, unless the run has already ended.
   */
  charge(requestId: number, bytes: number): number | null;
  /** Stops a run at its next epoch tick. Does nothing if the run has ended. */
  cancel(id: number): void;
  /**
   * The run's remaining time in milliseconds: negative once overdue, infinite once it has ended.
   */
  remainingMs(id: number): number;
  close(): void;
}

export interface NativeAddon {
  NativeEngine: new (
    settings: EngineSettings,
    done: RunDone,
    onEgress: EgressCallback,
    onGrow: RunGrows,
  ) => NativeEngine;
  /** The CPU targets for precompiled code on this architecture, fastest first. */
  publishedCode(stackLimitBytes: number): CpuTarget[];
  /** The Wasmtime version, which compiled code depends on. */
  wasmtimeVersion(): string;
  /** Host memory that a run with an egress grant may use beyond its limit. */
  egressAllowanceBytes(): number;
  exitWithin(milliseconds: number, code: number): void;
  trimMemory(): void;
  tuneAllocator(trimThresholdBytes: number, mmapThresholdBytes: number): void;
  /** Starts an incremental garbage collection that also shrinks the heap. Returns false if it cannot. */
  startShrinkingHeap(): boolean;
}

/** A CPU target for precompiled code. */
export interface CpuTarget {
  /** The name accepted by `--cpu`. */
  cpu: string;
  compatibilityHash: string;
  /** Whether the host CPU can run code for this target. */
  runsHere: boolean;
}

/** A parsed addon error. */
export interface NativeError {
  code: "invalid" | "absent" | "stale" | "unmappable" | "io" | "internal";
  text: string;
}

export { compilerPath } from "../util/native-process.js";

/**
 * Loads the addon. It is loaded once per process, and must be used on the main thread only.
 * @throws EngineError engine-fault, with build instructions
 */
export function loadAddon(): NativeAddon {
  const path = fileURLToPath(new URL("wasmtime-node.node", nativeDir));
  try {
    return createRequire(import.meta.url)(path) as NativeAddon;
  } catch (thrown) {
    // Node appends the require stack to its message.
    const reason = errorText(thrown).replace(/ Require stack:.*$/, "");
    throw new EngineError(
      "engine-fault",
      `cannot load the native addon, build it with \`npm run build\`: ${reason}`,
      { cause: thrown },
    );
  }
}

/** Parses `[code] text`. Any other message has the code `internal`. */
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
