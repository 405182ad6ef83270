/** The result of comparing one request. `verdict.ts` has the rules that decide it. */
import { listed } from "../../../../common/errors.js";
import { LAST_APPLIED } from "../../../../function/recording/index.js";
import type { Consequence } from "../../../crossplane/consequences.js";
import {
  pathsText,
  redactedSettings,
} from "../../../files/requests/recorded-requests.js";
import type { ComparedRound } from "../diff/compared-round.js";
import type { Difference, UnstableField } from "../diff/differences.js";
import type { Round } from "../run/rounds.js";
import { unmetText } from "../run/unmet.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";

/** The result of comparing both modules for one XR. */
export interface Finding extends Pick<
  Sample,
  "isCreation" | "isNew" | "name" | "step"
> {
  /**
   * `fails`: only the new module returns a fatal result, or a response that Crossplane rejects.
   * `recovers`: only the old module returns a fatal result.
   */
  readonly verdict: "same" | "changed" | "fails" | "recovers" | "unknown";
  /** The failing module's fatal message, or why the comparison was inconclusive. */
  readonly reason: string | null;
  /** The number of distinct resources that the two modules compose. */
  readonly resources: number;
  /** For an `unknown` verdict, only the differences that occurred in every round. */
  readonly differences: readonly Difference[];
  /** What Crossplane would do to the resources because of the differences. */
  readonly effects?: readonly Effect[];
  /** Why the cluster may have more differences than were found. */
  readonly doubt?: string | undefined;
  /** Whether it is due to a difference from the export, which an input of both sides may cause. */
  readonly contradictsExport?: boolean | undefined;
  /** An `unknown` verdict with unstable fields has no other cause. */
  readonly unstable?: readonly UnstableField[] | undefined;
  /** The fields that `--allow-generated` accepted. */
  readonly generated?: readonly UnstableField[];
  /** The fatal message, if a version failed. */
  readonly failure?: string | null;
  readonly notes: readonly string[];
}

/** The effect of the new version on one composed resource. */
export interface Effect {
  readonly action: "create" | "update" | "leave behind" | "delete";
  /** The resource's name in the pipeline. */
  readonly name: string;
  readonly kind: string;
  /** The object's `namespace/name` or name; empty if it is unknown. */
  readonly object: string;
  readonly consequence: Consequence["kind"] | undefined;
  /** Describes the consequence. */
  readonly detail: string;
  /** Set for a loss that `--allow-delete` accepts. */
  readonly accepted?: true;
}

export function isDestructive({ action }: Effect): boolean {
  return action === "delete" || action === "leave behind";
}

/** The differences that reach the cluster. */
export function appliedDifferences({ differences }: Finding): Difference[] {
  return differences.filter(({ step }) => step === undefined);
}

/** The finding for a request that could not be compared. */
export function notCompared(name: string, reason: string): Finding {
  return {
    name,
    verdict: "unknown",
    reason,
    resources: 0,
    differences: [],
    notes: [],
  };
}

/** Whether both versions agree in all fields except those that vary between calls. */
export function isOnlyUnstable({ unstable, verdict }: Finding): boolean {
  return verdict === "unknown" && unstable !== undefined;
}

export function isUnchanged(finding: Finding): boolean {
  return finding.verdict === "same" || isOnlyUnstable(finding);
}

/** The finding for responses that do not predict the behaviour in the cluster. */
export function unproven(finding: Finding, reason: string): Finding {
  if (isUnchanged(finding))
    return notCompared(finding.name, `no change was found, but ${reason}`);
  if (finding.verdict === "unknown") return finding;
  return { ...finding, doubt: finding.doubt ?? reason };
}

/** Like {@link unproven}, and also reports the reason if the finding keeps its verdict. */
export function withDoubt(finding: Finding, reason: string): Finding {
  return unproven(withNotes(finding, [reason]), reason);
}

export function asContradiction(finding: Finding): Finding {
  return { ...finding, contradictsExport: true };
}

export function withNotes(finding: Finding, notes: readonly string[]): Finding {
  return { ...finding, notes: [...new Set([...finding.notes, ...notes])] };
}

/**
 * The redacted paths except the last-applied annotation, which nearly every request has and few
 * modules read.
 */
export function secretsIn(leftOut: readonly string[]): string[] {
  return leftOut.filter((path) => !path.includes(LAST_APPLIED));
}

/** Whether a side timed out, as it would in every further round. */
export function hasTimeout(round: Round): boolean {
  return SIDES.some((side) => round[side].code === "run-timeout");
}

export const COMPARE_EXPORTS =
  "compare exports instead, with --xrs and --observed-resources";

export function needsText(paths: readonly string[]): string {
  const isCredential = (path: string) => /^credentials\b/u.test(path);
  const advice = paths.every(isCredential) ? "" : `: ${COMPARE_EXPORTS}`;
  return `needs ${pathsText(paths)}, which is redacted or missing${advice}`;
}

export function hasFailure(round: Round): boolean {
  return SIDES.some((side) => round[side].failure !== null);
}

/** The finding for a round whose differences are known to be real. */
export function findingOf(
  round: ComparedRound,
  { isSingleCall, leftOut, name }: Sample,
): Finding {
  const { old, new: next } = round;
  const redactedPaths = hasFailure(round)
    ? secretsIn(leftOut)
    : redactedSettings(leftOut);
  const notes = [...round.notes];
  if (redactedPaths.length > 0)
    notes.push(
      `compared without ${pathsText(redactedPaths)}, which is redacted or missing`,
    );
  const absent = SIDES.flatMap((side) => round[side].assumedAbsent ?? []);
  if (absent.length > 0)
    notes.push(`assumed that the cluster has no match for ${listed(absent)}`);
  const resources = Object.keys({
    ...old.response.desired?.resources,
    ...next.response.desired?.resources,
  }).length;
  const finding = {
    name,
    resources,
    notes,
    reason: next.failure ?? old.failure,
    failure: next.failure ?? old.failure,
  };
  if ((old.failure === null) !== (next.failure === null))
    return {
      ...finding,
      verdict: old.failure === null ? "fails" : "recovers",
      differences: [],
    };

  let { differences } = round;
  const required = differences.filter(({ part }) => part === "requirements");
  const unmet = [...old.unmet, ...next.unmet];
  const lack = unmetText(unmet);
  if (unmet.length > 0) {
    if (differences.length === 0 && !isSingleCall)
      return notCompared(name, lack);
    notes.push(lack);
    // A module that is waiting for required resources composes nothing yet, and Crossplane deletes
    // nothing until the requirements are met.
    const certain = differences.filter(
      ({ change, part }) => change !== "removed" || part === "requirements",
    );
    if (required.length > 0) differences = certain;
  } else if (required.some(({ change }) => change === "changed")) {
    notes.push(
      "where --required-resources has no match, the new module received the resources that the old one required",
    );
  }
  return {
    ...finding,
    verdict: differences.length === 0 ? "same" : "changed",
    differences,
    ...(unmet.length > 0 && !isSingleCall && { doubt: lack }),
  };
}
