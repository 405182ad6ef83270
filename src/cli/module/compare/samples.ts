import type { JsonObject } from "@bufbuild/protobuf";

import type { Recording } from "../../files/recorded-requests.js";
import type { Unaffected } from "./unaffected.js";

/** A request that both modules are asked. */
export interface Sample {
  /** Of its composite resource. */
  readonly name: string;
  /** The id of its step, where the XR has several that run the module. */
  readonly step?: string | undefined;
  /** Where it was read. */
  readonly where: string;
  /** In protojson. */
  readonly request: JsonObject;
  readonly atUnixMs: number;
  /** Paths into `request` whose values are not those of the cluster. */
  readonly leftOut: readonly string[];
  /** What else the cluster's request would have, a sentence each. */
  readonly missing: readonly string[];
  /** What came of it in the cluster; null = it was made here. */
  readonly outcome: Recording["outcome"] | null;
}

/** A request that should have been compared. */
export interface Unusable extends Pick<Sample, "name" | "step"> {
  readonly reason: string;
}

/** What modules are compared on. */
export interface Samples {
  /** In order of name. */
  readonly samples: readonly Sample[];
  readonly unusable: readonly Unusable[];
  readonly unaffected: readonly Unaffected[];
  /** What a reader must know of all of them, a line each. */
  readonly remarks: readonly string[];
}

/** The options that choose among requests. */
export interface SampleChoice {
  readonly module?: string;
  readonly only?: readonly string[];
  readonly step?: string;
}
