/** The template's function, which here also reads the Ready condition of every observed resource. */
import {
  type ComposeFunction,
  fromObject,
  getCondition,
  getObservedComposedResources,
} from "@crossplane-org/function-sdk-typescript";

import {
  getComposite,
  getConfig,
  getNamespace,
  readyIfObserved,
} from "./helpers.ts";

/** `response` starts with what earlier steps desire. A thrown error becomes a fatal result. */
export const compose: ComposeFunction = (request, response, logger) => {
  const config = getConfig(request);
  const greeting = config.string("greeting", "hello");
  const labels = {
    ...config.strings("labels"),
    "app.kubernetes.io/managed-by": "function-wasm",
  };
  const name = getComposite(request).object("metadata").string("name", "");
  if (name === "") {
    throw new Error("the observed composite resource has no metadata.name");
  }

  const configMap = {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { namespace: getNamespace(request) },
    data: { greeting: `${greeting}, ${name}` },
  };
  const { resources } = response.desired;
  resources["greeting"] = fromObject(
    configMap,
    {},
    readyIfObserved(request, "greeting"),
  );

  for (const desired of Object.values(resources)) {
    const object: Labelled = (desired.resource ??= {});
    object.metadata ??= {};
    object.metadata.labels = { ...object.metadata.labels, ...labels };
  }
  const ready = Object.values(getObservedComposedResources(request)).filter(
    ({ resource }) => getCondition(resource, "Ready").status === "True",
  ).length;
  logger?.info({ composite: name, ready }, "greeted");
  return response;
};

interface Labelled {
  metadata?: { labels?: Record<string, string> };
}
