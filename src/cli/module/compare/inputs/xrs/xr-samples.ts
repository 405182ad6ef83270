/** Decides whether an exported XR is compared, and with which Composition. */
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
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import { chooseComposition, serves } from "../../../../pipeline/composition.js";
import { hasCelRules } from "../../../../pipeline/known-kinds.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import { MOVE_TEXT } from "../../pipelines.js";
import { serverOf } from "../../versions.js";
import {
  type ChangedXr,
  changedXr,
  type GivenXr,
  isChanged,
} from "./changed-xr.js";
import { fileProblem } from "./file-problems.js";
import {
  deletedComposition,
  hasGivenRevision,
  pipelineSamples,
} from "./pipeline-samples.js";
import { requireSafeReason } from "./safe-reasons.js";
import {
  isSelected,
  type SampleResult,
  type Shared,
  unusable,
} from "./selection.js";
import { checkStoredXr } from "./stopped.js";
import { untouchedSamples } from "./untouched-samples.js";

const OTHER_COMPOSITION: SampleResult = { kind: "other-composition" };
const MOVED_TO_UNKNOWN_REVISION = `${MOVE_TEXT} a revision that is not among the inputs: check it with render and that revision's Composition, and omit the file from --xrs and --deployed-xrs`;
const NEW_IN_UNKNOWN_COMPOSITION =
  "it is new, and its Composition is not among the inputs: check the name, and pass that Composition too";

/** Returns one result for each compared step of the XR, or for its whole pipeline. */
export async function samplesOf(
  name: string,
  given: GivenXr,
  shared: Shared,
): Promise<readonly SampleResult[]> {
  const { files, newCompositions, options, types } = shared;
  const { replaced } = given;
  // A switch from a server changes neither an XR nor an XRD.
  const mayChangeXr = serverOf(shared.compareContext.versions) === undefined;
  // The pull request may add a kind together with its first XR.
  const isExported = storedUid((replaced ?? given.xr).object) !== "";
  const added = isExported ? [] : (newCompositions ?? []);
  const known = [...types, ...added.map((one) => candidateOf(one).type)];
  if (!known.some((type) => isSameKind({ ...type }, given.xr.object)))
    return mayChangeXr ? otherKindResults(given, files) : [OTHER_COMPOSITION];
  const type = describeType(given.xr);
  if (options.xrd !== undefined && files.definition === null) {
    if (mayChangeXr && isExported && !isDeleting((replaced ?? given.xr).object))
      return [
        unusable(
          `--xrd does not define ${type}, and deleting an XRD deletes all its XRs: pass that XRD too, or delete the XRs first`,
        ),
      ];
    shared.note(
      `--xrd does not define ${type}, so those XRs got no defaults, pruning or validation`,
    );
  }
  const problem = fileProblem(given, files.definition);
  if (problem !== null) return [unusable(problem)];
  const changed = changedXr(given, files);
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
  given: GivenXr,
  files: RequestFiles,
): readonly SampleResult[] {
  if (storedUid((given.replaced ?? given.xr).object) === "")
    return [OTHER_COMPOSITION];
  const isDefined =
    files.definition !== null &&
    storedSchema(given.xr, files.definition) !== null;
  const definition = isDefined ? files.definition : null;
  const problem = fileProblem(given, definition);
  if (problem !== null) return [unusable(problem)];
  const pool = {
    ...files.pool,
    diagnostics: createDiagnostics(() => undefined),
  };
  return requireSafeReason(
    [OTHER_COMPOSITION],
    changedXr(given, { ...files, definition, pool }),
  );
}

async function compositionResults(
  name: string,
  changed: ChangedXr,
  shared: Shared,
): Promise<SampleResult[]> {
  const { newCompositions, options } = shared;
  const { found, isNew, move } = changed;
  // The pull request may also add the Composition that a moved or new XR selects.
  const compositions = [
    shared.compositions,
    move === "composition" || isNew ? (newCompositions ?? []) : [],
  ].find((candidates) => candidates.some((one) => serves(one, found)));
  if (compositions === undefined) {
    const isGated =
      isNew && newCompositions && shared.compareContext.allowsChanges;
    return [isGated ? unusable(NEW_IN_UNKNOWN_COMPOSITION) : OTHER_COMPOSITION];
  }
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
  const isReached =
    isChanged(subject) ||
    subject.isNew ||
    isSelected(options) ||
    deletedComposition(subject, shared) !== undefined;
  return shared.untouched.has(composition) && !isReached
    ? await untouchedSamples(shared, (own) => pipelineSamples(subject, own))
    : await pipelineSamples(subject, shared);
}

/** Adapts the change to the Composition that the XR selects. */
function inComposition(
  changed: ChangedXr,
  composition: KubernetesObject,
  { isCurrent }: Shared,
): ChangedXr {
  const { exported, move } = changed;
  // It selects the pipeline that has produced its export.
  if (move === "revision" && isCurrent(exported, composition, true))
    return { ...changed, move: null };
  // A moved XR has never run the old side, so only its resources are compared with the export.
  return move === null ? changed : { ...changed, xrEdits: [] };
}
