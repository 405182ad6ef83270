/** Implements the `signal` option of timers and events. */
import { invalidType, validateType } from "./errors.js";

class AbortError extends Error {
  code = "ABORT_ERR";
  name = "AbortError";
}

/**
 * @param {{ signal?: AbortSignal }} options
 * @param {(error: Error) => void} listener
 * @returns {() => void} removes the listener
 * @throws {Error} if the signal is already aborted
 */
export function onAbort(options, listener) {
  validateType(options, "options", "object");
  const { signal } = options;
  if (signal === undefined) return () => {};
  if (!("aborted" in Object(signal)))
    throw invalidType("options.signal", "an AbortSignal");
  const createError = () =>
    new AbortError("The operation was aborted", { cause: signal.reason });
  if (signal.aborted) throw createError();
  const notify = () => listener(createError());
  signal.addEventListener("abort", notify);
  return () => signal.removeEventListener("abort", notify);
}
