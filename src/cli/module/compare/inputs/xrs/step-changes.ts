/** Finds the steps in which two pipelines differ. */
import { isDeepStrictEqual } from "node:util";

import type { Step } from "../../../../pipeline/composition.js";
import {
  hasRoute,
  type Pipelines,
  type PipelineStep,
} from "../../pipelines.js";
import { type Both, mapSides, SIDES } from "../../sides.js";
import {
  isModule,
  serverOf,
  type Version,
  type Versions,
} from "../../versions.js";

export type SplitPipelines = Pick<
  Pipelines,
  "earlier" | "startsWithComparedStep" | "steps"
>;

/** What a release changes for one XR. */
export interface Release extends Pick<Pipelines, "isMoved" | "xrEdits"> {
  /** The whole pipelines. */
  readonly steps: Both<readonly PipelineStep[]>;
  readonly isPromoted: boolean;
}

/**
 * Splits two pipelines into the steps that they share and those that each side runs. Returns null if
 * the release changes nothing, and they have no module.
 * @param compared the step that runs `<old>` and `<new>`, if they are given
 */
export function splitPipelines(
  release: Release,
  compared: Step | null,
  versions: Versions,
): SplitPipelines | null {
  const withVersion = (step: PipelineStep, version: Version): PipelineStep =>
    step.name === compared?.name
      ? {
          ...step,
          isCompared: true,
          module: isModule(version) ? version : undefined,
        }
      : step;
  const steps = withChanges(
    mapSides(release.steps, (own, side) =>
      own.map((step) => withVersion(step, versions[side])),
    ),
  );
  // Against a server, the earlier steps run unswitched, even if they call that server too.
  const start =
    serverOf(versions) === undefined
      ? countSharedSteps({ ...release, steps })
      : firstIndex(steps.old, (one) => one.isCompared);
  if (start === null) return null;
  return {
    earlier: steps.old.slice(0, start),
    steps: mapSides(steps, (own) => own.slice(start)),
    startsWithComparedStep: SIDES.every(
      (side) => steps[side][start]?.isCompared,
    ),
  };
}

/** Returns null if there is nothing to compare. */
function countSharedSteps({
  isMoved,
  isPromoted,
  steps,
  xrEdits,
}: Release): number | null {
  const changed = firstDifference(steps);
  if (xrEdits.length > 0 || isMoved) {
    // The XR changes, so no step that runs is known to work for it.
    const firstRun = firstIndex(steps.old, hasRoute) ?? 0;
    return Math.min(changed ?? firstRun, firstRun);
  }
  const start = changed ?? firstIndex(steps.old, runsModule);
  // A promoted XR moves to this pipeline, so all of it must run.
  return start ?? (isPromoted ? steps.old.length : null);
}

function firstIndex(
  steps: readonly PipelineStep[],
  matches: (step: PipelineStep) => boolean,
): number | null {
  const index = steps.findIndex(matches);
  return index === -1 ? null : index;
}

function runsModule({ route }: PipelineStep): boolean {
  return route.kind === "local" || route.kind === "module";
}

/** Sets each step's `change`. A step keeps its identity through its name. */
function withChanges(
  pipelines: Both<readonly PipelineStep[]>,
): Both<PipelineStep[]> {
  return mapSides(pipelines, (own, side) => {
    const other = pipelines[side === "old" ? "new" : "old"];
    const unpaired = side === "old" ? "removed" : "added";
    return own.map((step) => {
      const counterpart = other.find(({ name }) => name === step.name);
      if (counterpart === undefined) return { ...step, change: unpaired };
      if (
        step.isCompared ||
        !isDeepStrictEqual(definitionOf(step), definitionOf(counterpart))
      )
        return { ...step, change: "edited" };
      const isMoved = !isDeepStrictEqual(
        sharedStepsBefore(step, own, other),
        sharedStepsBefore(counterpart, other, own),
      );
      return { ...step, change: isMoved ? "moved" : null };
    });
  });
}

/** The index of the first changed step of either pipeline, or null if they are equal. */
function firstDifference(steps: Both<readonly PipelineStep[]>): number | null {
  const indexes = SIDES.map((side) =>
    firstIndex(steps[side], ({ change }) => change !== null),
  ).filter((at) => at !== null);
  return indexes.length === 0 ? null : Math.min(...indexes);
}

function definitionOf(step: Step): Step {
  const {
    credentials,
    functionName,
    input,
    name,
    requiredResources,
    requiredSchemas,
  } = step;
  return {
    credentials,
    functionName,
    input,
    name,
    requiredResources,
    requiredSchemas,
  };
}

/** The names of the steps before `step` that the other pipeline has too. */
function sharedStepsBefore(
  step: PipelineStep,
  own: readonly PipelineStep[],
  other: readonly PipelineStep[],
): Set<string> {
  const names = own.slice(0, own.indexOf(step)).map(({ name }) => name);
  return new Set(
    names.filter((name) => other.some((one) => one.name === name)),
  );
}
