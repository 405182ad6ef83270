/** Calls to a step whose module the XR chooses. */
import { Capability } from "../../../src/gen/run_function_pb.js";
import { greeterInput } from "../fixtures.js";
import { clusterXr, useRefusals } from "./pipeline.js";

const digest = `sha256:${"a".repeat(64)}`;
export const SOURCES = {
  OCI: { ref: `ghcr.io/teams/hook@${digest}` },
  HTTP: { url: "https://files.example.com/hook.wasm", digest },
  Path: "greeter.wasm",
};
export const rule = (effect: string, action: string, rest = "resource)") =>
  `${effect} (principal, action == Action::"${action}", ${rest};`;
const PULL = rule("permit", "pullModule");

export function labelled({ resource }, claimNamespace: string) {
  const labels = { "crossplane.io/claim-namespace": claimNamespace };
  return {
    resource: { ...resource, metadata: { ...resource.metadata, labels } },
  };
}
export const nestedXr = labelled(clusterXr, "team-a");

export const composing = (a) => ({ desired: { resources: { a } } });
export const status = { resource: { status: { ok: true } } };

/** A response that requires a kind by `name`, or else by `labels`. */
export function selecting(
  kind: string,
  { labels, name, namespace },
  apiVersion = "v1",
) {
  const match =
    name === undefined
      ? { case: "matchLabels", value: { labels } }
      : { case: "matchName", value: name };
  return {
    requirements: { resources: { a: { apiVersion, kind, namespace, match } } },
  };
}

export const OUTSIDE = "does not permit outside the tenant's namespace";
export const NO_READS = "does not permit by kind (requireResource)";
export const NO_WRITES = "does not permit by kind (composeResource)";

/** Like `useRefusals`, for a module that the XR chooses. */
export function useTenantRefusals() {
  const refusalOf = useRefusals();
  return (
    { resource },
    response,
    {
      type = "OCI",
      rules = "",
      input = {},
      desired = {},
      observed = {},
      required = {},
      capabilities = [Capability.CAPABILITIES],
      ...rest
    } = {},
  ) => {
    const spec = { ...resource.spec, module: SOURCES[type] };
    return refusalOf({
      ...rest,
      response:
        response instanceof Uint8Array
          ? response
          : { meta: { tag: "own" }, ...response },
      request: {
        meta: { capabilities },
        observed: {
          composite: { resource: { ...resource, spec } },
          resources: observed,
        },
        desired,
        ...required,
        input: {
          ...greeterInput,
          module: { type, from: "spec.module" },
          compositionPolicy: PULL + rules,
          ...input,
        },
      },
    });
  };
}
