import { escaped, listed, quoted } from "../../../../../common/errors.js";
import type { Pair } from "../../../../common/options.js";
import { isSameKind } from "../../../../crossplane/kinds.js";
import { versionGap } from "../../../../crossplane/observed.js";
import { candidateOf } from "../../../../crossplane/selection.js";
import { isDeleting } from "../../../../crossplane/xr/deletion.js";
import { storedReferences } from "../../../../crossplane/xr/identity.js";
import { idleState } from "../../../../crossplane/xr/stored-xr.js";
import type { Search } from "../../../../files/directories/input-files.js";
import { FUNCTIONS, xrsOfKinds } from "../../../../files/directories/wanted.js";
import { FileError } from "../../../../files/error.js";
import { withFlagPrefix } from "../../../../files/flag-prefix.js";
import { list, path } from "../../../../files/objects/fields.js";
import {
  findObjects,
  type KubernetesObject,
  namesOf,
  type TypeMeta,
} from "../../../../files/objects/kubernetes-object.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import { filterByXr } from "../../../../files/requests/recorded-requests.js";
import {
  chooseComposition,
  readPipeline,
  readSteps,
  serves,
  type Step,
} from "../../../../pipeline/composition.js";
import {
  convertStep,
  type FunctionModules,
  moduleOf,
} from "../../../../pipeline/function-modules.js";
import {
  checkFunctionModules,
  checkTargets,
  findRoutes,
  type FunctionsFile,
  functionsFile,
  matchesFunction,
  type Route,
  type Target,
} from "../../../../pipeline/functions.js";
import {
  type ExportedXr,
  isNamed,
  withDefinition,
} from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import type { CompareContext } from "../../context.js";
import type {
  ReplacedSteps,
  Sample,
  SampleChoice,
  Samples,
  Unaffected,
  Unusable,
} from "../../samples.js";
import { isServer, modulesOf, serverOf } from "../../versions.js";
import {
  type CompositionFiles,
  readCompositionFiles,
} from "./composition-files.js";
import { editProblem } from "./edited-step.js";
import { findStep } from "./find-step.js";
import { type CheckPinned, createPinnedCheck } from "./pinned-module.js";
import { findServerFunction } from "./server-function.js";
import { sampleOf, stepKeyOf } from "./step-sample.js";
import {
  createRevisionCheck,
  heldNote,
  type IsCurrent,
  whyUnaffected,
} from "./unaffected.js";
import {
  missingXrOfClaim,
  type NamedXr,
  readXrs,
  withObjects,
} from "./xr-files.js";

/** Options for building requests from XRs and a Composition instead of a recording. */
export interface CompositionOptions extends SampleChoice {
  readonly xrs: readonly string[];
  readonly xrName?: string;
  readonly composition: string;
  readonly newComposition?: string;
  readonly functions?: string;
  readonly functionModule?: readonly Pair[];
  readonly target?: readonly Target[];
  readonly includeCreation?: true;
}

/** State shared by all XRs. */
interface Shared extends CompositionFiles {
  /** Null without `--new-composition`. */
  readonly newCompositions: readonly KubernetesObject[] | null;
  readonly checkPinned: CheckPinned;
  /** The XR types of the Compositions. */
  readonly types: readonly TypeMeta[];
  readonly options: CompositionOptions;
  readonly files: RequestFiles;
  readonly functions: FunctionsFile | null;
  readonly modules: FunctionModules;
  /** The function that a compared server runs, in steps that are not switched to function-wasm. */
  readonly serverFunction: string | null;
  readonly compareContext: CompareContext;
  readonly note: (line: string) => void;
}

/**
 * Builds the request that the old module's step would receive for each XR, as `render` does.
 * @throws FileError file-unreadable; file-invalid, also if there is no XR to compare
 */
export async function compositionSamples(
  options: CompositionOptions,
  files: RequestFiles,
  modules: FunctionModules,
  compareContext: CompareContext,
): Promise<Samples> {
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
  if (options.functionModule !== undefined)
    checkFunctionModules(compositions.flatMap(stepsOf), options.functionModule);
  if (options.target !== undefined)
    checkTargets(compositions.flatMap(stepsOf), options);
  const notes = new Set<string>();
  const note = (line: string): void => void notes.add(line);
  const functions = await readFunctions(options.functions, search);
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
  const shared = {
    serverFunction,
    compositions,
    operationSteps,
    newCompositions: edited?.compositions ?? null,
    checkPinned: createPinnedCheck(compareContext, note),
    types,
    options,
    files,
    functions,
    modules,
    compareContext,
    note,
  };
  const all = await withFlagPrefix("--xrs", () =>
    readXrs(options.xrs, xrsOfKinds(types.map(({ kind }) => kind)), search),
  );
  const exported = await withFlagPrefix("--observed", () =>
    Promise.resolve(withObjects(all, types, files, note)),
  );
  const isCurrent = createRevisionCheck(exported);
  const samples: Sample[] = [];
  const unusable: Unusable[] = [];
  const unaffected: Unaffected[] = [];
  const otherComposition: string[] = [];
  const withoutStep: string[] = [];
  const names = new Set(all.map(({ xr }) => `${xr.kind}/${xr.name}`));
  for (const { file, name, ...found } of selected(exported, options)) {
    const reason = missingXrOfClaim(found.xr, names, types);
    const results: SampleResult[] =
      reason === null
        ? await samplesOf(name, found, isCurrent, shared)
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
      else unusable.push({ ...result, name });
  }
  const skipped = [
    ...skippedNote(
      otherComposition,
      `${namesOf(compositions)} does not match their API group and kind, or they select another`,
    ),
    ...skippedNote(
      withoutStep,
      serverFunction === null
        ? `no step is known to run ${escaped(options.module ?? versions.old.name, 1_000)} for them (select one with --step or --module)`
        : `their Composition has no ${options.step === undefined ? "step" : `step ${quoted(options.step)}`} that calls ${quoted(serverFunction)}`,
    ),
  ];
  if (samples.length + unusable.length + unaffected.length > 0)
    return {
      samples,
      unusable,
      unaffected,
      notes: [...notes, ...skipped],
      replacement: replacementOf(samples, shared),
    };
  throw new FileError(
    "file-invalid",
    `--xrs: ${["expected composite resources to compare, got none", ...skipped].join("; ")}`,
  );
}

function replacementOf(
  samples: readonly Sample[],
  shared: Shared,
): ReplacedSteps | undefined {
  const { compositions, newCompositions, serverFunction } = shared;
  if (serverFunction === null || newCompositions !== null) return undefined;
  const compared = new Set(samples.map(({ stepKey }) => stepKey));
  const steps = compositions.flatMap((composition) =>
    stepsOf(composition)
      .filter((step) => callsServer(step, shared))
      .map((step) => ({
        where: stepKeyOf(composition, step),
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

type SampleResult =
  | { readonly kind: "sample"; readonly sample: Sample }
  | { readonly kind: "other-composition" }
  | { readonly kind: "other-module" }
  | { readonly kind: "unaffected"; readonly reason: string }
  | ({ readonly kind: "unusable" } & Omit<Unusable, "name">);

/** Returns one result for each compared step of the XR. */
async function samplesOf(
  name: string,
  given: ExportedXr,
  isCurrent: IsCurrent,
  shared: Shared,
): Promise<SampleResult[]> {
  const { compareContext, compositions, files, modules, note, options, types } =
    shared;
  if (!types.some((type) => isSameKind({ ...type }, given.xr.object)))
    return [{ kind: "other-composition" }];
  // The XRD can default or enforce the Composition, so apply the XRD before choosing one.
  const found = withDefinition(given, files);
  if (!compositions.some((one) => serves(one, found)))
    return [{ kind: "other-composition" }];
  const { xr } = found;
  const composition = chooseComposition(
    compositions,
    options.composition,
    found,
  );
  const { apiVersion } = candidateOf(composition).type;
  if (apiVersion !== xr.apiVersion)
    return [{ kind: "unusable", reason: versionGap(xr, apiVersion).message }];

  const written = readPipeline(composition, found, files);
  const routes = routesOf(written, shared);
  const convertedOf = (one: Step) =>
    moduleOf(routes.get(one.functionName), modules);
  const pipeline = written.map((one) => convertStep(one, convertedOf(one)));
  const serverSteps = pipeline.filter((one) => callsServer(one, shared));
  const chosen =
    shared.serverFunction === null
      ? await findStep(pipeline, convertedOf, xr, options, compareContext)
      : serverSteps.filter((one) => one.name === (options.step ?? one.name));
  if (chosen === "unknown")
    return [
      {
        kind: "unusable",
        reason: `cannot tell which step of ${namesOf([composition])} runs ${escaped(compareContext.versions.old.name, 1_000)}: select one with --step or --module`,
      },
    ];
  const steps = chosen === "none" ? [] : [chosen].flat();
  const last = steps.at(-1);
  if (last === undefined) return [{ kind: "other-module" }];
  const isSwitched = serverSteps.length === 0;
  const input = isSwitched ? (last.input ?? {}) : {};
  const reason = whyUnaffected(xr.object, input, composition, found);
  const heldReason =
    reason === null || isCurrent(found, composition) ? undefined : reason;
  if (reason !== null && !isExplicit(options)) {
    const isIdle = idleState(xr.object, composition, found) !== null;
    if (isSwitched || isIdle) return [{ kind: "unaffected", reason }];
    // Every XR must move before the container can be removed.
    note(
      "XRs with compositionUpdatePolicy: Manual or a revision selector were compared too: they call the container until you move them to the new revision",
    );
  }
  const edited = editedPipeline(composition, found, written, steps, shared);
  if (typeof edited === "string")
    return [{ kind: "unusable", reason: `--new-composition: ${edited}` }];
  const lacksExport =
    files.observed === null && (storedReferences(found) ?? []).length > 0;
  const hasServer = serverOf(compareContext.versions) !== undefined;
  if (lacksExport)
    note(
      "the XRs were compared without their existing resources, because --observed-resources is not given",
    );

  for (const later of pipeline
    .slice(pipeline.indexOf(last) + 1)
    .filter(convertedOf))
    note(
      `the step ${quoted(later.name)} comes after the compared one, and was not run`,
    );
  for (const other of serverSteps.filter((one) => !steps.includes(one)))
    note(
      `the step ${quoted(other.name)} calls the same function, and was not compared: omit --step to compare all`,
    );
  const atUnixMs = compareContext.parts.clock.nowMs();
  const routed = {
    ...shared,
    // Against a server, a missing export is as inconclusive as an empty one.
    files: lacksExport && hasServer ? { ...files, observed: [] } : files,
    atUnixMs,
    name,
    found,
    composition,
    pipeline,
    routes,
  };
  const results: SampleResult[] = [];
  const phases =
    options.includeCreation && !isDeleting(xr.object) ? [false, true] : [false];
  const cases = phases.flatMap((isCreation) =>
    steps.map((step) => ({ isCreation, step })),
  );
  for (const { isCreation, step } of cases) {
    const label = steps.length > 1 ? step.name : undefined;
    const at = pipeline.indexOf(step);
    const sample = await sampleOf(routed, step, edited[at], isCreation);
    if ("cause" in sample) {
      if (
        heldReason !== undefined &&
        sample.cause === "earlier-step" &&
        !isExplicit(options)
      ) {
        const problem = `an earlier step fails: ${sample.reason}`;
        results.push({
          kind: "unaffected",
          reason: heldNote(heldReason, problem),
        });
        break;
      }
      results.push({
        kind: "unusable",
        isCreation,
        reason: sample.reason,
        step: label,
      });
      continue;
    }
    const problem = await pinProblem(
      written[at] ?? step,
      edited[at],
      xr,
      shared,
    );
    if (problem !== null) note(problem);
    const missing =
      problem === null ? sample.missing : [problem, ...sample.missing];
    results.push({
      kind: "sample",
      sample: { ...sample, heldReason, missing, step: label },
    });
  }
  return results;
}

/** Returns the steps of the Composition's copy in `--new-composition`, if any, or what is wrong with it. */
function editedPipeline(
  original: KubernetesObject,
  found: ExportedXr,
  written: readonly Step[],
  compared: readonly Step[],
  { compareContext, files, newCompositions }: Shared,
): readonly Step[] | string {
  if (newCompositions === null) return [];
  const copies = newCompositions.filter(({ name }) => name === original.name);
  const [copy] = copies;
  if (copy === undefined || copies.length > 1)
    return `expected one ${namesOf([original])}, got ${namesOf(newCompositions)}`;
  const edited = readPipeline(copy, found, files);
  const problem = editProblem(
    { old: written, new: edited },
    compared.map(({ name }) => name),
    !isServer(compareContext.versions.new),
  );
  return problem ?? edited;
}

/** Returns why the step would run another module than the compared one, or null. */
async function pinProblem(
  step: Step,
  edited: Step | undefined,
  xr: KubernetesObject,
  { checkPinned, compareContext: { versions }, note, options }: Shared,
): Promise<string | null> {
  if (edited !== undefined && !isServer(versions.new))
    return await checkPinned(edited, xr, [versions.new]);
  if (!isWasmInput(step.input ?? undefined)) return null;
  if (isServer(versions.old))
    note(
      `the server got the config of the switched step ${quoted(step.name)}, so that config was not checked: pass the original in --composition, and the edited one in --new-composition`,
    );
  // With --module, the user asks for the steps that run any version.
  return options.module === undefined
    ? await checkPinned(step, xr, modulesOf(versions))
    : null;
}

function routesOf(steps: readonly Step[], shared: Shared): Map<string, Route> {
  const { compareContext, functions, note, options } = shared;
  const routes = new Map(findRoutes(steps, { ...options, functions }, note));
  const server = serverOf(compareContext.versions);
  for (const step of steps) {
    // function-wasm steps always run locally, regardless of the Functions file.
    if (isWasmInput(step.input ?? undefined))
      routes.set(step.functionName, { kind: "local" });
    // Both sides of a later step get the state that the server composes.
    else if (server !== undefined && callsServer(step, shared))
      routes.set(step.functionName, { kind: "remote", target: server.target });
  }
  return routes;
}

function callsServer(
  step: Pick<Step, "functionName">,
  { serverFunction }: Shared,
): boolean {
  return (
    serverFunction !== null &&
    matchesFunction(serverFunction, step.functionName)
  );
}

/** An XR that is selected by name is compared even if the rollout does not affect it. */
function isExplicit({ only, xrName }: CompositionOptions): boolean {
  return only !== undefined || xrName !== undefined;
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

/** Returns no steps for a Composition without a pipeline. */
function stepsOf({ root }: KubernetesObject): Step[] {
  const spec = path(root, "spec");
  return list(path(spec, "pipeline")).length === 0 ? [] : readSteps(spec);
}

async function readFunctions(
  location: string | undefined,
  search: Search,
): Promise<FunctionsFile | null> {
  if (location === undefined) return null;
  return await withFlagPrefix("--functions", async () =>
    functionsFile(await findObjects(location, FUNCTIONS, search), location),
  );
}
