import { AdmissionError } from "../../admission/index.js";
import { fatalFrom } from "../../function/index.js";
import { detailOf } from "../common/error-text.js";
import type { Mistake } from "./finding.js";

/** What a piece of work throws, for whoever goes on all the same: one thing or nothing. */
export function thrownBy(work: () => unknown): unknown[] {
  try {
    work();
    return [];
  } catch (thrown) {
    return [thrown];
  }
}

/**
 * What is wrong with a step for which this was thrown, an AggregateError for all that it holds.
 * @throws what came first, if it is not about the step
 */
export function mistakesFrom(thrown: unknown): Mistake[] {
  const all: unknown[] =
    thrown instanceof AggregateError ? thrown.errors : [thrown];
  return all.flatMap((each, i): Mistake[] => {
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

/** Nothing that these say is about the Input. */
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
