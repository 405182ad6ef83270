/**
 * The order of the rules by which an XR passes the gate of `--allow-changes`, fails it, or is
 * inconclusive. Most of the rules are in the files beside this one.
 *
 * - It fails if its new pipeline fails or is rejected, or if only the new side deletes a resource or
 *   leaves it behind, as a deleted file does. `failStoppedXrs` later also fails it if its XRD stops it.
 * - It is inconclusive if both sides lose a resource, or the responses do not otherwise predict what
 *   happens in the cluster. `unproven` records such a doubt. A failure or a loss that was found stands
 *   despite it, unless an edited step could not run.
 * - Otherwise it passes. `requireSafeReason` has the reasons for which an XR passes without a comparison.
 */
import type { ExitCode } from "../../../common/exit-code.js";
import {
  pathsText,
  redactedSettings,
} from "../../../files/requests/recorded-requests.js";
import type { CompareContext } from "../context.js";
import type { VerdictOptions } from "../inputs/options.js";
import { callsText } from "../run/obstacles.js";
import type { Round } from "../run/rounds.js";
import type { DeletedXr, Sample } from "../samples.js";
import { acceptLosses, isAccepted } from "./allow-delete.js";
import { checkXrEdits, withHeldProblem } from "./xr-edits.js";
import { deletionFinding } from "./deleted-xr.js";
import { checkDenials } from "./denials.js";
import { withEffects } from "./effects.js";
import type { Evaluation } from "./evaluation.js";
import {
  checkExistingResources,
  checkLeftBehind,
} from "./existing-resources.js";
import {
  type Effect,
  type Finding,
  isDestructive,
  isOnlyUnstable,
  isUnchanged,
  notCompared,
  secretsIn,
  unproven,
} from "./finding.js";
import { checkRejections } from "./rejections.js";
import { checkSkippedSteps } from "./skipped-steps.js";

/** Applies the rules to the differences that were found. */
export async function decide(
  found: Finding,
  evaluation: Evaluation,
  options: VerdictOptions,
  compareContext: CompareContext,
): Promise<Finding> {
  const { round, sample } = evaluation;
  const { allowDelete = [], allowRedacted = false } = options;
  const accepts = (name: string) => isAccepted(name, allowDelete);

  let finding = withEffects(found, evaluation);
  finding = checkRejections(finding, evaluation, compareContext.kinds);

  finding = checkSkippedSteps(finding, evaluation);
  // Against a server, both sides may lack the same access.
  finding = checkDenials(finding, round, compareContext.isLive);
  finding = checkMissingData(finding, sample, allowRedacted);
  finding = checkSharedFailure(finding, sample);
  // A resource that neither side returns is a doubt, unless a step that did not run may compose it.
  finding = await checkExistingResources(
    finding,
    evaluation,
    accepts,
    compareContext,
  );
  finding = await checkLeftBehind(finding, evaluation, accepts, compareContext);
  finding = checkXrEdits(finding, sample);

  finding = acceptLosses(finding, allowDelete);
  if (options.allowGenerated) finding = acceptGenerated(finding);
  return options.allowChanges ? requireProof(finding) : finding;
}

/** Applies the rules to an XR whose file is deleted. */
export function decideDeletion(
  deleted: DeletedXr,
  { allowChanges, allowDelete = [] }: VerdictOptions,
): Finding {
  const finding = acceptLosses(deletionFinding(deleted), allowDelete);
  return allowChanges ? requireProof(finding) : finding;
}

/**
 * Returns 1 if any XR is known to change, or with `allowsChanges`, to fail or lose a resource.
 * Otherwise returns 0 if at least one XR was compared and no result is inconclusive, and else 2.
 * @param acceptsNone whether it is also a pass if no XR was compared
 */
export function exitCodeOf(
  findings: readonly Finding[],
  allowsChanges = false,
  acceptsNone = false,
): ExitCode {
  const known = findings.filter(({ verdict }) => verdict !== "unknown");
  if (
    known.some((one) =>
      allowsChanges ? isHarmful(one) : one.verdict !== "same",
    )
  )
    return 1;
  if (findings.length === 0) return acceptsNone ? 0 : 2;
  return known.length < findings.length ? 2 : 0;
}

/** Whether the finding fails `--allow-changes`. */
export function isHarmful(finding: Finding): boolean {
  const isLoss = (one: Effect) => isDestructive(one) && !one.accepted;
  return isFailing(finding) || (finding.effects ?? []).some(isLoss);
}

/** Whether the XR fails, and did not before, or did for another reason. */
export function isFailing({ reason, verdict }: Finding): boolean {
  return verdict === "fails" || (verdict === "changed" && reason !== null);
}

/** Why a round cannot be compared at all, or null if it can. */
export function inconclusiveReason(
  { old, new: next }: Round,
  { isBaseline, isBroken, isPromoted, leftOut, outcome }: Sample,
): string | null {
  const calls = [...old.calls, ...next.calls];
  if (calls.length > 0) return callsText(calls);
  // The cluster shows that the failure is real.
  if (isBroken && old.failure !== null && old.failure === next.failure)
    return null;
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
  // A promoted XR has never run the old side. If both sides fail, `checkSharedFailure` decides.
  const isKnownToWork = isBaseline && !isPromoted && next.failure === null;
  if (outcome === "ok" || isKnownToWork)
    return `the old module ran in the cluster, and fails here: ${old.failure}${lack}`;
  return null;
}

/** The request lacks data that the modules may read. */
function checkMissingData(
  finding: Finding,
  { leftOut, missing }: Sample,
  allowRedacted: boolean,
): Finding {
  const redacted = allowRedacted ? [] : redactedSettings(leftOut);
  const reason =
    redacted.length > 0
      ? `${pathsText(redacted)} was redacted; accept that with --allow-redacted`
      : missing[0];
  return reason === undefined ? finding : unproven(finding, reason);
}

/** A new XR must work. If both sides fail for an XR that is Synced, they lack something that the cluster has. */
function checkSharedFailure(finding: Finding, sample: Sample): Finding {
  const { heldReason, isNew, isSynced } = sample;
  if (!failsWithBoth(finding)) return finding;
  if (isNew)
    return { ...finding, verdict: "fails", reason: finding.failure ?? null };
  if (!isSynced) return finding;
  if (heldReason !== undefined)
    return withHeldProblem(
      finding,
      sample,
      heldReason,
      "both versions fail for it",
    );
  return unproven(
    finding,
    `the XR is Synced in the cluster, and both versions fail here: ${finding.failure ?? ""}`,
  );
}

/**
 * An equal failure is a result only if the same step succeeds for another request.
 * @param findings one for each sample
 */
export function checkFailures(
  findings: readonly Finding[],
  samples: readonly Sample[],
): Finding[] {
  const evaluated = new Set(
    findings.flatMap((one, at) =>
      failsWithBoth(one) ? [] : [samples[at]?.stepKey],
    ),
  );
  return findings.map((finding, at) => {
    if (evaluated.has(samples[at]?.stepKey)) return finding;
    const { failure, isCreation, name, notes, step } = finding;
    const reason = `both fail for every request, so nothing was composed: ${failure ?? ""}`;
    return { ...notCompared(name, reason), isCreation, notes, step };
  });
}

function failsWithBoth(finding: Finding): boolean {
  return isUnchanged(finding) && typeof finding.failure === "string";
}

/** Applies `--allow-generated`. */
function acceptGenerated(finding: Finding): Finding {
  const { unstable = [], ...rest } = finding;
  const generated = unstable.filter(({ cause }) => cause === "generated");
  const others = unstable.filter(({ cause }) => cause !== "generated");
  if (others.length > 0) return { ...rest, generated, unstable: others };
  return isOnlyUnstable(finding)
    ? { ...rest, generated, verdict: "same", reason: finding.failure ?? null }
    : { ...rest, generated };
}

/** Applies `--allow-changes`, with which a change passes only if nothing else can have changed. */
function requireProof(finding: Finding): Finding {
  const reason = finding.doubt ?? (finding.unstable && "a field is unstable");
  if (reason === undefined || isUnchanged(finding) || isHarmful(finding))
    return finding;
  const notes = finding.notes.filter((note) => note !== reason);
  return { ...finding, verdict: "unknown", reason, notes };
}
