import { WasmFunctionError } from "../common/errors.js";

/** Why a request or its response failed. `docs/errors.md` lists the fix for each code. */
export type FunctionErrorCode =
  /** The bytes are not a valid protobuf message. */
  | "wire-malformed"
  /** The request has no Input. */
  | "input-missing"
  /**
   * The Input, its config or an XR field is too deeply nested or too large to read, or contains
   * NaN.
   */
  | "input-unreadable"
  /** The response of a module or of a skipped step is larger than Crossplane can receive. */
  | "response-too-large"
  /** The module's response is not a valid protobuf message. */
  | "response-malformed"
  /** The call was refused so that its tenant does not delay others. */
  | "tenant-throttled"
  /**
   * The server cannot start, for example because its listen address or certificates are unusable.
   */
  | "start-refused";

/** Thrown by everything in `src/function/`. */
export class FunctionError extends WasmFunctionError<FunctionErrorCode> {
  override readonly name = "FunctionError";
}
