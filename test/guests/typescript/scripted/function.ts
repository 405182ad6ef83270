/**
 * The template's src/function.ts for a module of the cluster tests, which acts as either the platform
 * or a tenant's hook. It merges a script, a RunFunctionResponse in JSON, into its response:
 * `config.script` if set, else the XR's `spec.script`.
 */
import {
  type ComposeFunction,
  type ComposeResponse,
  fromObject,
  Ready,
  RunFunctionResponse,
} from "@crossplane-org/function-sdk-typescript";

import { Fields, getComposite, getConfig, getNamespace } from "./helpers.ts";

export const compose: ComposeFunction = (request, response) => {
  const config = getConfig(request);
  const owner =
    "script" in config.value ? config : getComposite(request).object("spec");
  merge(owner.object("script"), response);

  const add = (name: string, data: object, fields: object = {}) => {
    const metadata = { ...fields, namespace: getNamespace(request) };
    const configMap = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
    response.desired.resources[name] = fromObject(
      configMap,
      {},
      Ready.READY_TRUE,
    );
  };
  // The metadata of the platform's ConfigMaps, by composition resource name.
  const platform = config.object("compose");
  for (const name of Object.keys(platform.value))
    add(name, { tier: "small" }, platform.object(name).value);
  // Copy data from the request into ConfigMaps, so that tests can see what the module received.
  if (config.boolean("reportContext", false))
    add("context", { context: stableJson(request.context) });
  const noted = config.string("reportNoteOf", "");
  if (noted !== "") {
    const observed = request.observed?.resources[noted]?.resource ?? {};
    const annotations = new Fields(observed)
      .object("metadata")
      .object("annotations");
    add("note", { note: annotations.string("example.org/note", "") });
  }
  for (const [name, { items }] of Object.entries(request.requiredResources))
    add(name, { items: stableJson(items.map((item) => item.resource)) });
  return response;
};

/** Keeps the resources and context keys of earlier steps, unless the script has the same names. */
function merge(script: Fields, response: ComposeResponse): void {
  const { conditions, context, desired, requirements, results } =
    RunFunctionResponse.fromJSON(script.value);
  Object.assign(response, { conditions, requirements, results });
  Object.assign(response.desired.resources, desired?.resources);
  if (context) response.context = { ...response.context, ...context };

  // The SDK does not parse the JSON form of a duration, such as "0.5s".
  const ttl = script.object("meta").string("ttl", "");
  if (ttl === "") return;
  const ms = Math.round(parseFloat(ttl) * 1000);
  response.meta = {
    tag: response.meta?.tag ?? "",
    ttl: { seconds: Math.floor(ms / 1000), nanos: (ms % 1000) * 1e6 },
  };
}

/**
 * Serializes with sorted keys. Maps arrive in random order, so unsorted JSON would change on every
 * reconcile.
 */
function stableJson(value: unknown): string {
  return JSON.stringify(value, (_, member) =>
    member === null || typeof member !== "object" || Array.isArray(member)
      ? member
      : Object.fromEntries(
          Object.keys(member)
            .sort()
            .map((key) => [key, member[key]]),
        ),
  );
}
