/** The state and the results of selecting the exported XRs to compare. */
import type {
  KubernetesObject,
  TypeMeta,
} from "../../../../files/objects/kubernetes-object.js";
import type { KindOptions } from "../../../../pipeline/known-kinds.js";
import type { PipelineOptions } from "../../../../pipeline/pipeline-options.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import type {
  DeletedXr,
  PendingSample,
  SampleChoice,
  StoppedXr,
  Unusable,
} from "../../samples.js";
import type { ChangedXr } from "./changed-xr.js";
import type { CompositionFiles } from "./composition-files.js";
import type { CheckPinned } from "./pinned-module.js";
import type { Routing } from "./routes.js";
import type { IsCurrent } from "./unaffected.js";

/** Options for building requests from XRs and a Composition instead of a recording. */
export interface CompositionOptions
  extends KindOptions, SampleChoice, PipelineOptions {
  readonly xrs: readonly string[];
  readonly deployedXrs?: readonly string[];
  readonly xrName?: string;
  readonly xrd?: readonly string[];
  readonly composition: string;
  readonly newComposition?: string;
  readonly functions?: string;
  readonly includeCreation?: true;
}

/** State shared by the XRs. */
export interface Shared extends CompositionFiles, Routing {
  /** Null without `--new-composition`. */
  readonly newCompositions: readonly KubernetesObject[] | null;
  /** The Compositions whose XRs run the same on both sides. Empty if modules are compared. */
  readonly untouched: ReadonlySet<KubernetesObject>;
  readonly checkPinned: CheckPinned;
  readonly isCurrent: IsCurrent;
  /** The XR types of the Compositions. */
  readonly types: readonly TypeMeta[];
  readonly options: CompositionOptions;
  /** Its `definition` is the XRD of the XR's own kind. */
  readonly files: RequestFiles;
}

/** An XR with its old Composition. */
export interface Subject extends ChangedXr {
  readonly name: string;
  readonly composition: KubernetesObject;
}

/** An XR that is selected by name is compared even if the rollout does not affect it. */
export function isSelected({ only, xrName }: CompositionOptions): boolean {
  return only !== undefined || xrName !== undefined;
}

export type SampleResult =
  | { readonly kind: "sample"; readonly sample: PendingSample }
  | ({ readonly kind: "deleted" } & Omit<DeletedXr, "name">)
  | { readonly kind: "other-composition" }
  | { readonly kind: "other-module" }
  | { readonly kind: "unaffected"; readonly reason: string }
  | ({ readonly kind: "stopped" } & Omit<StoppedXr, "name">)
  | ({ readonly kind: "unusable" } & Omit<Unusable, "name">);

export function unusable(reason: string): SampleResult {
  return { kind: "unusable", reason };
}
