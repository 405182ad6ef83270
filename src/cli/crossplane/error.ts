import { quoted, WasmFunctionError } from "../../common/errors.js";

/** Why rendering failed. */
export type RenderErrorCode =
  /** A function is unreachable, timed out or returned a gRPC error. */
  | "function-failed"
  /**
   * A function returned an invalid RunFunctionResponse, or a requirement that render does not
   * support.
   */
  | "answer-invalid"
  /** A function's requirements keep changing. */
  | "pipeline-unstable"
  /** A function returned a fatal result. */
  | "pipeline-fatal"
  /** Crossplane could not apply the desired state. */
  | "desired-invalid"
  /** Crossplane would delete a resource, and `--fail-on-delete` is set. */
  | "resource-deleted"
  /** There is a warning, and `--fail-on-warning` is set. */
  | "warning-found";

/** Thrown when a pipeline fails or its output cannot be applied. */
export class RenderError extends WasmFunctionError<RenderErrorCode> {
  override readonly name = "RenderError";
}

/** The failure of one pipeline step. */
export class StepError extends RenderError {
  /** The function's fatal message, or why its call failed. */
  readonly reason: string;

  constructor(
    code: RenderErrorCode,
    step: string,
    reason: string,
    options?: { cause: unknown },
  ) {
    const summary =
      code === "pipeline-fatal"
        ? `pipeline step ${quoted(step)} returned a fatal result`
        : `cannot run pipeline step ${quoted(step)}`;
    super(code, `${summary}: ${reason}`, options);
    this.reason = reason;
  }
}
