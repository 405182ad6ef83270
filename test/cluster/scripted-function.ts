/**
 * A module that acts as either the platform or a tenant's hook. It merges a script, a
 * RunFunctionResponse in JSON, into its response: `config.script` if set, else the XR's `spec.script`.
 */
import { type JsonObject, mergeFromJson } from "@bufbuild/protobuf";

import {
  Ready,
  RunFunctionResponseSchema,
} from "../guests/typescript/legacy/gen/run_function_pb.ts";
import {
  component,
  getComposite,
  getConfig,
  getNamespace,
  getObserved,
  setDesired,
} from "../guests/typescript/legacy/src/wasmfn.ts";

export const run = component((request, response) => {
  const config = getConfig(request);
  const owner =
    "script" in config.value ? config : getComposite(request).object("spec");
  const script = owner.object("script").value;
  mergeFromJson(RunFunctionResponseSchema, response, script);

  const add = (name: string, data: JsonObject, fields: JsonObject = {}) => {
    const metadata = { ...fields, namespace: getNamespace(request) };
    const configMap = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
    setDesired(response, name, configMap, Ready.TRUE);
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
    const metadata = getObserved(request, noted)?.object("metadata");
    const note = metadata?.object("annotations").string("example.org/note", "");
    add("note", { note: note ?? "" });
  }
  for (const [name, { items }] of Object.entries(request.requiredResources))
    add(name, { items: stableJson(items.map((item) => item.resource)) });
});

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
