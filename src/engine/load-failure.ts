import type { FoundModule } from "../common/ports.js";
import type { CompileFailure } from "./compiler-process.js";
import { EngineError, type EngineErrorCode } from "./error.js";
import { nativeError } from "./native.js";

/** Why a load failed, without the module's name: the next caller may know it by another one. */
export type LoadFailure = Unfetched | Unloadable;

/** Nobody who waited for it could have its bytes; the next caller may have better luck. */
export interface Unfetched {
  readonly kind: "unfetched";
}

/** The module cannot be loaded, for a `reason` that stands after its name. */
export interface Unloadable {
  readonly kind: "unloadable";
  readonly code: EngineErrorCode;
  /** The same on every call and replica. */
  readonly reason: string;
  /** What can differ, for the log. */
  readonly detail: string | undefined;
  readonly permanent: boolean;
}

/** A failure that may be gone the next time. */
export function failed(
  code: EngineErrorCode,
  reason: string,
  detail?: string,
): Unloadable {
  return { kind: "unloadable", code, reason, detail, permanent: false };
}

/** A failure that will not go away by itself. */
export function permanently(
  code: EngineErrorCode,
  reason: string,
  detail?: string,
): Unloadable {
  return { kind: "unloadable", code, reason, detail, permanent: true };
}

/** An error that no step of a load expects. Those of Node quote temporary paths. */
export function unexpected(thrown: unknown): Unloadable {
  return thrown instanceof EngineError
    ? failed("load-failed", thrown.message, thrown.detail)
    : failed(
        "load-failed",
        "the runtime failed, see its log",
        nativeError(thrown).text,
      );
}

/** What the failure of a module's check means for its load. */
export function checkError(failure: CompileFailure): Unloadable {
  switch (failure.kind) {
    case "refused":
      return permanently("module-invalid", failure.text);
    case "exhausted":
      return permanently(
        "module-invalid",
        `it could not be checked: ${failure.text}`,
        failure.detail,
      );
    case "changed":
    case "io":
    case "unwritable":
    case "unavailable":
      return compileError(failure);
  }
}

/** What the failure of a module's compile means for its load. */
export function compileError(failure: CompileFailure): Unloadable {
  switch (failure.kind) {
    case "refused":
      return permanently(
        "module-invalid",
        `the compiler refused it: ${failure.text}`,
      );
    case "exhausted":
      return permanently(
        "compile-failed",
        `it could not be compiled: ${failure.text}`,
        failure.detail,
      );
    case "changed":
      return failed("module-changed", failure.text, failure.detail);
    case "io":
    case "unwritable":
    case "unavailable":
      return failed("load-failed", failure.text, failure.detail);
  }
}

/** The error for somebody who knows the module by his own name. */
export function loadError(
  module: Pick<FoundModule, "description">,
  { code, reason, detail }: Unloadable,
): EngineError {
  return new EngineError(
    code,
    `${describe(module)} cannot be loaded: ${reason}`,
    detail === undefined ? {} : { detail },
  );
}

/** How messages about a load name the module. */
export function describe({
  description,
}: Pick<FoundModule, "description">): string {
  return `module ${description}`;
}
