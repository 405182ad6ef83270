import {
  appendDetail,
  errorText,
  escaped,
  WasmFunctionError,
} from "../../common/errors.js";
import type { Warning } from "../../common/ports.js";

/**
 * Appends the error's detail, such as a registry's error text, which function results hide from XR
 * authors.
 * @param message the error message, already escaped for display
 */
export function reasonText(message: string, thrown: unknown): string {
  return appendDetail(message, detailOf(thrown));
}

/**
 * Returns the error detail that function results omit. Returns undefined for a failed run, whose
 * detail is only logged because it may quote the module's output.
 */
export function detailOf(thrown: unknown): string | undefined {
  if (!(thrown instanceof WasmFunctionError)) return undefined;
  return String(thrown.code).startsWith("run-") ? undefined : thrown.detail;
}

/** Formats any thrown value as a one-line error message. */
export function failureText(thrown: unknown): string {
  const text = errorText(thrown);
  return thrown instanceof WasmFunctionError
    ? reasonText(text, thrown)
    : escaped(text, 1000);
}

/** Formats a loader warning with the detail that function results omit. */
export function warningText({ text, detail }: Warning): string {
  return appendDetail(text, detail);
}
