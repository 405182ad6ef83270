/** The requests of the series. */
import type { Json } from "../../request.js";
import { type Chunks, encodeStruct, field } from "../encode.js";
import { encodeRequest } from "../request.js";
import { objectOf, type Tree, treeOf } from "../tree.js";
import { TAG } from "./guest.js";

/** The Input names the module of a pinned step, and the XR that of the others. */
export type Step = "pinned" | "tenant" | "restricted";

export interface StepCall {
  readonly step: Step;
  /** An OCI source has `ref`, and an HTTP source has `url`. */
  readonly module: Readonly<Record<string, string>>;
  /** Makes the XR's name and the request's tag unique. */
  readonly index?: number;
  readonly kind?: string;
  readonly namespace?: string;
  /** Rules for the response, in Cedar. */
  readonly rules?: string | undefined;
  /** Further fields of the XR's spec. The Input's `configFrom` reads `config`. */
  readonly spec?: Readonly<Record<string, Tree>> | undefined;
  /** The State that earlier steps have composed. */
  readonly desired?: Chunks | undefined;
  readonly pullSecret?: Buffer;
}

const PULL_RULES = `
  permit (principal, action == Action::"pullModule", resource);
  permit (principal, action == Action::"spendCredential", resource);`;

/** A Composition may raise the profile's limits, and the defaults would refuse a large response early. */
const PROFILE_LIMITS = { resources: 100_000, addedData: "4Mi" };

export function stepRequest(call: StepCall): Buffer {
  const { index = 0, kind = "App", namespace = "team-a" } = call;
  const tag = String(index).padStart(TAG.length, "0");
  const xr = objectOf({
    apiVersion: "example.org/v1",
    kind,
    metadata: treeOf({
      name: `shop-${tag}`,
      namespace,
      uid: `0fcde164-eaed-483f-8010-81ea6b6d${tag}`,
    }),
    spec: objectOf({
      hook: treeOf(call.module),
      config: objectOf({}),
      ...call.spec,
    }),
  });
  return encodeRequest({
    meta: field(1, tag),
    xr: encodeStruct(xr),
    desired: call.desired,
    input: { configFrom: "spec.config", ...inputOf(call) },
    pullSecret: call.pullSecret,
  });
}

function inputOf({ step, module, rules }: StepCall): Record<string, Json> {
  if (step === "pinned")
    return {
      module: { type: "OCI", oci: module },
      ...(rules !== undefined && { compositionPolicy: rules }),
    };
  return {
    module: { type: "url" in module ? "HTTP" : "OCI", from: "spec.hook" },
    compositionPolicy: PULL_RULES + (rules ?? ""),
    ...(step === "restricted" && {
      profile: "restricted",
      limits: PROFILE_LIMITS,
    }),
  };
}
