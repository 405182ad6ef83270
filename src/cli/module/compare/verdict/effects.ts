/** Applies Crossplane's rules to the differences between two responses. */
import { create } from "@bufbuild/protobuf";

import { type State, StateSchema } from "../../../../gen/run_function_pb.js";
import { sentResources } from "../../../crossplane/composed-resource.js";
import { consequenceText } from "../../../crossplane/consequences.js";
import { type Kinds, objectName } from "../../../crossplane/kinds.js";
import { observedResources, planOf } from "../../../crossplane/plan.js";
import type { Reconcile } from "../../../crossplane/reconcile.js";
import { newRejections, rejectionsOf } from "../../../crossplane/rejections.js";
import { textOrEmpty } from "../../../files/objects/fields.js";
import { requestReconcile } from "../../../pipeline/request-reconcile.js";
import { type Difference, READY } from "../diff/differences.js";
import { differencesOf } from "../diff/responses.js";
import type { Round } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import { type Both, mapSides } from "../sides.js";
import { type Effect, type Finding, unproven, withNotes } from "./finding.js";

/** Adds the effects of the new response, and fails the XR if Crossplane would reject that response. */
export function withEffects(
  found: Finding,
  round: Round,
  sample: Sample,
  kinds: Kinds,
): Finding {
  const { laterSteps, missing } = sample;
  const [finding, differences] = appliedDifferences(found, round, sample);
  if (round.new.failure !== null || differences.length === 0) return finding;
  const reconcile = sample.reconcile ?? requestReconcile(round.new.lastRequest);
  const desired = mapSides(round, (run) =>
    create(StateSchema, run.response.desired),
  );
  // An Operation deletes nothing, and a new XR has nothing to lose.
  const hasEffects = !reconcile.isOperation && !sample.isCreation;
  const effects = hasEffects ? effectsOf(differences, desired, reconcile) : [];
  const planned = { ...finding, effects };
  const known = rejectionsOf(reconcile, desired.old, kinds);
  const [any] = newRejections(
    rejectionsOf(reconcile, desired.new, kinds),
    known,
  );
  if (any === undefined || finding.verdict === "unknown") return planned;

  const note = `unless a later step completes the response, it fails: ${any.message}`;
  if (laterSteps === undefined || missing.length > 0)
    return withNotes(unproven(planned, missing[0] ?? note), [note]);
  const resources = Object.fromEntries(
    Object.entries(desired.new.resources).filter(
      ([name]) => !laterSteps.mayChange(name),
    ),
  );
  const final = { ...desired.new, resources };
  const certain = newRejections(rejectionsOf(reconcile, final, kinds), known);
  const reason = certain[0]?.message;
  // A later step may well add a missing field, but rarely corrects a value.
  const open = any.isBeforeApply ? planned : unproven(planned, note);
  if (reason === undefined) return withNotes(open, [note]);
  const isApplied = certain.every(({ isBeforeApply }) => !isBeforeApply);
  return { ...(isApplied ? planned : finding), verdict: "fails", reason };
}

/** A failing XR has kept its resources, so a version that recovers is compared with those. */
function appliedDifferences(
  finding: Finding,
  { new: next, observed }: Round,
  { laterSteps }: Sample,
): [Finding, readonly Difference[]] {
  if (finding.verdict !== "recovers") return [finding, finding.differences];
  const all = differencesOf({ desired: observed }, next.response);
  const isCertain = (one: Difference) =>
    !isOmission(one) ||
    (next.unmet.length === 0 &&
      laterSteps?.mayChange(one.name ?? "") === false);
  if (all.every(isCertain)) return [finding, all];
  const doubt =
    "it omits existing resources, which Crossplane deletes unless a later step composes them";
  return [withNotes(unproven(finding, doubt), [doubt]), all.filter(isCertain)];
}

/** A resource whose name or presence varies is deleted too. */
function isOmission({ change, field, part }: Difference): boolean {
  return part === "resource" && field === "" && change !== "added";
}

function effectsOf(
  differences: readonly Difference[],
  desired: Both<State>,
  reconcile: Reconcile,
): Effect[] {
  const sent = mapSides(desired, (state) =>
    sentResources(reconcile, state, () => undefined),
  );
  // The plan starts from the state that the old version leads to, because an export may be absent.
  const observed = observedResources(reconcile);
  const before = new Map([...observed, ...sent.old]);
  for (const { action, name, resource } of planOf(observed, sent.old))
    if (action === "keep")
      before.set(name, { ...sent.old.get(name), ...resource });
  const after = new Map(sent.new);
  for (const { kind, name } of differences.filter(isOmission)) {
    after.delete(name ?? "");
    // A difference has only a label for a name that varies.
    before.set(name ?? "", before.get(name ?? "") ?? { kind });
  }
  const changed = new Set(
    differences.map((one) => one.field !== READY && one.name),
  );
  return planOf(before, after, sent.old)
    .filter(({ name }) => changed.has(name))
    .map(({ action, consequence, name, resource }) => ({
      action: action === "keep" ? "update" : action,
      name,
      kind: textOrEmpty(resource["kind"]),
      object:
        action === "create" || observed.has(name) ? objectName(resource) : "",
      detail: consequenceText(consequence),
    }));
}
