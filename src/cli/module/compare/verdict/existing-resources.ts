/** The existing resources that both sides would lose, so that no difference shows it. */
import { create } from "@bufbuild/protobuf";

import { listed, quoted } from "../../../../common/errors.js";
import { type State, StateSchema } from "../../../../gen/run_function_pb.js";
import { sentResources } from "../../../crossplane/composed-resource.js";
import { NAME_FIELDS } from "../../../crossplane/consequences.js";
import { observedResources, planOf } from "../../../crossplane/plan.js";
import type { Reconcile } from "../../../crossplane/reconcile.js";
import { rejectionsOf } from "../../../crossplane/rejections.js";
import { isDeleting } from "../../../crossplane/xr/deletion.js";
import type { CompareContext } from "../context.js";
import { isUnpredictable, mayCompose } from "../known-functions.js";
import { setsField } from "../patch-and-transform.js";
import { hasRoute, type Pipelines } from "../pipelines.js";
import { type PipelineEnd, runLaterSteps } from "../run/pipeline-rounds.js";
import type { Round, SkippedStep } from "../run/rounds.js";
import { SIDES } from "../sides.js";
import { serverOf } from "../versions.js";
import { withHeldProblem } from "./xr-edits.js";
import { effectOf } from "./effects.js";
import { desiredStates, type Evaluation } from "./evaluation.js";
import {
  asContradiction,
  type Effect,
  type Finding,
  hasFailure,
  isDestructive,
  withDoubt,
  withNotes,
} from "./finding.js";

const SERVER_REMEDY =
  "Give both versions the pod's variables (--env), arguments and files, or accept an intended loss with --allow-changes --allow-delete";

/**
 * Checks the resources that neither side returns. In the cluster, some step must compose them.
 * @param isAccepted whether `--allow-delete` matches a resource's name
 */
export async function checkExistingResources(
  finding: Finding,
  evaluation: Evaluation,
  isAccepted: (name: string) => boolean,
  compareContext: CompareContext,
): Promise<Finding> {
  const { reconcile, round, sample } = evaluation;
  const { pipelines } = sample;
  const omitted = omittedResources(round);
  if (omitted.length === 0) return finding;
  // The export of a moved XR does not show that a step of these pipelines composes them.
  const isMoved = pipelines?.isMoved === true || sample.isPromoted === true;
  if (isMoved && (finding.verdict === "unknown" || finding.doubt))
    return finding;
  if (pipelines === undefined || pipelines.lacksInput)
    return noteOtherStep(finding, omitted);

  const end = await pipelineEnd(evaluation, pipelines, compareContext);
  const notRun = [
    ...pipelines.earlier.filter((one) => !hasRoute(one)),
    ...end.skipped.map(({ step }) => step),
  ];
  const absent = omitted.filter(
    (name) => !Object.hasOwn(end.desired?.resources ?? {}, name),
  );
  const assumed = absent.filter((name) =>
    notRun.some((step) => mayCompose(step, name, reconcile)),
  );
  const lost = absent.filter((name) => !assumed.includes(name));
  const accepted = end.failure === null ? lost.filter(isAccepted) : [];
  const unexplained = lost.filter((name) => !accepted.includes(name));
  const checked = checkUnexplained(
    finding,
    unexplained,
    end,
    evaluation,
    compareContext,
  );
  return noteOtherStep(withDeletions(checked, accepted, reconcile), assumed);
}

/**
 * Checks the exported resources that both sides leave behind. That includes a comparison with a
 * server, because both of its sides may lack one of the pod's variables.
 */
export async function checkLeftBehind(
  finding: Finding,
  evaluation: Evaluation,
  isAccepted: (name: string) => boolean,
  compareContext: CompareContext,
): Promise<Finding> {
  const { reconcile, sample } = evaluation;
  const { heldReason, isCreation, isPromoted, isSynced, pipelines } = sample;
  if (pipelines === undefined || isCreation) return finding;
  if (!isSynced && !isPromoted && !pipelines.isMoved) return finding;
  const { effects = [] } = finding;
  const planned = new Set(
    effects.filter(isDestructive).map(({ name }) => name),
  );
  const candidates = planFor(desiredStates(evaluation).new, reconcile).filter(
    ({ action, name }) => action === "leave behind" && !planned.has(name),
  );
  if (candidates.length === 0) return finding;

  const end = pipelines.lacksInput
    ? { desired: undefined, failure: null, skipped: [] }
    : await pipelineEnd(evaluation, pipelines, compareContext);
  const restored = new Set(
    planFor(end.failure === null ? end.desired : undefined, reconcile)
      .filter(({ action }) => action === "update")
      .map(({ name }) => name),
  );
  const abandoned = candidates.filter(({ name }) => !restored.has(name));
  // A promoted XR has never run these steps, so its export shows nothing about them.
  const notRun = isPromoted ? [] : end.skipped;
  const assumed = abandoned.filter((one) => isRenamedLater(one, notRun));
  const lost = abandoned.filter((one) => !assumed.includes(one));
  const noted = withNotes(
    finding,
    assumed.map(
      (one) => `unless a later step sets its name, ${leftBehindText(one)}`,
    ),
  );
  if (heldReason !== undefined)
    return lost.reduce(
      (checked, one) =>
        withHeldProblem(checked, sample, heldReason, leftBehindText(one)),
      noted,
    );
  const unaccepted = lost.find(({ name }) => !isAccepted(name));
  if (unaccepted === undefined)
    return { ...noted, effects: [...effects, ...lost] };
  const problem = [
    leftBehindText(unaccepted),
    ...(serverOf(compareContext.versions) ? [SERVER_REMEDY] : []),
    ...laterStepRemedy(unaccepted, end.failure, notRun),
  ].join(". ");
  return asContradiction(withDoubt(noted, problem));
}

function planFor(desired: State | undefined, reconcile: Reconcile): Effect[] {
  const observed = observedResources(reconcile);
  const state = create(StateSchema, desired);
  const sent = sentResources(reconcile, state, () => undefined);
  return planOf(observed, sent).map((entry) => effectOf(entry, observed));
}

function leftBehindText({ detail, name }: Effect): string {
  return `both versions leave the existing resource ${quoted(name)} behind: ${detail}`;
}

/** Whether a step that did not run patches the name, or the user accepts that it may, by skipping it. */
function isRenamedLater(
  { consequence, name }: Effect,
  notRun: readonly SkippedStep[],
): boolean {
  const field = consequence && NAME_FIELDS.get(consequence);
  if (field === undefined) return false;
  return notRun.some(
    ({ step }) =>
      setsField(step, name, field) || (step.isSkipped && isUnpredictable(step)),
  );
}

/** Explains how to find out whether a later step restores the name, if one may. */
function laterStepRemedy(
  { consequence }: Effect,
  failure: string | null,
  notRun: readonly SkippedStep[],
): string[] {
  if (failure !== null) return [`The later steps fail here: ${failure}`];
  const unknown = notRun.find(({ step }) => isUnpredictable(step));
  if (!unknown || !consequence || !NAME_FIELDS.has(consequence)) return [];
  const { reason, step } = unknown;
  const text = `The later step ${quoted(step.name)} may restore the name, and was not run, because ${reason}`;
  return hasRoute(step)
    ? [text]
    : [text, "If you know that it sets the name, pass --skip-function"];
}

function omittedResources(round: Round): string[] {
  const isWaiting = SIDES.some((side) => round[side].unmet.length > 0);
  if (isWaiting || hasFailure(round)) return [];
  // The pipeline of a deleted XR is meant to omit its resources.
  if (isDeleting(round.observed?.composite?.resource ?? {})) return [];
  const isReturned = (name: string) =>
    SIDES.some((side) =>
      Object.hasOwn(round[side].response.desired?.resources ?? {}, name),
    );
  return Object.entries(round.observed?.resources ?? {})
    .filter(
      ([, { resource }]) => resource !== undefined && !isDeleting(resource),
    )
    .map(([name]) => name)
    .filter((name) => !isReturned(name))
    .sort();
}

async function pipelineEnd(
  { round, sample, scope }: Evaluation,
  pipelines: Pipelines,
  compareContext: CompareContext,
): Promise<Omit<PipelineEnd, "isLocalFailure">> {
  // Two modules get here only with equal responses, or without later steps.
  const side = serverOf(compareContext.versions) === undefined ? "new" : "old";
  if (scope === "step")
    return await runLaterSteps(
      round[side].response,
      sample,
      pipelines,
      compareContext,
    );
  const skipped = SIDES.flatMap((side) => round[side].skipped ?? []);
  return { desired: round.new.response.desired, failure: null, skipped };
}

/** Either Crossplane is about to delete such a resource, or the steps lack an input here. */
function checkUnexplained(
  finding: Finding,
  names: readonly string[],
  { desired, failure }: Pick<PipelineEnd, "desired" | "failure">,
  { reconcile, sample }: Evaluation,
  { kinds }: CompareContext,
): Finding {
  if (names.length === 0) return finding;
  const { heldReason, isBroken } = sample;
  const cause =
    failure === null
      ? "no later step does, so Crossplane would delete it: check that both versions get the pod's input, variables and files"
      : `the later steps fail here: ${failure}`;
  const problem = `${describe(names)}, and ${cause}`;
  if (heldReason !== undefined)
    return withHeldProblem(finding, sample, heldReason, problem);
  const stopsBeforeDeletion = () =>
    failure !== null ||
    rejectionsOf(reconcile, create(StateSchema, desired), kinds).some(
      (one) => one.isBeforeApply,
    );
  if (isBroken && stopsBeforeDeletion())
    return withNotes(finding, [
      `${describe(names)}, which stays while the XR is not Synced`,
    ]);
  return asContradiction(withDoubt(finding, problem));
}

function withDeletions(
  finding: Finding,
  names: readonly string[],
  reconcile: Reconcile,
): Finding {
  const observed = observedResources(reconcile);
  const deletions = planOf(observed, new Map())
    .filter(({ name }) => names.includes(name))
    .map((entry) => effectOf(entry, observed));
  return { ...finding, effects: [...(finding.effects ?? []), ...deletions] };
}

function noteOtherStep(finding: Finding, names: readonly string[]): Finding {
  return names.length === 0
    ? finding
    : withNotes(finding, [
        `${describe(names)}, which another step must compose`,
      ]);
}

function describe(names: readonly string[]): string {
  const noun = names.length === 1 ? "resource" : "resources";
  return `neither version returns the existing ${noun} ${listed(names.map((name) => quoted(name)))}`;
}
