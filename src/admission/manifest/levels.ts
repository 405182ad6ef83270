import type { AdmissionError } from "../error.js";
import { invalid } from "../fields.js";

/**
 * The maximum nesting depth of a manifest. Its readers recurse once per level, and a stack overflow
 * inside a regular expression crashes the process.
 */
export const maxLevels = 64;

/** Creates the error for a manifest nested deeper than {@link maxLevels}. */
export function tooDeep(): AdmissionError {
  return invalid(`it nests deeper than ${String(maxLevels)} levels`);
}
