/** Decides which pipelines each side runs for an XR whose Composition is known. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../../../../common/errors.js";
import { isDeleting } from "../../../../crossplane/xr/deletion.js";
import { ownFieldsOf } from "../../../../crossplane/xr/own-fields.js";
import { PAUSED_ANNOTATION } from "../../../../crossplane/xr/stored-xr.js";
import { objectOrEmpty, without } from "../../../../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
} from "../../../../files/objects/kubernetes-object.js";
import { readPipeline } from "../../../../pipeline/composition.js";
import type { PipelineStep } from "../../pipelines.js";
import { comparesCompositions, isModule, serverOf } from "../../versions.js";
import { isChanged } from "./changed-xr.js";
import { editedCopies, stepsOf } from "./composition-files.js";
import { editProblem } from "./edited-step.js";
import { findStep } from "./find-step.js";
import { pendingSamples, type PlannedXr } from "./pending-samples.js";
import { callsServer, routeSteps } from "./routes.js";
import {
  isSelected,
  type SampleResult,
  type Shared,
  type Subject,
  unusable,
} from "./selection.js";
import { findHold, type Hold, revisionOf } from "./unaffected.js";

/** Returns the XR's samples, or why it has none. */
export async function pipelineSamples(
  subject: Subject,
  shared: Shared,
): Promise<SampleResult[]> {
  const { composition, found, move } = subject;
  const old = routeSteps(
    readPipeline(composition, found, shared.files),
    shared,
  );
  const compared = await findComparedSteps(old, subject, shared);
  if (!Array.isArray(compared)) return [compared];
  const deleted = deletedComposition(subject, shared);
  if (deleted !== undefined)
    return [
      unusable(
        `--new-composition lacks its Composition ${quoted(deleted.name)}, and deleting that deletes its revisions: keep it until its XRs have moved, for which a Manual XR needs another compositionRevisionRef`,
      ),
    ];
  const { hold, isPromoted, staysBehind } = holdOf(subject, compared, shared);
  const heldReason =
    hold === null || shared.isCurrent(found, composition, isChanged(subject))
      ? undefined
      : hold.reason;
  const planned = {
    ...subject,
    heldReason,
    isMoved: move !== null,
    // An XR that gains a selector together with its label already runs this pipeline.
    isPromoted: isPromoted && !shared.isCurrent(found, composition, true),
  };
  if (hold !== null && !isComparedDespite(hold, compared, shared))
    return isChanged(subject) && hold.cause !== "idle"
      ? await deployedSamples(planned, old, compared, shared)
      : [{ kind: "unaffected", reason: hold.reason }];

  const next = newPipeline(old, compared, subject, shared);
  if (typeof next === "string") return [unusable(`--new-composition: ${next}`)];
  noteOtherSteps(old, compared, shared);
  const results = await pendingSamples(
    { ...planned, steps: { old, new: next } },
    compared,
    shared,
  );
  const isReleased = compared.length > 0 || !isDeepStrictEqual(old, next);
  if (!isChanged(subject) || !staysBehind || !isReleased) return results;
  // The release is compared for a later promotion, and may hide what the edit does until then.
  const meanwhile = await deployedSamples(planned, old, compared, shared);
  return [...results, ...meanwhile.flatMap(asBeforePromotion)];
}

/** Finds a Composition that the XR needs, and that the pull request deletes. Its revisions are deleted with it. */
export function deletedComposition(
  { composition, found }: Subject,
  { compositions, newCompositions }: Shared,
): KubernetesObject | undefined {
  const { object } = found.xr;
  if (newCompositions === null || isDeleting(object)) return undefined;
  // A Manual XR keeps its revision when its compositionRef changes. A revision's name ends in a hash.
  const isManual =
    ownFieldsOf(object, found)["compositionUpdatePolicy"] === "Manual";
  const owner = isManual ? revisionOf(object, found).replace(/-\w+$/u, "") : "";
  return [
    composition,
    ...compositions.filter(({ name }) => name === owner),
  ].find((one) => editedCopies(one, newCompositions).length === 0);
}

/** An edit of the XR or its XRD reaches an XR that a release does not, so both sides run the deployed pipeline. */
function deployedSamples(
  planned: Omit<PlannedXr, "steps">,
  deployed: readonly PipelineStep[],
  compared: readonly PipelineStep[],
  shared: Shared,
): Promise<SampleResult[]> {
  const { old: version } = shared.compareContext.versions;
  const steps = deployed.map((step) =>
    compared.includes(step) && isModule(version)
      ? { ...step, module: version }
      : step,
  );
  return pendingSamples(
    { ...planned, steps: { old: steps, new: steps } },
    [],
    shared,
  );
}

/** Marks an XR's second sample, and omits a second creation. */
function asBeforePromotion(result: SampleResult): SampleResult[] {
  if (result.kind !== "sample") return [result];
  const { sample } = result;
  return sample.isCreation
    ? []
    : [{ ...result, sample: { ...sample, isBeforePromotion: true } }];
}

/** Returns the steps that run `<old>`, which are none if only the pipelines or the XRs differ, or why the XR is not compared. */
async function findComparedSteps(
  pipeline: readonly PipelineStep[],
  subject: Subject,
  shared: Shared,
): Promise<PipelineStep[] | SampleResult> {
  const { composition, found } = subject;
  const { compareContext, options, serverFunction } = shared;
  if (comparesCompositions(compareContext.versions)) return [];
  if (serverFunction !== null) {
    const steps = pipeline.filter(
      (one) =>
        callsServer(one, shared) && one.name === (options.step ?? one.name),
    );
    return steps.length > 0 ? steps : { kind: "other-module" };
  }
  const step = await findStep(pipeline, found.xr, options, compareContext);
  if (step === "none")
    return isChanged(subject) ? [] : { kind: "other-module" };
  if (step !== "unknown") return [step];
  return unusable(
    `cannot tell which step of ${namesOf([composition])} runs ${escaped(compareContext.versions.old.name, 1_000)}: select one with --step or --module`,
  );
}

/** An XR is held back only if both Compositions hold it back, because a promotion changes a label. */
function holdOf(
  subject: Subject,
  compared: readonly PipelineStep[],
  shared: Shared,
): {
  hold: Hold | null;
  isPromoted: boolean;
  /** Whether it does not select the revision of the new Composition. */
  staysBehind: boolean;
} {
  const { composition, found } = subject;
  const step = compared.find((one) => !callsServer(one, shared));
  // A change of a paused XR takes effect when it is resumed, which need not pass the gate.
  const object = isChanged(subject) ? resumed(found.xr) : found.xr.object;
  const holdBy = (one: KubernetesObject) =>
    findHold(object, step?.input ?? {}, one, found);
  const hold = holdBy(composition);
  const [edited = composition] = editedCopies(
    composition,
    shared.newCompositions ?? [],
  );
  const staysBehind = holdBy(edited) !== null;
  const isPromoted = hold?.cause === "selector" && !staysBehind;
  return { hold: isPromoted ? null : hold, isPromoted, staysBehind };
}

function resumed({ annotations, object }: KubernetesObject): JsonObject {
  const others = without(Object.fromEntries(annotations), PAUSED_ANNOTATION);
  const metadata = {
    ...objectOrEmpty(object["metadata"]),
    annotations: others,
  };
  return { ...object, metadata };
}

/** Whether the XR selects the revision of the given Composition, or that of its edited copy. */
export function hasGivenRevision(subject: Subject, shared: Shared): boolean {
  const { hold } = holdOf(subject, [], shared);
  if (hold === null || hold.cause === "idle") return true;
  const { composition, found } = subject;
  return hold.cause === "manual" && shared.isCurrent(found, composition, true);
}

function isComparedDespite(
  { cause }: Hold,
  compared: readonly PipelineStep[],
  shared: Shared,
): boolean {
  if (isSelected(shared.options)) return true;
  if (cause === "idle") return false;
  // Every XR must move before the container can be removed.
  if (compared.some((one) => callsServer(one, shared))) {
    shared.note(
      "XRs with compositionUpdatePolicy: Manual or a revision selector were compared too: they call the container until you move them to the new revision",
    );
    return true;
  }
  // A promotion moves these XRs with no further change, so the gate must cover them.
  return cause === "selector" && shared.compareContext.allowsChanges;
}

/** Returns the steps of the new side, or what is wrong with `--new-composition`. */
function newPipeline(
  old: readonly PipelineStep[],
  compared: readonly PipelineStep[],
  { composition, found }: Subject,
  shared: Shared,
): readonly PipelineStep[] | string {
  const { compareContext, files, newCompositions } = shared;
  if (newCompositions === null) return old;
  const [copy, duplicate] = editedCopies(composition, newCompositions);
  if (copy === undefined || duplicate !== undefined)
    return `expected one ${namesOf([composition])}, got ${namesOf(newCompositions)}`;
  const edited = readPipeline(copy, found, files);
  const problem = editProblem(
    { old: stepsOf(composition), new: edited },
    compared.map(({ name }) => name),
    compareContext.versions,
  );
  return problem ?? routeSteps(edited, shared);
}

/** A comparison with a server covers only the compared steps. */
function noteOtherSteps(
  pipeline: readonly PipelineStep[],
  compared: readonly PipelineStep[],
  shared: Shared,
): void {
  if (serverOf(shared.compareContext.versions) === undefined) return;
  const last = pipeline.findLastIndex((one) => compared.includes(one));
  for (const { module, name } of pipeline.slice(last + 1))
    if (module !== undefined)
      shared.note(
        `the step ${quoted(name)} comes after the compared one, and was not run`,
      );
  for (const step of pipeline)
    if (callsServer(step, shared) && !compared.includes(step))
      shared.note(
        `the step ${quoted(step.name)} calls the same function, and was not compared: omit --step to compare all`,
      );
}
