/** An XR of an unchanged Composition is reported only if the edit of another file may harm it. */
import type { CompareContext } from "../context.js";
import type { Round } from "../run/rounds.js";
import { type Sample, type Unaffected, untouchedReason } from "../samples.js";
import { type Finding, notCompared } from "./finding.js";

/**
 * Both sides are equal, so any other verdict than `same` means that the pipeline cannot run here. But
 * the pull request may have removed a resource from `--required-resources`.
 */
export function canCheck(
  { verdict }: Finding,
  rounds: readonly Round[],
  { pool }: CompareContext,
): boolean {
  const isUnmatched = rounds.some((one) => one.new.unmatched.length > 0);
  return verdict === "same" || (pool !== null && isUnmatched);
}

/** A schema can cause only a rejection. A loss or a fatal result needs the context or a required resource. */
export function mayBeDueToEdit(
  { verdict }: Finding,
  { pipelines }: Sample,
  { pool }: CompareContext,
): boolean {
  const context = pipelines?.inputs.new.context ?? {};
  return (
    verdict !== "unknown" || pool !== null || Object.keys(context).length > 0
  );
}

/** The finding that {@link splitUntouched} lists as not checked. */
export function unchecked({ name, reason }: Finding): Finding {
  return {
    ...notCompared(name, reason ?? "its responses vary"),
    verdict: "same",
  };
}

/** @param findings one for each sample */
export function splitUntouched(
  findings: readonly Finding[],
  samples: readonly Sample[],
): { reported: Finding[]; untouched: Unaffected[] } {
  const isUntouched = ({ effects = [], verdict }: Finding, at: number) =>
    samples[at]?.isUntouched && verdict === "same" && effects.length === 0;
  return {
    reported: findings.filter((one, at) => !isUntouched(one, at)),
    untouched: findings
      .filter(isUntouched)
      .map(({ name, reason }) => ({ name, reason: untouchedReason(reason) })),
  };
}
