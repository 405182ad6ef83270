import { AdmissionError } from "../../admission/index.js";
import { fatalFrom } from "../../function/index.js";
import { detailOf } from "../common/error-text.js";
import type { ValidationError } from "./finding.js";

/**
 * Runs `work` and returns its error as a list of zero or one items, so that the caller can
 * continue.
 */
export function thrownBy(work: () => unknown): unknown[] {
  try {
    work();
    return [];
  } catch (thrown) {
    return [thrown];
  }
}

/**
 * Converts a thrown error, or each error in an AggregateError, to validation errors.
 * @throws the first error, if it is a tool failure rather than a problem with the step
 */
export function validationErrorsFrom(thrown: unknown): ValidationError[] {
  const all: unknown[] =
    thrown instanceof AggregateError ? thrown.errors : [thrown];
  return all.flatMap((each, i): ValidationError[] => {
    const { code, message } = fatalFrom(each);
    const field = each instanceof AdmissionError ? each.field : null;
    const detail = detailOf(each);
    if (!TOOL_FAILURES.has(code))
      return [
        { code, message, field, ...(detail !== undefined && { detail }) },
      ];
    if (i === 0) throw each;
    return [];
  });
}

/** Error codes that describe the environment or this tool, not the Input. */
export const TOOL_FAILURES: ReadonlySet<string> = new Set([
  "internal",
  "engine-fault",
  "load-failed",
  "operator-policy-invalid",
  "policy-unavailable",
  "cache-unwritable",
  "registry-unreachable",
  "tls-failed",
  "registry-auth-failed",
  "token-realm-refused",
  "access-unproven",
  "signature-unchecked",
  "still-resolving",
  "pull-credential-invalid",
]);
