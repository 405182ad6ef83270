/** Decides whether an exported XR is compared, and with which pipelines. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../../../../common/errors.js";
import { createDiagnostics } from "../../../../common/diagnostics.js";
import {
  describeType,
  isSameKind,
  storedUid,
} from "../../../../crossplane/kinds.js";
import { versionGap } from "../../../../crossplane/observed.js";
import { candidateOf } from "../../../../crossplane/selection.js";
import { storedSchema } from "../../../../crossplane/xr/definition.js";
import { isDeleting } from "../../../../crossplane/xr/deletion.js";
import { PAUSED_ANNOTATION } from "../../../../crossplane/xr/stored-xr.js";
import { objectOrEmpty, without } from "../../../../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
} from "../../../../files/objects/kubernetes-object.js";
import {
  chooseComposition,
  readPipeline,
  serves,
} from "../../../../pipeline/composition.js";
import { hasCelRules } from "../../../../pipeline/known-kinds.js";
import type { ExportedXr } from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import { MOVE_TEXT, type PipelineStep } from "../../pipelines.js";
import { comparesCompositions, isModule, serverOf } from "../../versions.js";
import { type ChangedXr, changedXr, isChanged } from "./changed-xr.js";
import {
  editedCopies,
  isSameComposition,
  stepsOf,
} from "./composition-files.js";
import { editProblem } from "./edited-step.js";
import { findStep } from "./find-step.js";
import { pendingSamples, type PlannedXr } from "./pending-samples.js";
import { callsServer, routeSteps } from "./routes.js";
import { requireSafeReason } from "./safe-reasons.js";
import {
  isSelected,
  type SampleResult,
  type Shared,
  type Subject,
} from "./selection.js";
import { checkStoredXr } from "./stopped.js";
import { findHold, type Hold } from "./unaffected.js";
import { untouchedSamples } from "./untouched.js";

const OTHER_COMPOSITION: SampleResult = { kind: "other-composition" };
const MOVED_TO_UNKNOWN_REVISION = `${MOVE_TEXT} a revision that is not among the inputs: check it with render and that revision's Composition, and omit the file from --xrs`;

/**
 * Returns one result for each compared step of the XR, or for its whole pipeline.
 * @param replaced the export that `given` replaces
 */
export async function samplesOf(
  name: string,
  given: ExportedXr,
  replaced: KubernetesObject | undefined,
  shared: Shared,
): Promise<readonly SampleResult[]> {
  const { files, options, types } = shared;
  // A switch from a server changes neither an XR nor an XRD.
  const mayChangeXr = serverOf(shared.compareContext.versions) === undefined;
  if (!types.some((type) => isSameKind({ ...type }, given.xr.object)))
    return mayChangeXr
      ? otherKindResults(given, replaced, files)
      : [OTHER_COMPOSITION];
  const type = describeType(given.xr);
  if (options.xrd !== undefined && files.definition === null) {
    const { object } = replaced ?? given.xr;
    if (mayChangeXr && storedUid(object) !== "" && !isDeleting(object))
      return [
        unusable(
          `--xrd does not define ${type}, and deleting an XRD deletes all its XRs: pass that XRD too, or delete the XRs first`,
        ),
      ];
    shared.note(
      `--xrd does not define ${type}, so those XRs got no defaults, pruning or validation`,
    );
  }
  const changed = changedXr(given, replaced, files);
  const { found } = changed;
  if (!mayChangeXr)
    return await compositionResults(
      name,
      { exported: found, found, xrEdits: [], move: null },
      shared,
    );
  if (hasCelRules(files.definition?.object["spec"]))
    shared.note(
      `the CEL rules in the XRD of ${type} were not evaluated: check that the existing XRs satisfy a new or changed rule`,
    );
  return [
    ...checkStoredXr(found, replaced, files.definition),
    ...requireSafeReason(
      await compositionResults(name, changed, shared),
      changed,
    ),
  ];
}

/** No Composition is for the object's kind, so only a change of it is reported. */
function otherKindResults(
  given: ExportedXr,
  replaced: KubernetesObject | undefined,
  files: RequestFiles,
): readonly SampleResult[] {
  if (storedUid((replaced ?? given.xr).object) === "")
    return [OTHER_COMPOSITION];
  const isDefined =
    files.definition !== null &&
    storedSchema(given.xr, files.definition) !== null;
  const definition = isDefined ? files.definition : null;
  const pool = {
    ...files.pool,
    diagnostics: createDiagnostics(() => undefined),
  };
  return requireSafeReason(
    [OTHER_COMPOSITION],
    changedXr(given, replaced, { ...files, definition, pool }),
  );
}

async function compositionResults(
  name: string,
  changed: ChangedXr,
  shared: Shared,
): Promise<SampleResult[]> {
  const { newCompositions, options } = shared;
  const { found, move } = changed;
  // The pull request may also add the Composition that it moves the XR to.
  const compositions = [
    shared.compositions,
    move === "composition" ? (newCompositions ?? []) : [],
  ].find((candidates) => candidates.some((one) => serves(one, found)));
  if (compositions === undefined) return [OTHER_COMPOSITION];
  const composition = chooseComposition(
    compositions,
    options.composition,
    found,
  );
  const { apiVersion } = candidateOf(composition).type;
  if (apiVersion !== found.xr.apiVersion)
    return [unusable(versionGap(found.xr, apiVersion).message)];

  if (
    move !== null &&
    !hasGivenRevision({ ...changed, name, composition }, shared)
  )
    return [unusable(MOVED_TO_UNKNOWN_REVISION)];
  const subject = {
    ...inComposition(changed, composition, shared),
    name,
    composition,
  };
  const isReached = isChanged(subject) || isSelected(options);
  return shared.untouched.has(composition) && !isReached
    ? await untouchedSamples(shared, (own) => pipelineSamples(subject, own))
    : await pipelineSamples(subject, shared);
}

/** Adapts the change to the Composition that the XR selects. */
function inComposition(
  changed: ChangedXr,
  composition: KubernetesObject,
  { compareContext, isCurrent, newCompositions }: Shared,
): ChangedXr {
  const { exported, move, withoutRecord } = changed;
  // It selects the pipeline that has produced its export.
  if (move === "revision" && isCurrent(exported, composition, true))
    return { ...changed, move: null };
  // A moved XR has never run the old side, so only its resources are compared with the export.
  if (move !== null) return { ...changed, xrEdits: [] };
  const isReleased =
    !comparesCompositions(compareContext.versions) ||
    editedCopies(composition, newCompositions ?? []).some(
      (copy) => !isSameComposition(composition, copy),
    );
  // Nothing seems to change, so the comparison can check that the XR needs no field that its file lacks.
  return withoutRecord && !isChanged(changed) && !isReleased
    ? { ...changed, found: withoutRecord }
    : changed;
}

async function pipelineSamples(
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
  const { hold, isPromoted, staysBehind } = holdOf(subject, compared, shared);
  const heldReason =
    hold === null || shared.isCurrent(found, composition, isChanged(subject))
      ? undefined
      : hold.reason;
  const planned = {
    ...subject,
    heldReason,
    isMoved: move !== null,
    isPromoted,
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

function unusable(reason: string): SampleResult {
  return { kind: "unusable", reason };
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
function hasGivenRevision(subject: Subject, shared: Shared): boolean {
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
