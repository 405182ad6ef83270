/** What Crossplane would do to an XR's resources because of the differences between two sides. */
import type { JsonObject } from "@bufbuild/protobuf";

import { sentResources } from "../../../crossplane/composed-resource.js";
import { consequenceText } from "../../../crossplane/consequences.js";
import { objectName } from "../../../crossplane/kinds.js";
import {
  observedResources,
  type PlanEntry,
  planOf,
} from "../../../crossplane/plan.js";
import type { ResourcesByName } from "../../../crossplane/reconcile.js";
import { textOrEmpty } from "../../../files/objects/fields.js";
import { type Difference, READY } from "../diff/differences.js";
import { differencesOf } from "../diff/responses.js";
import { mapSides } from "../sides.js";
import { desiredStates, type Evaluation, isFinal } from "./evaluation.js";
import {
  appliedDifferences,
  asContradiction,
  type Effect,
  type Finding,
  isDestructive,
  withDoubt,
} from "./finding.js";

/** Adds the plan for the new side. */
export function withEffects(finding: Finding, evaluation: Evaluation): Finding {
  const { reconcile, round, sample } = evaluation;
  // An Operation deletes nothing, and a new XR has nothing to lose.
  if (round.new.failure !== null || reconcile.isOperation || sample.isCreation)
    return finding;
  if (finding.verdict === "recovers")
    return markLosses(withRecoveryEffects(finding, evaluation));
  const planned = (one: Finding): Finding => ({
    ...one,
    effects: effectsOf(appliedDifferences(one), evaluation),
  });
  return startsFromExport(evaluation)
    ? markLosses(planned(withoutCanaryState(finding, evaluation)))
    : planned(finding);
}

/** In a plan that starts from the export, a loss need not be due to the release. */
function markLosses(finding: Finding): Finding {
  return finding.effects?.some(isDestructive)
    ? asContradiction(finding)
    : finding;
}

/** A promoted XR has never run the old side, so only its export shows what it has. */
function startsFromExport({ reconcile, sample }: Evaluation): boolean {
  return sample.isPromoted === true && reconcile.observed.size > 0;
}

/** Removes the differences in which the new side agrees with the export, as in a canary's revert. */
function withoutCanaryState(finding: Finding, { round }: Evaluation): Finding {
  const pending = differencesOf(
    { desired: round.observed },
    round.new.response,
  );
  const isPending = ({ name, path }: Difference) =>
    pending.some(
      (one) =>
        one.name === name &&
        one.path.slice(0, path.length).every((key, at) => key === path[at]),
    );
  const differences = finding.differences.filter(
    (one) => one.part !== "resource" || isPending(one),
  );
  const isSame = finding.verdict === "changed" && differences.length === 0;
  return { ...finding, differences, ...(isSame && { verdict: "same" }) };
}

/** A failing XR has kept its resources, so a version that recovers is compared with those. */
function withRecoveryEffects(
  finding: Finding,
  evaluation: Evaluation,
): Finding {
  const { new: next, observed } = evaluation.round;
  const differences = differencesOf({ desired: observed }, next.response);
  const certain = differences.filter(
    (one) =>
      !isOmission(one) ||
      (next.unmet.length === 0 && isFinal(one.name ?? "", evaluation)),
  );
  const planned = { ...finding, effects: effectsOf(certain, evaluation) };
  if (certain.length === differences.length) return planned;
  const doubt =
    "it omits existing resources, which Crossplane deletes unless a later step composes them";
  return withDoubt(planned, doubt);
}

/** A resource whose name or presence varies is deleted too. */
function isOmission({ change, field, part }: Difference): boolean {
  return part === "resource" && field === "" && change !== "added";
}

/** Plans the resources that have a difference, other than in their readiness. */
function effectsOf(
  differences: readonly Difference[],
  evaluation: Evaluation,
): Effect[] {
  if (differences.length === 0) return [];
  const { reconcile } = evaluation;
  const sent = mapSides(desiredStates(evaluation), (state) =>
    sentResources(reconcile, state, () => undefined),
  );
  const observed = observedResources(reconcile);
  const previous = startsFromExport(evaluation) ? undefined : sent.old;
  const before = stateBeforeRelease(observed, previous ?? observed);
  const after = new Map(sent.new);
  for (const { kind, name } of differences.filter(isOmission)) {
    after.delete(name ?? "");
    // A difference has only a label for a name that varies.
    before.set(name ?? "", before.get(name ?? "") ?? { kind });
  }
  const changed = new Set(
    differences.filter(({ field }) => field !== READY).map(({ name }) => name),
  );
  return planOf(before, after, previous)
    .filter(({ name }) => changed.has(name))
    .map((entry) => effectOf(entry, observed));
}

/** The resources that the old version leads to. An export may be absent, or lack the newest ones. */
function stateBeforeRelease(
  observed: ResourcesByName,
  sent: ResourcesByName,
): Map<string, JsonObject> {
  const state = new Map([...observed, ...sent]);
  for (const { action, name, resource } of planOf(observed, sent))
    if (action === "keep") state.set(name, { ...sent.get(name), ...resource });
  return state;
}

export function effectOf(
  { action, consequence, name, resource }: PlanEntry,
  observed: ResourcesByName,
): Effect {
  return {
    action: action === "keep" ? "update" : action,
    name,
    kind: textOrEmpty(resource["kind"]),
    object:
      action === "create" || observed.has(name) ? objectName(resource) : "",
    consequence: consequence?.kind,
    detail: consequenceText(consequence),
  };
}
