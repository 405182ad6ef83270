import { basename } from "node:path";

import { create, type JsonObject, toJson } from "@bufbuild/protobuf";

import { AdmissionError, compositeFromJson } from "../../../admission/index.js";
import { locationOf } from "../../../common/describe-source.js";
import { escaped, listed, quoted } from "../../../common/errors.js";
import { logXrOf } from "../../../function/index.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../gen/run_function_pb.js";
import type { ModuleSource } from "../../../common/ports.js";
import { pathBelow } from "../../../function/recording/index.js";
import { FileError } from "../../files/error.js";
import {
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
} from "../../files/fields.js";
import {
  type KubernetesObject,
  namesOf,
  readObjects,
} from "../../files/kubernetes-object.js";
import { namingFlag } from "../../files/naming-flag.js";
import { packageName } from "../../files/package-name.js";
import { onlyOf } from "../../files/recorded-requests.js";
import { yamlFilesBelow } from "../../files/text.js";
import type { Pair } from "../../common/options.js";
import {
  chooseComposition,
  fits,
  readPipeline,
  type Step,
} from "../../render/composition.js";
import { uidOf } from "../../render/identity.js";
import {
  byResourceName,
  readContext,
  type RenderInputs,
} from "../../render/inputs.js";
import { runPipeline } from "../../render/pipeline.js";
import { compare } from "../../render/requirements.js";
import { replay } from "../../../runtime/replay.js";
import { isOurs } from "../../files/steps.js";
import { readPool } from "../run/request.js";
import type { Bench } from "./rounds.js";
import type { Sample, SampleChoice, Samples } from "./samples.js";
import type { Version } from "./versions.js";
import { fromBinary } from "../../../util/protobuf-decode.js";

/** The options that describe requests where none is recorded. */
export interface XrOptions extends SampleChoice {
  readonly xrs: readonly string[];
  readonly composition: string;
  readonly step?: string;
  readonly observed?: string;
  readonly context?: readonly Pair[];
}

/**
 * What the step of the old module would be asked for each composite resource, as `render` makes it.
 * @throws FileError file-unreadable, file-invalid also when there is none
 */
export async function compositionSamples(
  options: XrOptions,
  bench: Bench,
): Promise<Samples> {
  const compositions = await namingFlag("--composition", () =>
    readCompositions(options.composition),
  );
  const xrs = await namingFlag("--xrs", () => readXrs(options.xrs));
  const owned = await namingFlag("--observed", () =>
    readByOwner(options.observed),
  );
  const context = await readContext({
    contextFiles: [],
    contextValues: options.context ?? [],
  });
  const remarks = new Set<string>();
  const pool = bench.pool ?? (await readPool([], (line) => remarks.add(line)));
  const atUnixMs = bench.parts.clock.nowMs();
  const samples: Sample[] = [];
  const unusable: { name: string; reason: string }[] = [];
  const ofOthers: string[] = [];
  const withoutStep: string[] = [];
  for (const { name, xr } of onlyOf(xrs, options.only ?? [])) {
    if (!compositions.some((one) => fits(one, xr))) {
      ofOthers.push(name);
      continue;
    }
    const composition = chooseComposition(
      compositions,
      options.composition,
      xr,
    );
    const pipeline = readPipeline(composition, xr);
    const step = await findStep(pipeline, xr, options, bench);
    if (step === undefined) {
      withoutStep.push(name);
      continue;
    }
    if (options.step === undefined && options.module === undefined) {
      const source = await sourceOf(step, xr, bench).catch(() => null);
      const versions = Object.values(bench.versions);
      if (source && !versions.some((one) => isMeant(source, one, undefined)))
        remarks.add(
          `${escaped(locationOf(source), 1_000)} of the step ${quoted(step.name)} was taken for the old module`,
        );
    }
    const earlier = pipeline.slice(0, pipeline.indexOf(step));
    for (const other of earlier.filter((one) => !runsModule(one)))
      remarks.add(
        `the step ${quoted(other.name)} is another function's and was not run: what it adds is in no request here, and in those of a recording`,
      );
    if (bench.pool === null && step.requiredResources.size > 0)
      remarks.add(
        `the step ${quoted(step.name)} requires resources, and got none: give them with --required-resources`,
      );
    const made = await lastRequest(
      {
        ...{
          xr,
          composition,
          context,
          pool,
          isOperation: false,
          targets: null,
        },
        isLegacy: path(xr.root, "spec", "compositionRef").value !== undefined,
        steps: [
          ...earlier.filter(runsModule),
          { ...step, functionName: COMPARED },
        ],
        observed: byResourceName(owned.get(uidOf(xr)) ?? []),
        credentialData: new Map(step.credentials.map((one) => [one, {}])),
      },
      atUnixMs,
      bench,
    );
    const leftOut = step.credentials.map((one) =>
      pathBelow("credentials", one.name),
    );
    if (typeof made === "string") unusable.push({ name, reason: made });
    else
      samples.push({
        ...{ name, atUnixMs, leftOut, outcome: null },
        where: xr.root.where,
        request: made,
      });
  }
  const passedOver = [
    ...passing(
      ofOthers,
      `${namesOf(compositions)} is not for their apiVersion and kind, or they select another`,
    ),
    ...passing(
      withoutStep,
      `no step is known to run ${escaped(options.module ?? bench.versions.old.name, 1_000)} for them (--step and --module choose)`,
    ),
  ];
  if (samples.length + unusable.length > 0)
    return { samples, unusable, remarks: [...remarks, ...passedOver] };
  throw new FileError(
    "file-invalid",
    `--xrs: ${["expected composite resources to compare, got none", ...passedOver].join("; ")}`,
  );
}

function passing(names: readonly string[], why: string): string[] {
  return names.length === 0
    ? []
    : [`passed over, for ${why}: ${listed(names, 3)}`];
}

async function readCompositions(location: string): Promise<KubernetesObject[]> {
  const objects = await readObjects(location);
  const found = objects.filter(({ kind }) => kind === "Composition");
  if (found.length > 0) return found;
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: expected a Composition, got ${namesOf(objects) || "nothing"}`,
  );
}

/** In order of name; of two with one name the later counts. */
async function readXrs(locations: readonly string[]) {
  const found = new Map<string, { name: string; xr: KubernetesObject }>();
  for (const location of locations)
    for (const file of await yamlFilesBelow(location))
      for (const xr of await readObjects(file)) {
        const name = logXrOf(xr.kind, xr.namespace, xr.name) ?? "";
        found.set(`${xr.apiVersion} ${name}`, { name, xr });
      }
  return [...found.values()].sort((a, b) => compare(a.name, b.name));
}

/** Composed resources by the UID of the composite resource that controls them. */
async function readByOwner(
  location: string | undefined,
): Promise<ReadonlyMap<string, KubernetesObject[]>> {
  const owned = new Map<string, KubernetesObject[]>();
  if (location === undefined) return owned;
  for (const object of await readObjects(location)) {
    const owner = list(path(object.root, "metadata", "ownerReferences")).find(
      (one) => member(one, "controller").value === true,
    );
    if (owner === undefined) continue;
    const uid = optionalText(member(owner, "uid"));
    owned.set(uid, [...(owned.get(uid) ?? []), object]);
  }
  if (owned.size > 0) return owned;
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: expected composed resources whose metadata.ownerReferences say whose they are, as kubectl get prints them, got none`,
  );
}

function runsModule({ input }: Step): boolean {
  return isOurs(input ?? undefined);
}

/** The step that runs the old module for a composite resource; undefined = none does. */
async function findStep(
  pipeline: readonly Step[],
  xr: KubernetesObject,
  { module, step: name }: XrOptions,
  bench: Bench,
): Promise<Step | undefined> {
  const { old } = bench.versions;
  const namesOfSteps = (steps: readonly Step[]) =>
    listed(steps.map((step) => quoted(step.name)));
  const ours = pipeline.filter(runsModule);
  const candidates = ours.filter((step) => step.name === (name ?? step.name));
  if (candidates.length === 0 && ours.length > 0)
    throw new FileError(
      "file-invalid",
      `--step: expected ${namesOfSteps(ours)}, got ${quoted(name ?? "")}`,
    );
  const isOnlyOne = candidates.length === 1 && module === undefined;
  const found: Step[] = [];
  for (const step of candidates) {
    // The Composition may name the new module already, in another place.
    if (isOnlyOne && !objectOrEmpty(step.input?.["module"])["from"])
      return step;
    const source = await sourceOf(step, xr, bench);
    if (source === null) continue;
    // Nothing says in which registry a file is.
    const isUnknown = isOnlyOne && old.ref === null && source.type === "OCI";
    if (isUnknown || isMeant(source, old, module)) found.push(step);
  }
  if (found.length < 2) return found[0];
  throw new FileError(
    "file-invalid",
    `--composition: expected one step that runs ${old.name}, got ${namesOfSteps(found)}: choose one with --step`,
  );
}

function isMeant(
  source: ModuleSource,
  old: Version,
  module: string | undefined,
): boolean {
  if (module !== undefined)
    return [module, packageName(module)].includes(locationOf(source));
  switch (source.type) {
    case "OCI":
      return source.ref.location === old.ref?.location;
    case "HTTP":
      return source.digest === old.found.module.digest;
    case "Path":
      return basename(source.path) === basename(old.name);
  }
}

/** Null = the step runs no module for it. */
async function sourceOf(
  { input }: Step,
  { object }: KubernetesObject,
  { parts: { admission, logger } }: Bench,
): Promise<ModuleSource | null> {
  const admitted = admission.readInput(input ?? {});
  if (admitted.module.kind === "static") return admitted.module.source;
  try {
    const chosen = await admission.chooseSource(
      admitted,
      compositeFromJson(object),
      logger,
    );
    return chosen.kind === "empty" ? null : chosen.source;
  } catch (thrown) {
    if (thrown instanceof AdmissionError && REFUSED_CHOICES.has(thrown.code))
      return null;
    throw thrown;
  }
}

const REFUSED_CHOICES = new Set([
  "from-invalid",
  "from-unset",
  "pull-refused",
  "source-refused",
  "spend-refused",
]);

/** What the function of the compared step is called here; no other has that name. */
const COMPARED = "";

/** Runs the steps before the last one, and returns that one's request in protojson, or why it has none. */
async function lastRequest(
  inputs: RenderInputs,
  atUnixMs: number,
  { parts }: Bench,
): Promise<JsonObject | string> {
  let request: JsonObject = {};
  const { failure } = await runPipeline(inputs, {
    async call(functionName, bytes) {
      if (functionName === COMPARED) {
        request = objectOrEmpty(
          toJson(
            RunFunctionRequestSchema,
            fromBinary(RunFunctionRequestSchema, bytes),
          ),
        );
        return create(RunFunctionResponseSchema);
      }
      const { calls, response } = await replay(
        bytes,
        { atUnixMs, seed: 0 },
        parts,
      );
      if (calls.length > 0) throw new Error(`it calls ${listed(calls)}`);
      return response;
    },
    close: () => Promise.resolve(),
  });
  return failure?.message ?? request;
}
