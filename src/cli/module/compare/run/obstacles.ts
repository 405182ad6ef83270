/** Finds the steps that cannot run here. */
import { listed, quoted } from "../../../../common/errors.js";
import type { RenderInputs } from "../../../pipeline/inputs.js";
import type { CompareContext } from "../context.js";
import {
  credentialsWithoutSecret,
  needsSecretText,
} from "../inputs/credentials.js";
import {
  isUnpredictable,
  mayBeAutoReady,
  onlySetsContext,
} from "../known-functions.js";
import { hasRoute, type Pipelines, type PipelineStep } from "../pipelines.js";
import { failedReplay, type StepsRun } from "./steps.js";
import { type Unmet, unmetText } from "./unmet.js";

/** Why steps cannot run here, by their names. Both sides skip them, so that they stay comparable. */
export type Obstacles = Map<string, string>;

/** The obstacles that are known before a step runs. */
export function knownObstacles(
  steps: readonly PipelineStep[],
  inputs: RenderInputs,
  { needs }: CompareContext,
): Obstacles {
  const obstacles: Obstacles = new Map();
  for (const step of steps) {
    const secrets = credentialsWithoutSecret(step, inputs);
    const [secret] = secrets;
    if (!hasRoute(step)) obstacles.set(step.name, whyNoRoute(step));
    else if (secret !== undefined) {
      obstacles.set(step.name, `it ${needsSecretText(secret)}`);
      needs.push({ secrets });
    }
  }
  return obstacles;
}

export function whyNoRoute(step: PipelineStep): string {
  if (step.isSkipped) return "--skip-function skips it";
  const reason = `it uses ${quoted(step.functionName)}: pass --target or --function-module`;
  return mayBeAutoReady(step)
    ? `${reason}, or --functions if its package is function-auto-ready`
    : reason;
}

/** Records a module that failed for lack of a network or a registry login. Returns whether one did. */
export function addObstacle(run: StepsRun, obstacles: Obstacles): boolean {
  const failed = failedReplay(run);
  if (failed === undefined) return false;
  const { calls, explanation, step } = failed;
  if (calls.length > 0)
    obstacles.set(step.name, run.redact(`it ${callsText(calls)}`));
  else if (explanation.code === "registry-auth-failed")
    obstacles.set(
      step.name,
      "its registry requires authentication: use docker login",
    );
  else return false;
  return true;
}

/**
 * Records an unchanged later step that fails in the deployed pipeline, if it lacks a required
 * resource or the output of a step that did not run. Returns whether it does.
 */
export function addMissingInput(
  { failure, requests }: StepsRun,
  { unmet }: Unmet,
  { earlier, steps }: Pipelines,
  obstacles: Obstacles,
): boolean {
  const at = steps.old.findIndex(({ name }) => name === requests.at(-1)?.step);
  const step = steps.old[at];
  if (failure?.code !== "pipeline-fatal" || step?.change !== null) return false;
  // In equal pipelines, no step is a later one.
  if ([...steps.old, ...steps.new].every(({ change }) => change === null))
    return false;
  const absent = [...earlier, ...steps.old.slice(0, at)]
    .filter((one) => isUnpredictable(one) || onlySetsContext(one))
    .find((one) => !hasRoute(one) || obstacles.has(one.name));
  if (unmet.length > 0) obstacles.set(step.name, `it ${unmetText(unmet)}`);
  else if (absent !== undefined)
    obstacles.set(
      step.name,
      `it fails without the step ${quoted(absent.name)} (${obstacles.get(absent.name) ?? whyNoRoute(absent)})`,
    );
  else return false;
  return true;
}

export function callsText(hosts: readonly string[]): string {
  return `calls ${listed(hosts)}: --allow-egress sends such requests`;
}
