import {
  appendDetail,
  errorText,
  escaped,
  WasmFunctionError,
} from "../../common/errors.js";
import type { Warning } from "../../common/ports.js";

/**
 * What a command says of an error: with what is not for the author of a composite resource, where a
 * registry or server is at fault.
 * @param message the error's, as it is to be shown
 */
export function reasonText(message: string, thrown: unknown): string {
  return appendDetail(message, detailOf(thrown));
}

/** The detail that results omit. A failed run's is for the log: it may quote the module's output. */
export function detailOf(thrown: unknown): string | undefined {
  if (!(thrown instanceof WasmFunctionError)) return undefined;
  return String(thrown.code).startsWith("run-") ? undefined : thrown.detail;
}

/** What a command says of anything that was thrown, on one line. */
export function failureText(thrown: unknown): string {
  const text = errorText(thrown);
  return thrown instanceof WasmFunctionError
    ? reasonText(text, thrown)
    : escaped(text, 1000);
}

/** A loader's warning with the detail that results omit. */
export function warningText({ text, detail }: Warning): string {
  return appendDetail(text, detail);
}
