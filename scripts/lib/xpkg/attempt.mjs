import { XpkgError } from "./xpkg-error.mjs";

/**
 * Runs a file operation, and converts a system error to a message that names the file.
 *
 * @template T
 * @param {"read" | "write" | "make"} verb
 * @param {string} file
 * @param {() => T} work
 * @returns {T}
 * @throws {XpkgError} with the system's error code. Other errors are rethrown
 */
export function attempt(verb, file, work) {
  try {
    return work();
  } catch (cause) {
    if (!(cause instanceof Error) || !("code" in cause)) throw cause;
    throw new XpkgError(`cannot ${verb} ${file}: ${String(cause.code)}`, {
      cause,
    });
  }
}

/**
 * Runs `work`, and prefixes the message of its XpkgError with `subject`.
 *
 * @template T
 * @param {string} subject as in `--image base.tar`
 * @param {() => T} work
 * @returns {T}
 * @throws {XpkgError}
 */
export function about(subject, work) {
  try {
    return work();
  } catch (cause) {
    if (!(cause instanceof XpkgError)) throw cause;
    throw new XpkgError(`${subject}: ${cause.message}`, { cause });
  }
}
