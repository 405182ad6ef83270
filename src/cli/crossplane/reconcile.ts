/**
 * This folder holds Crossplane's rules, with one implementation each, for `render`, `module run`,
 * `module compare` and `validate`. It runs no function and reads no file: `../pipeline` does both.
 */
import type { JsonObject } from "@bufbuild/protobuf";

import type {
  Result,
  RunFunctionResponse,
  State,
} from "../../gen/run_function_pb.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import type { Observation } from "./observed.js";
import type { FoundXr } from "./xr/own-fields.js";

/** What Crossplane knows when it reconciles an XR or runs an Operation. */
export interface Reconcile extends FoundXr, Observation {
  /** If true, `xr` is the Operation. */
  readonly isOperation: boolean;
  /** The XR as functions see it. */
  readonly observedXr: JsonObject;
  /** The XRD, if it was given. */
  readonly definition: KubernetesObject | null;
  /** All objects that are known to exist in the cluster. */
  readonly objects: readonly KubernetesObject[];
}

/** What a pipeline returned. */
export interface PipelineOutput {
  readonly desired: State;
  /** Excludes a fatal result. */
  readonly results: readonly StepResult[];
  /** The final response of each step that returned one. */
  readonly responses: readonly StepResponse[];
}

/** A result and the step that returned it. */
export interface StepResult {
  readonly step: string;
  readonly result: Result;
}

/** A response and the step that returned it. */
export interface StepResponse {
  readonly step: string;
  readonly response: RunFunctionResponse;
}

/** Composed resources by their names in the pipeline. */
export type ResourcesByName = ReadonlyMap<string, JsonObject>;
