import { WasmFunctionError } from "../common/errors.js";

/** Reasons why the sandbox could not load or run a module. `docs/errors.md` describes each. */
export type EngineErrorCode =
  /**
   * The file is not a supported module: wrong exports, unknown import, precompiled code or not
   * WebAssembly.
   */
  | "module-invalid"
  /** The file no longer matches its digest. */
  | "module-changed"
  /** The compiler exceeded its CPU or memory limit, or the module crashed it. */
  | "compile-failed"
  /** The caller's deadline passed while the module was still being compiled. */
  | "still-compiling"
  /** The artifact or module file could not be read or written, or the compiler could not start. */
  | "load-failed"
  /** The caller's deadline passed while waiting for a run slot or run memory; nothing ran. */
  | "slot-wait"
  /** The run exceeded `limits.timeout`. */
  | "run-timeout"
  /** The caller's deadline passed during the run. */
  | "run-deadline"
  /** The caller cancelled the request, or the runtime is shutting down. */
  | "run-cancelled"
  /** The run hit `limits.memory`. */
  | "run-memory"
  /** The guest returned a response after a denial, and its manifest declares no fallback. */
  | "run-denied"
  /** The guest trapped, or called `proc_exit`. */
  | "run-trap"
  /** The guest returned an error. */
  | "run-error"
  /** The guest's response is outside its memory, or is not a valid RunFunctionResponse. */
  | "response-invalid"
  /** The guest's response exceeds the size limit. */
  | "response-too-large"
  /** The sandbox itself failed; other runs are not affected. */
  | "engine-fault";

/** Thrown by everything in `src/engine/`. */
export class EngineError extends WasmFunctionError<EngineErrorCode> {
  override readonly name = "EngineError";
}
