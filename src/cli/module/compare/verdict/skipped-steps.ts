/** The rules for the steps of a pipeline that cannot run here. */
import { quoted } from "../../../../common/errors.js";
import { fieldList } from "../../../files/objects/fields.js";
import { differencesOf } from "../diff/responses.js";
import { xrEditText } from "../inputs/xrs/field-edits.js";
import {
  isUnpredictable,
  mayUseXrField,
  onlySetsContext,
} from "../known-functions.js";
import {
  isPatchAndTransform,
  readsEnvironment,
  requiredNames,
} from "../patch-and-transform.js";
import { hasRoute, MOVE_TEXT } from "../pipelines.js";
import type { SkippedStep } from "../run/rounds.js";
import type { Evaluation } from "./evaluation.js";
import {
  type Finding,
  hasFailure,
  isUnchanged,
  unproven,
  withDoubt,
  withNotes,
} from "./finding.js";

export function checkSkippedSteps(
  finding: Finding,
  { round, sample: { isCreation, isPromoted, pipelines } }: Evaluation,
): Finding {
  const {
    old: { skipped: before = [] },
    new: { skipped: after = [] },
  } = round;
  // Nothing shows what the edit does, and the other differences may be due to its absence.
  const changed = [...after, ...before].find(
    ({ step }) => step.change !== null,
  );
  if (changed !== undefined) {
    const { reason, step } = changed;
    return {
      ...finding,
      verdict: "unknown",
      reason: `the step ${quoted(step.name)} is ${step.change ?? ""}, and was not run, because ${reason}`,
      unstable: undefined,
    };
  }
  let checked = finding;
  for (const skipped of after) {
    const { reason, step } = skipped;
    const steps = pipelines?.steps.new ?? [];
    const at = steps.findIndex(({ name }) => name === step.name);
    const following = steps.slice(at + 1);
    const feedsChangedStep = following.some(({ change }) => change !== null);
    const mayReact =
      isUnpredictable(step) ||
      (onlySetsContext(step) && following.some(hasRoute));
    const edits =
      pipelines?.xrEdits.filter((one) => mayUseXrField(step, one)) ?? [];
    if (feedsChangedStep && !step.isSkipped)
      checked = unproven(
        checked,
        `the earlier step ${quoted(step.name)} was not run, because ${reason}`,
      );
    else if (
      pipelines?.isMoved &&
      !step.isSkipped &&
      (mayReact || isPatchAndTransform(step))
    )
      checked = withDoubt(
        checked,
        `${MOVE_TEXT} a pipeline whose step ${quoted(step.name)} was not run, because ${reason}. If it keeps the XR's resources, pass --skip-function`,
      );
    else if (
      isPromoted &&
      !isCreation &&
      !step.isSkipped &&
      isUnpredictable(step)
    )
      checked = withDoubt(
        checked,
        `the new labels move it to a pipeline whose step ${quoted(step.name)} was not run, because ${reason}. If it keeps the XR's resources, pass --skip-function`,
      );
    else if (edits.length > 0 && !step.isSkipped)
      checked = withDoubt(
        checked,
        `${xrEditText(edits)}, which the step ${quoted(step.name)} may use, and it was not run, because ${reason}. If it does not, pass --skip-function`,
      );
    else if (!hasFailure(round))
      checked = checkLaterStep(
        checked,
        skipped,
        before.find((one) => one.step.name === step.name),
        mayReact,
      );
  }
  return checked;
}

/** @param mayReact whether nothing is known about what the step reads */
function checkLaterStep(
  finding: Finding,
  skipped: SkippedStep,
  before: SkippedStep | undefined,
  mayReact: boolean,
): Finding {
  const { reason, step } = skipped;
  const notRun = `was not run, because ${reason}`;
  const lost = lostInputs(skipped, before, mayReact);
  if (lost !== null)
    return withDoubt(
      finding,
      `the step ${quoted(step.name)} ${lost}, and ${notRun}`,
    );
  if (!mayReact || isUnchanged(finding)) return finding;
  return withNotes(finding, [
    `the later step ${quoted(step.name)} may react to the change, and ${notRun}`,
  ]);
}

/** Describes what a step gets only on the old side, and may depend on. Returns null if nothing. */
function lostInputs(
  { given, step }: SkippedStep,
  before: SkippedStep | undefined,
  mayReact: boolean,
): string | null {
  const absent = requiredNames(step).find(
    (name) =>
      before?.given.desired?.resources[name] && !given.desired?.resources[name],
  );
  if (absent !== undefined)
    return `patches the resource ${quoted(absent)}, which the new version omits`;
  // An unknown step most likely depends on the context keys that it gets today.
  const keys = differencesOf(
    { context: before?.given.context },
    { context: given.context },
  ).filter((one) =>
    mayReact ? one.change !== "added" : readsEnvironment(step, one),
  );
  if (keys.length === 0) return null;
  return `may depend on ${fieldList(
    keys.map(({ field }) => field),
    3,
  )} of the context`;
}
