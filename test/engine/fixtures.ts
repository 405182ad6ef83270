import { setImmediate } from "node:timers/promises";

import { vi, type Mock } from "vitest";

import type {
  NativeEngine,
  NativeModule,
  RunFailure,
  RunReport,
} from "../../src/engine/native.js";
import type { Digest, ModuleFile } from "../../src/common/ports.js";
import { localModule, type LocalModule } from "../support/engine.js";

/**
 * Timers and both clocks are faked, so that `clock` in test/support returns the fake time.
 * `setImmediate` stays real.
 */
const FAKED = [
  "setTimeout",
  "clearTimeout",
  "setInterval",
  "clearInterval",
  "Date",
  "performance",
] as const;

/** Installs fake timers. Undo with `vi.useRealTimers()`. */
export function useFakeTime(): void {
  vi.useFakeTimers({ toFake: [...FAKED] });
}

/** Waits one event loop turn, so that pending promises settle. */
export async function settle(): Promise<void> {
  await setImmediate();
}

/** A digest whose hex value is `n`. */
export function digestOf(n: number): Digest {
  return `sha256:${n.toString(16).padStart(64, "0")}`;
}

/** A dummy module named `Path m<n>.wasm`. The file does not exist. */
export function moduleFile(
  n: number,
  overrides: Partial<ModuleFile> = {},
): LocalModule {
  return localModule({
    digest: digestOf(n),
    filePath: `/modules/m${n}.wasm`,
    sizeBytes: 1000,
    description: `Path m${n}.wasm`,
    ...overrides,
  });
}

/** A compiled module with a mock `dispose`. */
export interface FakeModule extends NativeModule {
  readonly dispose: Mock<() => void>;
}

export function fakeModule(abi = 1): FakeModule {
  return {
    abi,
    pooled: true,
    metadataBytes: 0,
    copied: null,
    snapshotSource: null,
    dispose: vi.fn<() => void>(),
  };
}

/** A fake addon that records calls. The test ends runs itself. */
export interface FakeNative extends NativeEngine {
  readonly run: Mock<NativeEngine["run"]>;
  readonly cancel: Mock<NativeEngine["cancel"]>;
}

export function fakeNative(overrides: Partial<FakeNative> = {}): FakeNative {
  const notImplemented = () => Promise.reject(new Error("not here"));
  return {
    compatibilityHash: "hash",
    pooled: true,
    seal: notImplemented,
    load: notImplemented,
    run: vi.fn<NativeEngine["run"]>(),
    cancel: vi.fn<NativeEngine["cancel"]>(),
    remainingMs: () => Infinity,
    close: () => undefined,
    ...overrides,
  };
}

export function fakeMemoryRelease() {
  return { buffersFreed: vi.fn(), runEnded: vi.fn(), close: vi.fn() };
}

/** The report of a run without output. */
export function reportOf(part: Partial<RunReport> = {}): RunReport {
  return {
    lines: [],
    droppedLines: 0,
    peakHostBytes: 0,
    memoryDenials: 0,
    reportedDenials: [],
    strictFeatures: "",
    egressFailures: [],
    ...part,
  };
}

/** The report of a failed run. */
export function failed(
  kind: RunFailure["kind"],
  detail = "what happened",
  backtrace = "",
): RunReport {
  return reportOf({ failure: { kind, detail, backtrace } });
}

/** A promise with its `resolve` and `reject` functions. */
export interface Deferred<T> {
  readonly promise: Promise<T>;
  resolve(value: T): void;
  reject(error: Error): void;
}

export function deferred<T>(): Deferred<T> {
  let resolve!: (value: T) => void;
  let reject!: (error: Error) => void;
  const promise = new Promise<T>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  return { promise, resolve, reject };
}
