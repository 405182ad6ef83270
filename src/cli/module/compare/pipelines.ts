/** The old and the new pipeline of an exported XR. */
import { quoted } from "../../../common/errors.js";
import type { FoundModule } from "../../common/find-module.js";
import type { Step } from "../../pipeline/composition.js";
import type { Route } from "../../pipeline/functions.js";
import type { RenderInputs } from "../../pipeline/inputs.js";
import type { Both, Side } from "./sides.js";

export interface Pipelines {
  /** The data from which each side's requests are built. They differ only by `xrEdits`. */
  readonly inputs: Both<RenderInputs>;
  /** The XR's fields that its file or its XRD changes, on the new side only. */
  readonly xrEdits: readonly XrEdit[];
  /** Whether the XR moves to these pipelines, so that its export is the result of another. */
  readonly isMoved: boolean;
  /** The first steps, which both sides share. They run once. */
  readonly earlier: readonly PipelineStep[];
  /** The remaining steps of each side. */
  readonly steps: Both<readonly PipelineStep[]>;
  /** Whether `steps` start with the step of `<old>` and `<new>`, which is then compared alone first. */
  readonly startsWithComparedStep: boolean;
  /** Whether an earlier step did not run or lacked data, so that the remaining ones lack input. */
  readonly lacksInput: boolean;
}

/** A field of the XR or of the context that differs between the sides. */
export interface FieldEdit {
  readonly path: readonly (number | string)[];
  readonly change: "added" | "changed" | "removed";
}

export interface XrEdit extends FieldEdit {
  readonly source: "file" | "xrd";
  /** Whether the file omits a field, and nothing shows whether the XRD has a default for it. */
  readonly mayBeDefault?: boolean;
}

/** Starts a message about a moved XR. */
export const MOVE_TEXT = "its file or its XRD moves it to";

export interface PipelineStep extends Step {
  readonly route: Route;
  /** The module that runs instead of the one in the Input. */
  readonly module: FoundModule | undefined;
  /** The packages that `--functions` lists for the step's function. */
  readonly packages: readonly string[];
  /** How the step differs from the other side's, or null. */
  readonly change: "added" | "edited" | "moved" | "removed" | null;
  /** Whether it runs `<old>` or `<new>`. */
  readonly isCompared: boolean;
  /** Whether `--skip-function` names its function. */
  readonly isSkipped: boolean;
}

export function hasRoute({ route }: PipelineStep): boolean {
  return route.kind !== "unavailable";
}

/** The steps of one side after the compared one. */
export function laterSteps({ steps }: Pipelines, side: Side): PipelineStep[] {
  return steps[side].slice(1);
}

/** Why the requests of the steps after this one are not those of the cluster. */
export function earlierStepText({ name }: Step): string {
  return `the step ${quoted(name)} uses another function and was not run: pass --target, --function-module or --functions, or --skip-function if the later steps do not need it`;
}
