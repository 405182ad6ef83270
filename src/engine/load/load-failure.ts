import type { ModuleHandle } from "../../common/ports.js";
import type { CompileFailure } from "../compile/compiler-process.js";
import { EngineError, type EngineErrorCode } from "../error.js";
import { nativeError } from "../native.js";
import { COMPILE_FAILURE_CAUSES, type FailureCause } from "../retry.js";

/**
 * A failed load. It omits the module's name, because callers may reference one digest by different
 * names.
 */
export type LoadFailure = FetchFailure | ModuleFailure;

/** Every waiting caller's download failed. A later caller's download may succeed. */
export interface FetchFailure {
  readonly kind: "unfetched";
}

/** The module cannot be loaded. `reason` follows the module's name in the error message. */
export interface ModuleFailure {
  readonly kind: "unloadable";
  readonly code: EngineErrorCode;
  /** Identical on every call and replica. */
  readonly reason: string;
  /** Details that can differ between calls. Logged only. */
  readonly detail: string | undefined;
  readonly cause: FailureCause;
  /** See {@link CompileFailure}. */
  readonly isOnlyForTenants?: boolean | undefined;
  readonly wasKilled?: boolean | undefined;
}

export function transientFailure(
  code: EngineErrorCode,
  reason: string,
  detail?: string,
): ModuleFailure {
  return moduleFailure("transient", code, reason, detail);
}

export function moduleFailure(
  cause: FailureCause,
  code: EngineErrorCode,
  reason: string,
  detail?: string,
): ModuleFailure {
  return { kind: "unloadable", code, reason, detail, cause };
}

/**
 * Wraps an unexpected error. Node's messages contain temporary paths, so they go to the log only.
 */
export function unexpectedFailure(thrown: unknown): ModuleFailure {
  return thrown instanceof EngineError
    ? transientFailure("load-failed", thrown.message, thrown.detail)
    : transientFailure(
        "load-failed",
        "the runtime failed, see its log",
        nativeError(thrown).text,
      );
}

/** Converts a failed check to a load failure. */
export function checkError(failure: CompileFailure): ModuleFailure {
  const cause = COMPILE_FAILURE_CAUSES[failure.kind];
  switch (failure.kind) {
    case "refused":
      return moduleFailure(cause, "module-invalid", failure.text);
    case "exhausted":
      return moduleFailure(
        cause,
        "module-invalid",
        `it could not be checked: ${failure.text}`,
        failure.detail,
      );
    case "over-budget":
    case "changed":
    case "io":
    case "unwritable":
    case "unavailable":
      return compileError(failure);
  }
}

/** Converts a failed compile to a load failure. */
export function compileError(failure: CompileFailure): ModuleFailure {
  const cause = COMPILE_FAILURE_CAUSES[failure.kind];
  switch (failure.kind) {
    case "refused":
      return moduleFailure(
        cause,
        "module-invalid",
        `the compiler refused it: ${failure.text}`,
      );
    case "exhausted":
    case "over-budget":
      return {
        ...moduleFailure(
          cause,
          "compile-failed",
          `it could not be compiled: ${failure.text}`,
          failure.detail,
        ),
        isOnlyForTenants: failure.isOnlyForTenants,
      };
    case "changed":
      return moduleFailure(
        cause,
        "module-changed",
        failure.text,
        failure.detail,
      );
    case "io":
    case "unwritable":
    case "unavailable":
      return {
        ...moduleFailure(cause, "load-failed", failure.text, failure.detail),
        wasKilled: failure.wasKilled,
      };
  }
}

/** Builds the error for one caller, using that caller's name for the module. */
export function loadError(
  module: Pick<ModuleHandle, "description">,
  { code, reason, detail }: ModuleFailure,
): EngineError {
  return new EngineError(
    code,
    `${describeModule(module)} cannot be loaded: ${reason}`,
    detail === undefined ? {} : { detail },
  );
}

/** The module's name in load errors. */
export function describeModule({
  description,
}: Pick<ModuleHandle, "description">): string {
  return `module ${description}`;
}
