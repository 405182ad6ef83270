import { basename } from "node:path";

import type { JsonObject } from "@bufbuild/protobuf";

import {
  AdmissionError,
  compositeFromJson,
} from "../../../../../admission/index.js";
import { locationOf } from "../../../../../common/describe-source.js";
import { listed, quoted } from "../../../../../common/errors.js";
import type { ModuleSource } from "../../../../../common/ports.js";
import type { FoundModule } from "../../../../common/find-module.js";
import { FileError } from "../../../../files/error.js";
import { objectOrEmpty } from "../../../../files/objects/fields.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import { packageName } from "../../../../files/objects/package-name.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { CompareContext } from "../../context.js";
import type { PipelineStep } from "../../pipelines.js";
import type { SampleChoice } from "../../samples.js";
import { modulesOf } from "../../versions.js";

/**
 * Finds the step that runs the old module for an XR. Returns `none` if the XR runs only other
 * modules, and `unknown` if a step may run it under another name.
 */
export async function findStep(
  pipeline: readonly PipelineStep[],
  xr: KubernetesObject,
  { module, step: name }: SampleChoice,
  compareContext: CompareContext,
): Promise<PipelineStep | "none" | "unknown"> {
  const modules = modulesOf(compareContext.versions);
  // If <old> is a server, a switched step can only name the other side.
  const [old] = modules;
  const namesOfSteps = (steps: readonly Step[]) =>
    listed(steps.map((step) => quoted(step.name)));
  const digests = modules.map(({ found }) => found.module.digest);
  const ours = pipeline.filter((step) => {
    if (step.isSkipped) return false;
    const converted = step.module;
    if (converted === undefined) return isWasmInput(step.input ?? undefined);
    return (
      step.name === name || digests.includes(converted.found.module.digest)
    );
  });
  const candidates = ours.filter((step) => step.name === (name ?? step.name));
  if (candidates.length === 0 && ours.length > 0)
    throw new FileError(
      "file-invalid",
      `--step: expected ${namesOfSteps(ours)}, got ${quoted(name ?? "")}`,
    );
  const isOnlyOne = candidates.length === 1 && module === undefined;
  const found: PipelineStep[] = [];
  let mayRunOld = false;
  for (const step of candidates) {
    // Accept a sole candidate step without `module.from`, because the Composition may already name
    // the new module at another location.
    const isStatic = !objectOrEmpty(step.input?.["module"])["from"];
    if (isOnlyOne && isStatic) return step;
    if (step.module !== undefined) {
      found.push(step);
      continue;
    }
    const source = await sourceOf(step.input ?? {}, xr, compareContext);
    if (source === null) continue;
    // If <old> is a file, its registry is unknown, so any OCI source may refer to the same module.
    const isUnknown = !old?.ref && source.type === "OCI";
    if ((isOnlyOne && isUnknown) || matchesModule(source, old, module))
      found.push(step);
    // A copy of a module file may have any name.
    if (module === undefined)
      mayRunOld ||= isUnknown || (isStatic && source.type === "Path");
  }
  if (found.length < 2) return found[0] ?? (mayRunOld ? "unknown" : "none");
  throw new FileError(
    "file-invalid",
    `--composition: expected one step that runs ${(old ?? compareContext.versions.old).name}, got ${namesOfSteps(found)}: choose one with --step`,
  );
}

export function matchesModule(
  source: ModuleSource,
  old: FoundModule | undefined,
  module: string | undefined,
): boolean {
  if (module !== undefined)
    return [module, packageName(module)].includes(locationOf(source));
  if (old === undefined) return false;
  switch (source.type) {
    case "OCI":
      return source.ref.location === old.ref?.location;
    case "HTTP":
      return source.digest === old.found.module.digest;
    case "Path":
      return basename(source.path) === basename(old.name);
  }
}

/** Returns null if the step runs no module for this XR. */
export async function sourceOf(
  input: JsonObject,
  { object }: KubernetesObject,
  { parts: { admission, logger } }: CompareContext,
): Promise<ModuleSource | null> {
  const admitted = admission.readInput(input);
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
