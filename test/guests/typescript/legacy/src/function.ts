/** Greets the composite resource in a ConfigMap, and puts labels on everything desired. */
import type { JsonObject } from "@bufbuild/protobuf";

import {
  Ready,
  type RunFunctionRequest,
  type RunFunctionResponse,
} from "../gen/run_function_pb.ts";
import {
  component,
  Fatal,
  getComposite,
  getConfig,
  getNamespace,
  log,
  setDesired,
} from "./wasmfn.ts";

/** What the runtime calls. */
export const run = component(compose);

/** Adds to a response that holds what earlier steps desire. */
export function compose(
  request: RunFunctionRequest,
  response: RunFunctionResponse,
): void {
  const config = getConfig(request);
  const greeting = config.string("greeting", "hello");
  const labels = {
    ...config.strings("labels"),
    "app.kubernetes.io/managed-by": "function-wasm",
  };
  const name = getComposite(request).object("metadata").string("name", "");
  if (name === "") {
    throw new Fatal("the observed composite resource has no metadata.name");
  }

  const configMap = {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { namespace: getNamespace(request) },
    data: { greeting: `${greeting}, ${name}` },
  };
  setDesired(response, "greeting", configMap, Ready.TRUE);

  for (const desired of Object.values(response.desired?.resources ?? {})) {
    desired.resource = labelled(desired.resource ?? {}, labels);
  }
  log("info", "greeted", { composite: name });
}

function labelled(
  object: JsonObject,
  labels: Record<string, string>,
): JsonObject {
  const { metadata } = object as { metadata?: { labels?: JsonObject } };
  return {
    ...object,
    metadata: { ...metadata, labels: { ...metadata?.labels, ...labels } },
  };
}
