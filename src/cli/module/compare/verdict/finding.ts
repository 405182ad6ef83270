/** The verdict for one request. */
import { listed } from "../../../../common/errors.js";
import { LAST_APPLIED } from "../../../../function/recording/index.js";
import type { ExitCode } from "../../../common/exit-code.js";
import {
  pathsText,
  redactedSettings,
} from "../../../files/requests/recorded-requests.js";
import type { ComparedRound } from "../diff/compared-round.js";
import type { Difference, UnstableField } from "../diff/differences.js";
import { heldNote } from "../inputs/xrs/unaffected.js";
import type { Round } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";

/** The result of comparing both modules for one XR. */
export interface Finding extends Pick<Sample, "isCreation" | "name" | "step"> {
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
  /** An `unknown` verdict with unstable fields has no other cause. */
  readonly unstable?: readonly UnstableField[];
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
  readonly detail: string;
}

export function isDestructive({ action }: Effect): boolean {
  return action === "delete" || action === "leave behind";
}

/** Whether the XR fails, and did not before, or did for another reason. */
export function isFailing({ reason, verdict }: Finding): boolean {
  return verdict === "fails" || (verdict === "changed" && reason !== null);
}

/** Whether the finding fails `--allow-changes`. */
export function isHarmful(finding: Finding): boolean {
  return isFailing(finding) || (finding.effects ?? []).some(isDestructive);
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
  return {
    doubt: finding.verdict === "unknown" ? undefined : reason,
    ...finding,
  };
}

/** Applies `--allow-changes`, with which a change passes only if nothing else can have changed. */
export function requireProof(finding: Finding): Finding {
  const reason = finding.doubt ?? (finding.unstable && "a field is unstable");
  return reason === undefined || isUnchanged(finding) || isHarmful(finding)
    ? finding
    : { ...finding, verdict: "unknown", reason };
}

export function withNotes(finding: Finding, notes: readonly string[]): Finding {
  return { ...finding, notes: [...new Set([...finding.notes, ...notes])] };
}

/** Applies {@link unproven} if the request lacks data that the modules may read. */
export function unlessInconclusive(
  finding: Finding,
  { heldReason, isSynced, leftOut, missing }: Sample,
  allowRedacted: boolean,
): Finding {
  const redacted = allowRedacted ? [] : redactedSettings(leftOut);
  const reason =
    redacted.length > 0
      ? `${pathsText(redacted)} was redacted; accept that with --allow-redacted`
      : missing[0];
  if (reason !== undefined) return unproven(finding, reason);
  if (!isSynced || !isUnchanged(finding) || typeof finding.failure !== "string")
    return finding;
  if (heldReason !== undefined)
    return withNotes(finding, [
      heldNote(heldReason, "both versions fail for it"),
    ]);
  return unproven(
    finding,
    `the XR is Synced in the cluster, and both versions fail here: ${finding.failure}`,
  );
}

/** Applies `--allow-generated`. */
export function acceptGenerated(finding: Finding): Finding {
  const { unstable = [], ...rest } = finding;
  const generated = unstable.filter(({ cause }) => cause === "generated");
  const others = unstable.filter(({ cause }) => cause !== "generated");
  if (others.length > 0) return { ...rest, generated, unstable: others };
  return isOnlyUnstable(finding)
    ? { ...rest, generated, verdict: "same", reason: finding.failure ?? null }
    : { ...rest, generated };
}

/** Why the responses do not predict the behaviour in the cluster, or null if they do predict it. */
export function inconclusiveReason(
  { old, new: next }: Round,
  { leftOut, outcome }: Sample,
): string | null {
  const calls = [...old.calls, ...next.calls];
  if (calls.length > 0) return callsText(calls);
  const broken = [old, next].find(({ isToolFailure }) => isToolFailure);
  if (broken !== undefined) return broken.failure;
  if (old.failure === null) return null;
  const secrets = secretsIn(leftOut);
  const lack =
    secrets.length === 0 ? "" : ` (redacted or missing: ${pathsText(secrets)})`;
  if (!old.hasRun && !next.hasRun)
    return `neither module is run: ${old.failure}${lack}`;
  if ([old, next].every(({ code }) => code === "run-timeout"))
    return `both modules time out: ${old.failure}`;
  if (outcome === "ok")
    return `the old module ran in the cluster, and fails here: ${old.failure}${lack}`;
  return null;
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

export function callsText(hosts: readonly string[]): string {
  return `calls ${listed(hosts)}: --allow-egress sends such requests`;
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
  const lack = `requires ${listed(unmet)}, which the request does not include: pass it with --required-resources, or pass --allow-unmatched if it does not exist`;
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

/**
 * Returns 1 if any XR is known to change, or with `allowsChanges`, to fail or lose a resource.
 * Otherwise returns 0 if at least one XR was compared and no result is inconclusive, and else 2.
 */
export function exitCodeOf(
  findings: readonly Finding[],
  allowsChanges = false,
): ExitCode {
  const known = findings.filter(({ verdict }) => verdict !== "unknown");
  if (
    known.some((one) =>
      allowsChanges ? isHarmful(one) : one.verdict !== "same",
    )
  )
    return 1;
  return known.length < findings.length || findings.length === 0 ? 2 : 0;
}
