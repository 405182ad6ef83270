/** Finds the steps that cannot run here. */
import { listed, quoted } from "../../../../common/errors.js";
import type { RenderInputs } from "../../../pipeline/inputs.js";
import type { CompareContext } from "../context.js";
import {
  credentialsWithoutSecret,
  needsSecretText,
} from "../inputs/credentials.js";
import { hasRoute, type PipelineStep } from "../pipelines.js";
import { failedReplay, type StepsRun } from "./steps.js";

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

export function whyNoRoute({ functionName, isSkipped }: PipelineStep): string {
  return isSkipped
    ? "--skip-function skips it"
    : `it uses ${quoted(functionName)}: pass --target or --function-module`;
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

export function callsText(hosts: readonly string[]): string {
  return `calls ${listed(hosts)}: --allow-egress sends such requests`;
}
