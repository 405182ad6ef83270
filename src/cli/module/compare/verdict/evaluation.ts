/** A comparison of two sides, before the rules of `verdict.ts` are applied to it. */
import { create } from "@bufbuild/protobuf";

import { type State, StateSchema } from "../../../../gen/run_function_pb.js";
import type { Reconcile } from "../../../crossplane/reconcile.js";
import { mayChange } from "../known-functions.js";
import { laterSteps, type PipelineStep } from "../pipelines.js";
import type { Round } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import { type Both, mapSides } from "../sides.js";

export interface Evaluation {
  readonly sample: Sample;
  /** The first round. */
  readonly round: Round;
  /** Whether the round has the responses of the compared step, or of each side's whole pipeline. */
  readonly scope: "step" | "pipeline";
  readonly reconcile: Reconcile;
}

/** The steps that would still run after the new side's response. Null if the pipeline is unknown. */
export function stepsNotRun({
  round,
  sample: { pipelines },
  scope,
}: Evaluation): PipelineStep[] | null {
  if (pipelines === undefined || pipelines.lacksInput) return null;
  return scope === "step"
    ? laterSteps(pipelines, "new")
    : (round.new.skipped ?? []).map(({ step }) => step);
}

/** Whether no step that did not run may compose or change a resource. */
export function isFinal(resourceName: string, evaluation: Evaluation): boolean {
  const steps = stepsNotRun(evaluation);
  return (
    steps !== null &&
    !steps.some((step) => mayChange(step, resourceName, evaluation.reconcile))
  );
}

export function desiredStates({ round }: Evaluation): Both<State> {
  return mapSides(round, (run) => create(StateSchema, run.response.desired));
}
