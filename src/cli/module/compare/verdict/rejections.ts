/** The parts of the new side's desired state that Crossplane or the API server rejects. */
import type { JsonObject } from "@bufbuild/protobuf";

import type { State } from "../../../../gen/run_function_pb.js";
import { isAboutMissingField } from "../../../crossplane/api-server/field-error.js";
import { isBuiltInGroup, type Kinds } from "../../../crossplane/kinds.js";
import { unmetPaths } from "../../../crossplane/overrides.js";
import type { Reconcile } from "../../../crossplane/reconcile.js";
import {
  newRejections,
  type Rejection,
  rejectionsOf,
} from "../../../crossplane/rejections.js";
import { textOrEmpty } from "../../../files/objects/fields.js";
import { isUnpredictable } from "../known-functions.js";
import { patchesStatus, setsField } from "../patch-and-transform.js";
import {
  desiredStates,
  type Evaluation,
  isFinal,
  stepsNotRun,
} from "./evaluation.js";
import {
  appliedDifferences,
  asContradiction,
  type Finding,
  unproven,
  withNotes,
} from "./finding.js";

const BOTH_SIDES =
  "the old side is rejected too, so check that --crds, --xrd and the other inputs are up to date";

interface Rejections {
  /** The new side's rejections that the cluster does not have today. */
  readonly added: readonly Rejection[];
  /** Those of `added` that the old side has too. */
  readonly shared: readonly Rejection[];
}

const NONE: Rejections = { added: [], shared: [] };

/** A field that is not rejected today fails the XR, unless a step that did not run may repair it. */
export function checkRejections(
  finding: Finding,
  evaluation: Evaluation,
  kinds: Kinds,
): Finding {
  const rejections = findRejections(finding, evaluation, kinds);
  const decided = decideRejections(finding, rejections, evaluation);
  return rejections.shared.length > 0 ? asContradiction(decided) : decided;
}

function findRejections(
  finding: Finding,
  evaluation: Evaluation,
  kinds: Kinds,
): Rejections {
  const { reconcile, round, sample } = evaluation;
  if (round.new.failure !== null || finding.verdict === "unknown") return NONE;
  const worksToday = sample.isBaseline === true && !sample.isBroken;
  const mustWork = worksToday || sample.isNew === true;
  const hasNewState =
    finding.verdict === "recovers" || appliedDifferences(finding).length > 0;
  if (!hasNewState && !mustWork) return NONE;

  const desired = desiredStates(evaluation);
  const current = rejectionsOf(
    reconcile,
    hasNewState ? desired.new : withoutAccepted(desired.new, reconcile, kinds),
    kinds,
  );
  if (current.length === 0) return NONE;
  const previous = rejectionsOf(reconcile, desired.old, kinds);
  const tolerated = mustWork
    ? previous.filter((one) => isRepaired(one, evaluation))
    : previous;
  const added = newRejections(current, tolerated);
  // A new XR has no export that an equal rejection would contradict.
  if (sample.isNew) return { added, shared: [] };
  return { added, shared: added.filter((one) => isAmong(one, previous)) };
}

function decideRejections(
  finding: Finding,
  { added, shared }: Rejections,
  evaluation: Evaluation,
): Finding {
  const { sample } = evaluation;
  const [first] = added;
  if (first === undefined) return finding;

  const note = `unless a later step completes the response, it fails: ${first.message}`;
  if (stepsNotRun(evaluation) === null || sample.missing.length > 0)
    return withNotes(unproven(finding, sample.missing[0] ?? note), [note]);
  const certain = added.filter(({ resources }) =>
    resources.every((name) => isFinal(name, evaluation)),
  );
  const [cause] = certain;
  // A later step may well add a missing field, but rarely corrects a value.
  if (cause === undefined)
    return withNotes(first.isBeforeApply ? finding : unproven(finding, note), [
      note,
    ]);
  const effects = certain.some(({ isBeforeApply }) => isBeforeApply)
    ? []
    : (finding.effects ?? []);
  const isShared = !sample.isPromoted && shared.includes(cause);
  return withNotes(
    { ...finding, effects, verdict: "fails", reason: cause.message },
    isShared ? [BOTH_SIDES] : [],
  );
}

function isAmong(rejection: Rejection, others: readonly Rejection[]): boolean {
  return newRejections([rejection], others).length === 0;
}

/**
 * Omits the resources that the API server has accepted as they are, and for which no given CRD can say
 * otherwise. Checking those would take a quarter of the time for an unchanged fleet.
 */
function withoutAccepted(
  desired: State,
  { observed }: Reconcile,
  kinds: Kinds,
): State {
  const all = Object.entries(desired.resources);
  // A new resource may get the name of an existing one.
  if (!all.every(([name]) => observed.has(name))) return desired;
  const hasGivenSchema = (resource: JsonObject) =>
    kinds.find(resource) !== null &&
    !isBuiltInGroup(textOrEmpty(resource["apiVersion"]));
  const toCheck = all.filter(
    ([name, { resource = {} }]) =>
      hasGivenSchema(resource) ||
      unmetPaths(resource, observed.get(name)?.object, "").length > 0,
  );
  return { ...desired, resources: Object.fromEntries(toCheck) };
}

/** Whether a step that did not run can explain why the XR works despite a rejection of the old side. */
function isRepaired(rejection: Rejection, evaluation: Evaluation): boolean {
  const { fields, isBeforeApply, resources } = rejection;
  const later = stepsNotRun(evaluation) ?? [];
  const [name] = resources;
  if (!isBeforeApply && !isAboutMissingField(rejection))
    return (
      name !== undefined &&
      fields.every((field) => later.some((one) => setsField(one, name, field)))
    );
  const { earlier = [] } = evaluation.sample.pipelines ?? {};
  if (earlier.some(({ isSkipped }) => isSkipped)) return true;
  return name === undefined
    ? later.some((one) => isUnpredictable(one) || patchesStatus(one))
    : !isFinal(name, evaluation);
}
