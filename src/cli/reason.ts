import { AdmissionError } from "../admission/index.js";
import { errorText, escaped, WasmFunctionError } from "../errors.js";
import { LoaderError } from "../loader/index.js";
import type { Warning } from "../ports.js";

/**
 * What a command says of an error: with what is not for the author of a composite resource, where a
 * registry or server is at fault.
 * @param message the error's, as it is to be shown
 */
export function reasonText(message: string, thrown: unknown): string {
  const detail = detailOf(thrown);
  return detail === undefined ? message : `${message} (${detail})`;
}

/** The detail of a download failure or a refusal, which results omit. An engine's is for the log. */
export function detailOf(thrown: unknown): string | undefined {
  return thrown instanceof LoaderError || thrown instanceof AdmissionError
    ? thrown.detail
    : undefined;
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
  return detail === undefined ? text : `${text} (${detail})`;
}
