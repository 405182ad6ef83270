import type { JsonObject } from "@bufbuild/protobuf";

import type {
  RunFunctionRequest,
  RunFunctionResponse,
} from "../../../gen/run_function_pb.js";
import type { ResourcesByName } from "../../crossplane/reconcile.js";
import type { XrStyle } from "../../crossplane/xr/own-fields.js";
import type { Recording } from "../../files/requests/recorded-requests.js";
import type { SwitchedStep } from "../shared/switch-warnings.js";
import type { Pipelines } from "./pipelines.js";

/** A request that is sent to both versions. */
export interface Sample {
  /** The name of its XR, or the file of a plain request. */
  readonly name: string;
  /** The step's ID or name, if several steps of the XR run the module. */
  readonly step?: string | undefined;
  /** Whether it is the request with which the XR would be created. */
  readonly isCreation?: boolean | undefined;
  /** At creation, the identities of the XR's exported objects. */
  readonly absent?: ReadonlySet<string> | undefined;
  /** The file location that the request was read from. */
  readonly where: string;
  /** The values of `--xr` and `--xr-name` that select its XR, if that is from `--xrs`. */
  readonly exportedXr?: { readonly file: string; readonly name: string };
  /** The request in protojson. Without a compared step, it has the output of the shared steps. */
  readonly request: JsonObject;
  /** The request of the new version, if its step or its XR is edited. */
  readonly newRequest?: JsonObject | undefined;
  /** The credentials and required resources of the earlier steps, for redaction. */
  readonly suppliedEarlier?: readonly RunFunctionRequest[];
  /** Equal for the requests of one step of one Composition. Undefined if the step is unknown. */
  readonly stepKey?: string | undefined;
  /** Whether the exported XR shows that its pipeline succeeds in the cluster. */
  readonly isSynced?: boolean;
  /**
   * Whether the export is what the release starts from, so that a loss or a rejection counts even if
   * both sides have it. The old side is not what the cluster runs if a pull request also edits the
   * XRD or another input of both sides, or promotes the XR.
   */
  readonly isBaseline?: boolean;
  /** Whether the exported XR shows that it already fails in the cluster. */
  readonly isBroken?: boolean;
  /** Whether the gate's pull request creates the XR, so that a failure counts even if both sides have it. */
  readonly isNew?: boolean;
  /** Why the XR may run another revision. Its state in the cluster then shows nothing about this one. */
  readonly heldReason?: string | undefined;
  /** Whether only the new Composition's labels match its revision selector. */
  readonly isPromoted?: boolean;
  /** Whether it is the second sample of a changed XR, with the pipeline that it runs until a promotion. */
  readonly isBeforePromotion?: boolean;
  /** Whether it is reported only if it does not fit its export, and otherwise as unaffected. */
  readonly isUntouched?: boolean;
  /** Undefined if only the request is known. */
  readonly pipelines?: Pipelines;
  readonly style: XrStyle;
  readonly atUnixMs: number;
  /** Paths in `request` whose values are redacted or missing. */
  readonly leftOut: readonly string[];
  /**
   * One message for each other kind of data that the request lacks, compared with the request in
   * the cluster.
   */
  readonly missing: readonly string[];
  /** The outcome in the cluster; null = the request was built locally. */
  readonly outcome: Recording["outcome"] | null;
  /** Whether the request stands for one call instead of an XR, so its requirements may stay unmet. */
  readonly isSingleCall?: true;
}

/** A sample of an exported XR, before its earlier steps have run. */
export interface PendingSample extends Omit<
  Sample,
  "newRequest" | "request" | "suppliedEarlier"
> {
  readonly pipelines: Pipelines;
  /** Whether `--new-composition` has its own version of the compared step. */
  readonly hasEditedStep: boolean;
  /** Whether the user has selected the XR by name. */
  readonly isSelected: boolean;
}

/** A request that should be compared but cannot be. */
export interface Unusable extends Pick<Sample, "isCreation" | "name" | "step"> {
  readonly reason: string;
  /** Whether a step fails here for an XR that is Synced. */
  readonly contradictsExport?: boolean;
}

/** An XR from a cluster whose XRD makes the API server reject Crossplane's writes to it. */
export interface StoppedXr {
  readonly name: string;
  readonly reason: string;
  /** Why it does not fail, or null if it does. */
  readonly exemption: Exemption | null;
}

/** An exported XR whose file the pull request deletes. */
export interface DeletedXr extends Pick<Sample, "missing" | "name"> {
  readonly resources: ResourcesByName;
}

export type Exemption = "paused" | "deleting" | "not-synced" | "manual";

/** The requests selected for a comparison. */
export interface Samples<T = Sample> {
  /** Sorted by name. */
  readonly samples: readonly T[];
  readonly unusable: readonly Unusable[];
  readonly unaffected: readonly Unaffected[];
  /** These XRs may also be in the other lists. */
  readonly stopped?: readonly StoppedXr[];
  readonly deleted?: readonly DeletedXr[];
  /** One-line notes that apply to the whole comparison. */
  readonly notes: readonly string[];
  readonly replacement?: ReplacedSteps | undefined;
}

/** The steps that `module push --replace` would switch. */
export interface ReplacedSteps {
  readonly functionName: string;
  readonly steps: readonly SwitchedStep[];
  /** Those of Compositions without a sample, as `<Composition>/<step>`. */
  readonly notCompared: readonly string[];
}

/** The options that select requests. */
export interface SampleChoice {
  readonly function?: string;
  readonly module?: string;
  readonly only?: readonly string[];
  readonly step?: string;
}

/** An XR that is listed in the report but not compared. */
export interface Unaffected {
  readonly name: string;
  readonly reason: string;
}

/** @param obstacle why the gate could not check the XR against its export */
export function untouchedReason(obstacle: string | null = null): string {
  const reason = "its Composition is not changed";
  return obstacle === null
    ? reason
    : `${reason}, and it was not checked against its export: ${obstacle}`;
}

/**
 * The fields of a response that are compared. A request's desired state and context also fit this
 * type.
 */
export type ComparedResponse = Partial<
  Pick<
    RunFunctionResponse,
    | "conditions"
    | "context"
    | "desired"
    | "meta"
    | "output"
    | "requirements"
    | "results"
  >
>;

/** Splits the name of an XR's sample, which is `kind/namespace/name` or `kind/name`. */
export function parseXrName(text: string): { name: string; namespace: string } {
  const [name = "", namespace = ""] = text.split("/").slice(1).reverse();
  return { name, namespace };
}
