import { type JsonObject, toJson } from "@bufbuild/protobuf";

import {
  ConditionSchema,
  ReadySchema,
  RequirementsSchema,
  type Resource,
  ResultSchema,
  type RunFunctionResponse,
  Severity,
} from "../../../gen/run_function_pb.js";
import { jsonLine } from "../../common/json-line.js";
import { objectOrEmpty } from "../../files/objects/fields.js";
import {
  RENDER_API,
  RESOURCE_NAME_ANNOTATION,
} from "../../crossplane/ownership.js";
import type { OutputRedactor } from "../../pipeline/output-redactor.js";
import { severityName } from "../../pipeline/pipeline.js";
import { compare } from "../../common/compare-strings.js";
import { writeYaml } from "../../files/yaml/write-yaml.js";
import type { LoggedLine } from "../../common/guest-log.js";

/** The message of the fatal result, or null if there is none. */
export function fatalMessage({ results }: RunFunctionResponse): string | null {
  const fatal = results.find(({ severity }) => severity === Severity.FATAL);
  return fatal?.message ?? null;
}

/** Formats a response as a YAML stream: results, desired state, requirements, context and the rest. */
export function textReport(
  response: RunFunctionResponse,
  redactor: OutputRedactor,
): string {
  const { results, resources, composite, requirements, context } =
    partsOf(response);
  const details = connectionDetailKeys(response);
  const rest = restOf(response);
  const documents: JsonObject[] = [
    ...results.map((result) => ({
      apiVersion: RENDER_API,
      kind: "Result",
      ...result,
    })),
    ...(composite === null || Object.keys(composite).length === 0
      ? []
      : [composite]),
    ...Object.entries(resources).map(([name, resource]) =>
      withResourceName(name, resource),
    ),
    ...(details === null
      ? []
      : [{ apiVersion: RENDER_API, kind: "ConnectionDetails", ...details }]),
    ...(requirements === null
      ? []
      : [{ apiVersion: RENDER_API, kind: "Requirements", ...requirements }]),
    ...(context === null || Object.keys(context).length === 0
      ? []
      : [{ apiVersion: RENDER_API, kind: "Context", fields: context }]),
    ...(Object.keys(rest).length === 0
      ? []
      : [{ apiVersion: RENDER_API, kind: "Response", ...rest }]),
  ];
  return documents
    .map((one) => `---\n${writeYaml(redactor.document(one))}`)
    .join("");
}

/** Formats a response and the module's log as one JSON object. */
export function jsonReport(
  response: RunFunctionResponse,
  log: readonly LoggedLine[],
  redactor: OutputRedactor,
): string {
  const connectionDetails = connectionDetailKeys(response);
  const report = {
    fatal: fatalMessage(response),
    ...partsOf(response),
    ...restOf(response),
    ...(connectionDetails !== null && { connectionDetails }),
    log: log.map(({ fields, level, message }) => ({
      level,
      message,
      fields: { ...fields } as JsonObject,
    })),
  };
  return jsonLine(redactor.document(report));
}

function partsOf(response: RunFunctionResponse) {
  const { context, desired, requirements, results } = response;
  const resources = Object.entries(desired?.resources ?? {});
  return {
    results: results.map((result) => ({
      ...objectOrEmpty(toJson(ResultSchema, result)),
      severity: severityName(result.severity),
      message: result.message,
    })),
    composite: desired?.composite?.resource ?? null,
    resources: Object.fromEntries(
      resources
        .toSorted(([a], [b]) => compare(a, b))
        .map(([name, { resource }]) => [name, resource ?? {}]),
    ),
    requirements:
      requirements === undefined
        ? null
        : (toJson(RequirementsSchema, requirements) as JsonObject),
    context: context ?? null,
  };
}

/** The conditions, readiness, output and TTL, each only if the response has any. */
function restOf({
  conditions,
  desired,
  meta,
  output,
}: RunFunctionResponse): JsonObject {
  const rest: JsonObject = {};
  if (conditions.length > 0)
    rest["conditions"] = conditions.map((one) => toJson(ConditionSchema, one));
  const readiness = (one: Resource | undefined): string =>
    ReadySchema.values.find(({ number }) => number === (one?.ready ?? 0))
      ?.name ?? String(one?.ready);
  const resources = Object.entries(desired?.resources ?? {});
  if (resources.length > 0 || desired?.composite?.ready)
    rest["ready"] = {
      composite: readiness(desired?.composite),
      resources: Object.fromEntries(
        resources
          .toSorted(([a], [b]) => compare(a, b))
          .map(([name, one]) => [name, readiness(one)]),
      ),
    };
  if (output !== undefined) rest["output"] = output;
  if (meta?.ttl !== undefined)
    rest["ttl"] = `${Number(meta.ttl.seconds) + meta.ttl.nanos / 1e9}s`;
  return rest;
}

/** The keys of the desired connection details, never their values; null = there are none. */
function connectionDetailKeys({
  desired,
}: RunFunctionResponse): JsonObject | null {
  const keysOf = (one?: Resource) =>
    Object.keys(one?.connectionDetails ?? {}).sort();
  const composite = keysOf(desired?.composite);
  const resources = Object.entries(desired?.resources ?? {})
    .map(([name, one]): [string, string[]] => [name, keysOf(one)])
    .filter(([, keys]) => keys.length > 0);
  if (composite.length + resources.length === 0) return null;
  return { composite, resources: Object.fromEntries(resources) };
}

/** Annotates a resource with its name in the pipeline, as `render` does. */
function withResourceName(name: string, resource: JsonObject): JsonObject {
  const metadata = objectOrEmpty(resource["metadata"]);
  const annotations = objectOrEmpty(metadata["annotations"]);
  return {
    ...resource,
    metadata: {
      ...metadata,
      annotations: { ...annotations, [RESOURCE_NAME_ANNOTATION]: name },
    },
  };
}
