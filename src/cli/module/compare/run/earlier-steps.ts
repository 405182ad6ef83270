/** Runs the steps that both sides share, and builds each sample's request from their output. */
import { type JsonObject, toJson } from "@bufbuild/protobuf";

import { listed } from "../../../../common/errors.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../../gen/run_function_pb.js";
import type { Print } from "../../../common/exit-code.js";
import { objectOrEmpty } from "../../../files/objects/fields.js";
import type { Step } from "../../../pipeline/composition.js";
import type { RenderInputs } from "../../../pipeline/inputs.js";
import { withSortedKeys } from "../../../common/rearrange-keys.js";
import {
  firstRequest,
  unmatchedDeclarations,
} from "../../../pipeline/pipeline.js";
import {
  requirementKind,
  selectorsOf,
  supplyingFlags,
} from "../../../pipeline/requirements.js";
import type { CompareContext } from "../context.js";
import { heldNote } from "../inputs/xrs/unaffected.js";
import { requirementText, withSelectors } from "../needs.js";
import { hasRoute, type Pipelines } from "../pipelines.js";
import { redactSelector, suppliedPart } from "../redaction.js";
import {
  type PendingSample,
  type Sample,
  type Samples,
  untouchedReason,
} from "../samples.js";
import { type Both, mapSides } from "../sides.js";
import {
  isToolFailure,
  runSteps,
  sharedCallOptions,
  type StepsRun,
} from "./steps.js";

/** Stands for the compared step if there is none. */
const NO_STEP: Step = {
  name: "",
  functionName: "",
  input: null,
  credentials: [],
  requiredResources: new Map(),
  requiredSchemas: new Map(),
};

/** An XR for which an earlier step fails becomes unusable, or unaffected if that is expected. */
export async function runEarlierSteps(
  pending: Samples<PendingSample>,
  compareContext: CompareContext,
): Promise<Samples> {
  const samples: Sample[] = [];
  const unusable = [...pending.unusable];
  const unaffected = new Map(pending.unaffected.map((one) => [one.name, one]));
  const notes = new Set(pending.notes);
  for (const one of pending.samples) {
    const { earlier, inputs } = one.pipelines;
    const options = sharedCallOptions(one, compareContext);
    const run = await runSteps(
      earlier.filter(hasRoute),
      undefined,
      inputs.old,
      options,
      compareContext,
    );
    if (run.failure === null) {
      samples.push(
        completeSample(one, run, compareContext, (line) => notes.add(line)),
      );
      continue;
    }
    recordNeeds(one, run, [], compareContext);
    const { isCreation, name, step } = one;
    const reason = run.redact(run.failure.message);
    const excuse = whyUnaffected(one, run, `an earlier step fails: ${reason}`);
    const contradictsExport = one.isSynced === true && !isToolFailure(run);
    if (excuse === null)
      unusable.push({ contradictsExport, isCreation, name, reason, step });
    else if (!unaffected.has(name))
      unaffected.set(name, { name, reason: excuse });
  }
  return {
    ...pending,
    samples,
    unusable,
    unaffected: [...unaffected.values()],
    notes: [...notes],
  };
}

/** Returns null if the failure may occur only here. */
function whyUnaffected(
  { heldReason, isBroken, isSelected, isUntouched }: PendingSample,
  run: StepsRun,
  problem: string,
): string | null {
  if (isSelected) return null;
  if (isUntouched) return isToolFailure(run) ? untouchedReason(problem) : null;
  if (heldReason !== undefined) return heldNote(heldReason, problem);
  const isFatal = run.failure?.code === "pipeline-fatal";
  return isBroken && isFatal ? `it is not Synced, and ${problem}` : null;
}

function completeSample(
  pending: PendingSample,
  run: StepsRun,
  compareContext: CompareContext,
  note: Print,
): Sample {
  const { pipelines } = pending;
  const { inputs, startsWithComparedStep, steps, xrEdits } = pipelines;
  const compared = mapSides(steps, ([first = NO_STEP]) =>
    startsWithComparedStep ? first : NO_STEP,
  );
  const complete = withPlaceholders(pipelines);
  const request = firstRequest(complete.old, compared.old, run);
  const { context, desired } = run;
  // Both sides get one tag, because a module may derive a value from it.
  const newRequest =
    pending.hasEditedStep || xrEdits.length > 0
      ? {
          ...firstRequest(
            pending.hasEditedStep ? inputs.new : complete.new,
            compared.new,
            { context, desired },
          ),
          meta: request.meta,
        }
      : undefined;
  const unmet = [...run.unmet, ...unmatchedDeclarations(compared.old, request)];
  const lack = recordNeeds(
    pending,
    { ...run, unmet },
    [compared.old],
    compareContext,
  );
  const sample = {
    ...pending,
    request: protojsonOf(request),
    newRequest: newRequest && protojsonOf(newRequest),
    suppliedEarlier: run.requests.map((one) => suppliedPart(one.request)),
  };
  if (lack === null || pipelines.lacksInput) return sample;
  const unsupplied = unmet.filter(
    (one) => !compareContext.isSupplied(requirementKind(one)),
  );
  if (unsupplied.length === 0) {
    note(lack);
    return sample;
  }
  return {
    ...sample,
    pipelines: { ...pipelines, lacksInput: true },
    missing: [
      `${lack}: pass ${supplyingFlags(unsupplied)}`,
      ...pending.missing,
    ],
  };
}

/** Gives the compared step an empty credential for each Secret that no file has. */
export function withPlaceholders({
  inputs,
  steps,
}: Pipelines): Both<RenderInputs> {
  const empty = steps.old
    .filter(({ isCompared }) => isCompared)
    .flatMap(({ credentials }) => credentials.map((one) => [one, {}] as const));
  return mapSides(inputs, (own) => ({
    ...own,
    credentialData: new Map([...empty, ...own.credentialData]),
  }));
}

/** Records what the steps lack. Returns a message if the files lack resources or schemas that they require. */
function recordNeeds(
  { isCreation, pipelines: { earlier, inputs } }: PendingSample,
  { redact, responses, unmet }: StepsRun,
  compared: readonly Step[],
  { needs }: CompareContext,
): string | null {
  const steps = [...earlier.filter(hasRoute), ...compared];
  const selectors = new Map([
    ...steps.flatMap((one) => [...one.requiredResources]),
    ...responses.flatMap(({ response }) => selectorsOf(response)),
  ]);
  const lacking = withSelectors(unmet, selectors);
  if (!isCreation)
    needs.push({
      required: lacking
        .flatMap(({ selector }) => selector ?? [])
        .map((one) => redactSelector(one, redact)),
      secrets: steps
        .flatMap((one) => one.credentials)
        .filter((one) => !inputs.old.credentialData.has(one)),
    });
  const texts = lacking.map((one) => redact(requirementText(one)));
  return texts.length === 0
    ? null
    : `the pipeline requires ${listed(texts)}, which no file has`;
}

function protojsonOf(request: RunFunctionRequest): JsonObject {
  return objectOrEmpty(
    toJson(RunFunctionRequestSchema, withSortedKeys(request)),
  );
}
