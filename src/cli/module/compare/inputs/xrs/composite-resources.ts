import { escaped, listed, quoted } from "../../../../../common/errors.js";
import { isSameKind, storedUid } from "../../../../crossplane/kinds.js";
import { candidateOf } from "../../../../crossplane/selection.js";
import type { Search } from "../../../../files/directories/input-files.js";
import { FUNCTIONS, xrsOfKinds } from "../../../../files/directories/wanted.js";
import { FileError } from "../../../../files/error.js";
import { withFlagPrefix } from "../../../../files/flag-prefix.js";
import {
  findObjects,
  type KubernetesObject,
  namesOf,
} from "../../../../files/objects/kubernetes-object.js";
import { filterByXr } from "../../../../files/requests/recorded-requests.js";
import type { FunctionModules } from "../../../../pipeline/function-modules.js";
import {
  checkFunctionModules,
  checkTargets,
  type FunctionsFile,
  functionsFile,
} from "../../../../pipeline/functions.js";
import type { PipelineOptions } from "../../../../pipeline/pipeline-options.js";
import {
  type ExportedXr,
  isNamed,
  requireName,
} from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import { selectSteps } from "../../../../pipeline/skipped-functions.js";
import type { CompareContext } from "../../context.js";
import type {
  DeletedXr,
  PendingSample,
  ReplacedSteps,
  Samples,
  StoppedXr,
  Unaffected,
  Unusable,
} from "../../samples.js";
import { comparesCompositions, serverOf } from "../../versions.js";
import {
  readCompositionFiles,
  stepsOf,
  untouchedCompositions,
} from "./composition-files.js";
import { readDefinitions } from "./definitions.js";
import { deletionResult } from "./deleted-xr.js";
import {
  type Deployed,
  readDeployedXrs,
  refuseReplacingFiles,
} from "./deployed-xrs.js";
import { stepKeyOf } from "./pending-samples.js";
import { createPinnedCheck } from "./pinned-module.js";
import { callsServer } from "./routes.js";
import type { CompositionOptions, SampleResult, Shared } from "./selection.js";
import { findServerFunction } from "./server-function.js";
import { exemptionNotes } from "./stopped.js";
import { createRevisionCheck } from "./unaffected.js";
import { untestedEdits } from "./untested-edits.js";
import {
  missingXrOfClaim,
  type NamedXr,
  readXrs,
  withObjects,
} from "./xr-files.js";
import { samplesOf } from "./xr-samples.js";

/**
 * Selects the XRs to compare, and finds their pipelines.
 * @throws FileError file-unreadable; file-invalid, also if there is no XR to compare
 */
export async function compositionSamples(
  options: CompositionOptions,
  files: RequestFiles,
  modules: FunctionModules,
  compareContext: CompareContext,
): Promise<Samples<PendingSample>> {
  const { search } = files;
  const { compositions, operationSteps } = await withFlagPrefix(
    "--composition",
    () => readCompositionFiles(options.composition, search),
  );
  const { newComposition } = options;
  const edited =
    newComposition === undefined
      ? null
      : await withFlagPrefix("--new-composition", () =>
          readCompositionFiles(newComposition, search),
        );
  const notes = new Set(
    checkFunctionOptions(
      [...compositions, ...(edited?.compositions ?? [])],
      options,
    ),
  );
  const note = (line: string): void => void notes.add(line);
  const functions = await readFunctions(options, search);
  const types = compositions.map((one) => candidateOf(one).type);
  const { versions } = compareContext;
  const serverFunction =
    serverOf(versions) === undefined
      ? null
      : findServerFunction(
          compositions.flatMap(stepsOf),
          options,
          modules,
          versions,
        );
  const wanted = xrsOfKinds(types.map(({ kind }) => kind));
  const all = await withFlagPrefix("--xrs", () =>
    readXrs(options.xrs, wanted, search),
  );
  if (options.deployedXrs === undefined) refuseReplacingFiles(all);
  const { deployedOf, unexported } = await withFlagPrefix(
    "--deployed-xrs",
    () => readDeployedXrs(options.deployedXrs ?? [], all, wanted, search),
  );
  // Two XRs without a name would count as copies of one.
  for (const { xr } of all)
    if (types.some((type) => isSameKind({ ...type }, xr.object)))
      requireName(xr);
  const definitionOf = await withFlagPrefix("--xrd", () =>
    readDefinitions(options.xrd ?? [], types, search),
  );
  const exported = await withFlagPrefix("--observed", () =>
    Promise.resolve(withObjects(all, types, definitionOf, files, note)),
  );
  const shared: Shared = {
    serverFunction,
    compositions,
    operationSteps,
    newCompositions: edited?.compositions ?? null,
    untouched: new Set(
      comparesCompositions(versions)
        ? untouchedCompositions(compositions, edited?.compositions ?? [])
        : [],
    ),
    checkPinned: createPinnedCheck(compareContext, note),
    isCurrent: createRevisionCheck(
      exported.map((one) => ({ ...one, xr: one.replaced ?? one.xr })),
    ),
    types,
    options,
    files,
    functions,
    modules,
    compareContext,
    note,
  };
  const samples: PendingSample[] = [];
  const unusable: Unusable[] = [];
  const unaffected: Unaffected[] = [];
  const stopped: StoppedXr[] = [];
  const deleted: DeletedXr[] = [];
  const otherComposition: string[] = [];
  const withoutStep: string[] = [];
  const names = new Set(all.map(({ xr }) => `${xr.kind}/${xr.name}`));
  for (const found of selected(exported, options)) {
    const { file, name, replaced } = found;
    const reason = missingXrOfClaim(replaced ?? found.xr, names, types);
    const ownFiles = { ...files, definition: definitionOf(found.xr) };
    const results: readonly SampleResult[] =
      reason === null
        ? await resultsOf(found, deployedOf(found), {
            ...shared,
            files: ownFiles,
          })
        : [{ kind: "unusable", reason }];
    const { name: xrName, namespace } = found.xr;
    const exportedXr = {
      file,
      name: namespace === "" ? xrName : `${namespace}/${xrName}`,
    };
    for (const result of results)
      if (result.kind === "other-composition") otherComposition.push(name);
      else if (result.kind === "other-module") withoutStep.push(name);
      else if (result.kind === "sample")
        samples.push({ ...result.sample, exportedXr });
      else if (result.kind === "unaffected")
        unaffected.push({ name, reason: result.reason });
      else if (result.kind === "stopped") stopped.push({ ...result, name });
      else if (result.kind === "deleted") deleted.push({ ...result, name });
      else unusable.push({ ...result, name });
  }
  const skipped = [
    ...skippedNote(
      otherComposition,
      `${namesOf(compositions)} does not match their API group and kind, or they select another`,
    ),
    ...skippedNote(withoutStep, whyNoStep(shared)),
  ];
  if ([samples, unusable, unaffected, deleted].flat().length === 0)
    throw new FileError(
      "file-invalid",
      `--xrs: ${["expected composite resources to compare, got none", ...skipped].join("; ")}`,
    );
  exemptionNotes(stopped).forEach(note);
  const absent = unexported.filter(({ object }) =>
    types.some((type) => isSameKind({ ...type }, object)),
  );
  if (absent.length > 0)
    note(
      `the export lacks ${namesOf(absent)} of --deployed-xrs, so a loss of their resources is not planned: export them if they exist`,
    );
  if (options.xrd && files.pool.diagnostics.codes.has("xr-invalid"))
    note(
      "some XRs are invalid under their XRD, so the API server may reject their creation or update: see the warnings xr-invalid on stderr",
    );
  const untested = untestedEdits(
    all.map(({ xr }) => xr),
    new Set(samples.map(({ pipelines }) => pipelines.inputs.new.composition)),
    shared,
  );
  return {
    samples,
    unusable: [...unusable, ...untested.unusable],
    unaffected,
    stopped,
    deleted,
    notes: [...promotionNote(samples), ...untested.notes, ...notes, ...skipped],
    replacement: replacementOf(samples, shared),
  };
}

async function resultsOf(
  { assigned, isLegacy, mayBeLegacy, name, replaced, xr }: NamedXr & ExportedXr,
  deployed: Deployed,
  shared: Shared,
): Promise<readonly SampleResult[]> {
  const found = { assigned, isLegacy, mayBeLegacy, xr };
  const stored = replaced ?? xr;
  if (deployed.kind === "deleted" && storedUid(stored.object) !== "")
    return [deletionResult({ ...found, xr: stored }, shared)];
  if (deployed.kind === "unbound")
    return [
      {
        kind: "unusable",
        reason: `applying its claim's file removes or changes spec.resourceRef, so Crossplane would leave this XR behind: keep the claim's spec, and any resourceRef to ${quoted(xr.name)}`,
      },
    ];
  const file = deployed.kind === "file" ? deployed.file : undefined;
  return await samplesOf(name, { ...found, replaced, deployed: file }, shared);
}

function promotionNote(samples: readonly PendingSample[]): string[] {
  const { size } = new Set(
    samples.filter(({ isPromoted }) => isPromoted).map(({ name }) => name),
  );
  if (size === 0) return [];
  return [
    `the new labels move ${size} ${size === 1 ? "XR" : "XRs"} from an older revision. The report has the failures and losses of that move, but does not show its changed fields`,
  ];
}

/**
 * Returns a note if steps are skipped.
 * @throws FileError file-invalid if an option names a function that no step calls
 */
function checkFunctionOptions(
  compositions: readonly KubernetesObject[],
  options: PipelineOptions,
): string[] {
  const { functionModule, skipFunction, target } = options;
  // Without these options, a Composition that no XR uses may be invalid.
  if ((functionModule ?? skipFunction ?? target) === undefined) return [];
  const steps = compositions.flatMap(stepsOf);
  checkFunctionModules(steps, functionModule);
  checkTargets(steps, options);
  const { partialNotice } = selectSteps(steps, options);
  return partialNotice === null ? [] : [partialNotice];
}

function whyNoStep({
  compareContext: { versions },
  options,
  serverFunction,
}: Shared): string {
  if (serverFunction === null)
    return `no step is known to run ${escaped(options.module ?? versions.old.name, 1_000)} for them (select one with --step or --module)`;
  return `their Composition has no ${options.step === undefined ? "step" : `step ${quoted(options.step)}`} that calls ${quoted(serverFunction)}`;
}

function replacementOf(
  samples: readonly PendingSample[],
  shared: Shared,
): ReplacedSteps | undefined {
  const { compositions, newCompositions, serverFunction } = shared;
  if (serverFunction === null || newCompositions !== null) return undefined;
  const compared = new Set(samples.map(({ stepKey }) => stepKey));
  const steps = compositions.flatMap((composition) =>
    stepsOf(composition)
      .filter((step) => callsServer(step, shared))
      .map((step) => ({
        where: stepKeyOf(composition, step.name),
        credentials: new Set(step.credentials.map(({ name }) => name)),
        operation: null,
      })),
  );
  const inOperations = shared.operationSteps.filter((step) =>
    callsServer(step, shared),
  );
  return {
    functionName: serverFunction,
    steps: [...steps, ...inOperations],
    notCompared: steps
      .map(({ where }) => where)
      .filter((key) => !compared.has(key)),
  };
}

function selected<T extends NamedXr>(
  all: readonly T[],
  { only = [], xrName }: CompositionOptions,
): readonly T[] {
  const named = all.filter(({ xr }) => isNamed(xr, xrName ?? null));
  if (xrName === undefined || named.length > 0) return filterByXr(named, only);
  throw new FileError(
    "file-invalid",
    `--xr-name: nothing in --xrs is named ${escaped(xrName)}: it has ${namesOf(all.map(({ xr }) => xr))}`,
  );
}

function skippedNote(names: readonly string[], why: string): string[] {
  return names.length === 0
    ? []
    : [`skipped because ${why}: ${listed(names, 3)}`];
}

async function readFunctions(
  { functionAnnotations, functions: location }: CompositionOptions,
  search: Search,
): Promise<FunctionsFile | null> {
  if (location === undefined) return null;
  return await withFlagPrefix("--functions", async () =>
    functionsFile(
      await findObjects(location, FUNCTIONS, search),
      location,
      functionAnnotations,
    ),
  );
}
