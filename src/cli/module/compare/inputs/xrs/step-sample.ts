/** Builds the request of one step of an XR's pipeline. */
import { listed, quoted } from "../../../../../common/errors.js";
import { appendFieldPath } from "../../../../../util/formats/field-path.js";
import type { Print } from "../../../../common/exit-code.js";
import { hasTrueCondition } from "../../../../crossplane/observed.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { FunctionsFile } from "../../../../pipeline/functions.js";
import { inputsOf } from "../../../../pipeline/inputs.js";
import type { ExportedXr } from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import { selectorsOf } from "../../../../pipeline/requirements.js";
import { requirementText } from "../../needs.js";
import { redactSelector, suppliedPart } from "../../redaction.js";
import type { Sample } from "../../samples.js";
import { creationInputsOf } from "./creation.js";
import { editedRequest } from "./edited-step.js";
import { laterStepsOf } from "./later-steps.js";
import { canRun, type Routing, runAround } from "./other-steps.js";

/** An XR with its pipeline. */
interface RoutedXr extends Routing {
  readonly name: string;
  readonly found: ExportedXr;
  readonly composition: KubernetesObject;
  readonly pipeline: readonly Step[];
  readonly files: RequestFiles;
  readonly functions: FunctionsFile | null;
  readonly note: Print;
}

/** Why a step has no sample. */
interface NoSample {
  readonly cause: "earlier-step" | "edited-step";
  readonly reason: string;
}

/**
 * Runs the steps before `step`. Returns its sample, or why it has none.
 * @param edited the same step in `--new-composition`
 */
export async function sampleOf(
  routed: RoutedXr,
  step: Step,
  edited: Step | undefined,
  isCreation: boolean,
): Promise<Sample | NoSample> {
  const {
    atUnixMs,
    composition,
    files,
    found,
    functions,
    name,
    note,
    pipeline,
  } = routed;
  const earlier = pipeline.slice(0, pipeline.indexOf(step));
  const later = pipeline.slice(earlier.length + 1);
  const steps = [...earlier.filter((one) => canRun(one, routed)), step];
  const missing = missingData(earlier, [...steps, edited ?? step], routed);
  for (const message of missing) note(message);

  const readInputs = isCreation ? creationInputsOf : inputsOf;
  const inputs = readInputs(found, { composition, steps: pipeline }, files);
  if (inputs.gaps.length > 0)
    note(
      "the export differs from what Crossplane observes for some XRs, so their differences may be wrong: see the warnings on stderr",
    );
  const unknown = step.credentials.filter(
    (one) => !inputs.credentialData.has(one),
  );
  const credentialData = new Map([
    ...inputs.credentialData,
    ...unknown.map((one) => [one, {}] as const),
  ]);
  const { failure, redact, request, requests, responses, unmet } =
    await runAround({ ...inputs, credentialData, steps }, step, {}, routed);
  const selectors = new Map([
    ...steps.flatMap((one) => [...one.requiredResources]),
    ...responses.flatMap(({ response }) => selectorsOf(response)),
  ]);
  if (!isCreation)
    routed.compareContext.needs.push({
      observed: inputs.gaps.flatMap((gap) => gap.missingTypes ?? []),
      connectionSecrets: inputs.gaps.some((gap) => gap.lacksConnectionSecret),
      required: unmet
        .flatMap((one) => selectors.get(one) ?? [])
        .map((one) => redactSelector(one, redact)),
      secrets: steps
        .flatMap((one) => one.credentials)
        .filter((one) => !inputs.credentialData.has(one)),
    });
  if (failure !== null)
    return { cause: "earlier-step", reason: redact(failure.message) };
  if (unmet.length > 0 && missing.length === 0) {
    const texts = unmet.map((one) =>
      redact(requirementText(one, selectors.get(one))),
    );
    const lack = `the pipeline requires ${listed(texts)}, which no file has`;
    if (routed.compareContext.pool === null)
      missing.push(`${lack}: pass --required-resources`);
    else note(lack);
  }
  const newRequest =
    edited && editedRequest(request, edited, inputs, files.secrets);
  if (typeof newRequest === "string")
    return { cause: "edited-step", reason: newRequest };
  return {
    name,
    where: found.xr.root.where,
    request,
    newRequest,
    suppliedEarlier: requests
      .slice(0, -1)
      .map((one) => suppliedPart(one.request)),
    isCreation,
    absent: inputs.pool.absent,
    stepKey: `${stepKeyOf(composition, step)}${isCreation ? " creation" : ""}`,
    isSynced: files.observed !== null && hasTrueCondition(inputs.xr, "Synced"),
    // An index of the whole export for each XR would take quadratic time.
    reconcile: { ...inputs, objects: [] },
    laterSteps:
      missing.length > 0
        ? undefined
        : laterStepsOf(inputs, [step, ...later], functions, routed),
    style: found,
    atUnixMs,
    leftOut: unknown.map((one) => appendFieldPath("credentials", one.name)),
    missing: [...missing, ...inputs.gaps.map(({ message }) => message)],
    outcome: null,
  };
}

export function stepKeyOf(composition: KubernetesObject, step: Step): string {
  return `${composition.name}/${step.name}`;
}

/** @param steps the steps that run */
function missingData(
  earlier: readonly Step[],
  steps: readonly Step[],
  { compareContext }: Routing,
): string[] {
  return [
    ...earlier
      .filter((one) => !steps.includes(one))
      .map(
        (one) =>
          `the step ${quoted(one.name)} uses another function and was not run: pass --target, --function-module or --functions, or use a recording`,
      ),
    ...steps
      .filter(
        (one) => compareContext.pool === null && one.requiredResources.size > 0,
      )
      .map(
        (one) =>
          `the step ${quoted(one.name)} requires resources, and got none: give them with --required-resources`,
      ),
  ];
}
