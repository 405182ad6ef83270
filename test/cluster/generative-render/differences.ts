/**
 * Compares the cluster's state with a response, and with a command's output and plan. Each
 * difference starts with the part that it is about, such as `resource "bucket"` or `XR.status`.
 */
import { isDeepStrictEqual } from "node:util";

import { PIPELINE_NAME } from "../generative/snapshot.js";
import type { Preview } from "./commands.js";

/** The cluster's state after a response. */
export interface State {
  /** The XR or the Operation. */
  owner;
  /** The ConfigMaps, Secrets, Services and custom resources in the case's namespaces. */
  objects: object[];
  /** A legacy XR's connection Secret. */
  connection?: object;
  events: object[];
  /** Crossplane has neither applied nor failed the response, as after a conflict. */
  isStuck?: boolean;
}

/** A name in double quotes, as the commands and Crossplane print it. */
export const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;

/** Reads JSON's escapes, and the `\x00` of Go. */
export function unquoted(text: string): string {
  return JSON.parse(text.replaceAll("\\x", "\\u00"));
}

/** Names a part of a response. The commands truncate long names. */
export function part(
  type: "resource" | "condition" | "requirement",
  name: string,
): string {
  return `${type} ${JSON.stringify(name.slice(0, 100))}`;
}

export const conditionOf = (owner, type: string) =>
  owner.status?.conditions?.find((one) => one.type === type);
const isOperation = ({ owner }: State) => owner.kind === "Operation";
const isLive = (object) => object && !object.metadata.deletionTimestamp;
const groupOf = (apiVersion: string) => /^(.*)\//u.exec(apiVersion)?.[1] ?? "";
const labelOf = ({ kind, metadata }) =>
  `${kind} ${metadata.namespace}/${metadata.name}`;
const without = <T>(items: T[], others: T[]) =>
  items.filter((one) => !others.some((other) => isDeepStrictEqual(one, other)));
const withUidOf = ({ metadata }, { objects }: State) =>
  objects.find((one) => one.metadata.uid === metadata.uid);

function referencesOf({ kind, spec, status }) {
  if (kind === "Operation") return status?.appliedResourceRefs ?? [];
  return (spec.crossplane ?? spec).resourceRefs ?? [];
}

function find({ objects, owner }: State, reference) {
  const { apiVersion, kind, name, namespace } = reference;
  return objects.find(
    (one) =>
      groupOf(one.apiVersion) === groupOf(apiVersion) &&
      one.kind === kind &&
      one.metadata.name === name &&
      one.metadata.namespace === (namespace ?? owner.metadata.namespace),
  );
}

/** The objects that an XR references, by their names in the pipeline. */
export function composedOf(state: State): Map<string, object> {
  const objects = referencesOf(state.owner)
    .map((reference) => find(state, reference))
    .filter(Boolean);
  return new Map(
    objects.map((one) => [one.metadata.annotations?.[PIPELINE_NAME], one]),
  );
}

/** The object that a response's resource has become. */
function objectFor(name: string, { resource = {} }, state: State) {
  const { apiVersion, kind, metadata } = resource;
  return isOperation(state)
    ? find(state, { ...metadata, apiVersion, kind })
    : composedOf(state).get(name);
}

/** The objects that were deleted, even if they have been created again. */
export function deletedObjects(before: State, after: State): string[] {
  return before.objects
    .filter((one) => !isLive(withUidOf(one, after)))
    .map(labelOf);
}

/** The parts for those of a response's resources that Crossplane has not written. */
export function unwrittenResources(response, before: State, after: State) {
  return Object.entries(response.desired.resources)
    .filter(([name, entry]) => {
      const now = objectFor(name, entry, after);
      const old = now && withUidOf(now, before);
      return now?.metadata.resourceVersion === old?.metadata.resourceVersion;
    })
    .map(([name]) => part("resource", name));
}

/** The paths at which `actual` lacks a value of `wanted`. Null and zero values may be absent. */
function missing(wanted, actual, at: string): string[] {
  if (wanted === null || wanted === undefined || wanted === "") return [];
  if (typeof wanted !== "object")
    return wanted === actual || (!wanted && actual === undefined) ? [] : [at];
  if (Array.isArray(wanted) && (actual?.length ?? 0) < wanted.length)
    return [at];
  return Object.entries(wanted).flatMap(([key, value]) =>
    missing(value, actual?.[key], `${at}.${key}`),
  );
}

function missingFields(wanted, actual, at: string): string[] {
  if (!isLive(actual)) return [`${at} does not exist`];
  const { stringData, ...rest } = structuredClone(wanted);
  // The objects are listed in one version, whichever was desired.
  delete rest.apiVersion;
  for (const [key, text] of Object.entries(stringData ?? {}))
    (rest.data ??= {})[key] = Buffer.from(String(text)).toString("base64");
  if (rest.metadata?.generation === 0) delete rest.metadata.generation;
  const prefix = rest.metadata?.generateName;
  if (prefix && (rest.metadata.name || actual.metadata.name.startsWith(prefix)))
    delete rest.metadata.generateName;
  return missing(rest, actual, at);
}

const STATUSES = {
  STATUS_CONDITION_TRUE: "True",
  STATUS_CONDITION_FALSE: "False",
  STATUS_CONDITION_UNKNOWN: "Unknown",
};
const EVENT_TYPES = { SEVERITY_NORMAL: "Normal", SEVERITY_WARNING: "Warning" };

/** Lists where the cluster differs from what a response, in protobuf JSON, asked for. */
export function unmetRequests(response, before: State, after: State): string[] {
  const { owner } = after;
  const { composite = {}, resources = {} } = response.desired;
  const unmet: string[] = [];

  for (const [name, entry] of Object.entries(resources)) {
    const at = part("resource", name);
    const actual = objectFor(name, entry, after);
    unmet.push(...missingFields(entry.resource ?? {}, actual, at));
    // A resource has nowhere to store these, and neither has an Operation.
    if (entry.connectionDetails) unmet.push(`${at}: connection details`);
    if (
      isOperation(after) &&
      ["READY_TRUE", "READY_FALSE"].includes(entry.ready)
    )
      unmet.push(`${at}: readiness`);
  }
  if (!isOperation(after))
    for (const { action, name } of actionsOf(before, after))
      if (action === "leave behind")
        unmet.push(`${part("resource", name)} is left behind`);

  const { status, ...fields } = composite.resource ?? {};
  unmet.push(
    ...missing(status, owner.status, "XR.status"),
    ...missing(fields, owner, "XR fields"),
    ...missing(
      composite.connectionDetails,
      after.connection?.data,
      "XR connection details",
    ),
  );
  const ready = { READY_TRUE: "True", READY_FALSE: "False" }[composite.ready];
  if (ready && conditionOf(owner, "Ready")?.status !== ready)
    unmet.push("XR readiness");

  const lastByType = new Map(
    response.conditions?.map((one) => [one.type, one]),
  );
  for (const [type, { message, reason, status }] of lastByType) {
    const wanted = { message, reason, status: STATUSES[status] ?? status };
    unmet.push(
      ...missing(wanted, conditionOf(owner, type), part("condition", type)),
    );
  }

  for (const { message = "", reason, severity } of response.results ?? []) {
    const type = EVENT_TYPES[severity];
    const isRecorded = after.events.some(
      (event) =>
        event.message?.includes(`"generated"`) &&
        event.message.endsWith(message) &&
        (!reason || event.reason === reason) &&
        (severity === "SEVERITY_UNSPECIFIED" || event.type === type),
    );
    if (!isRecorded) unmet.push("events");
  }

  const output = owner.status?.pipeline?.[0]?.output;
  return [...unmet, ...missing(response.output, output, "output")];
}

/** Lists where the cluster differs from the documents that `render` prints. */
export function unmetOutput(
  { documents }: Preview,
  response,
  after: State,
): string[] {
  if (documents.length === 0) return [];
  const [owner, ...resources] = documents;
  // The resources of an Operation have no annotation.
  const nameOf = (one) =>
    isOperation(after)
      ? Object.keys(response.desired.resources).find(
          (name) =>
            labelOf(response.desired.resources[name].resource) === labelOf(one),
        )
      : one.metadata.annotations[PIPELINE_NAME];
  const unmet = resources.flatMap((one) => {
    const { apiVersion, kind, metadata } = one;
    const actual = find(after, { ...metadata, apiVersion, kind });
    return missingFields(one, actual, part("resource", nameOf(one)));
  });
  const [printed, stored] = [owner, after.owner].map(referencesOf);
  const differing = [...without(printed, stored), ...without(stored, printed)];
  for (const reference of differing) {
    const object = resources.find(
      (one) =>
        one.kind === reference.kind && one.metadata.name === reference.name,
    );
    const at = object ? part("resource", nameOf(object)) : "references";
    unmet.push(`${at}: the reference ${JSON.stringify(reference)} differs`);
  }
  if (differing.length === 0 && !isDeepStrictEqual(printed, stored))
    unmet.push("references are in another order");
  const { conditions, pipeline, ...status } = owner.status;
  delete status.appliedResourceRefs;
  unmet.push(
    ...missing(status, after.owner.status, "XR.status"),
    ...missing(pipeline, after.owner.status?.pipeline, "output"),
  );
  for (const { message, reason, status, type } of conditions)
    if (type !== "Responsive")
      unmet.push(
        ...missing(
          { message, reason, status },
          conditionOf(after.owner, type),
          part("condition", type),
        ),
      );
  return unmet;
}

/** What Crossplane has done with an XR's objects, in the terms of a plan. */
function actionsOf(before: State, after: State) {
  const [old, current] = [composedOf(before), composedOf(after)];
  const isIn = (composed: Map<string, object>, { metadata }) =>
    [...composed.values()].some((one) => one.metadata.uid === metadata.uid);
  const fateOf = (object) => {
    if (!isLive(withUidOf(object, after))) return "delete";
    const names = [object, withUidOf(object, after)].map(
      (one) => one.metadata.annotations?.["crossplane.io/external-name"],
    );
    const isRenamed =
      object.apiVersion !== "v1" &&
      names.every(Boolean) &&
      names[0] !== names[1];
    return isIn(current, object) && !isRenamed ? "keep" : "leave behind";
  };
  const entry = (action: string, name: string, object) => ({
    action,
    name,
    label: labelOf(object),
  });
  return [
    ...[...old].map(([name, one]) => entry(fateOf(one), name, one)),
    ...[...current]
      // A referenced object has no name until Crossplane has applied it.
      .filter(([name, one]) => name !== undefined && !isIn(old, one))
      .map(([name, one]) => entry("create", name, one)),
  ];
}

const PLAN_ENTRY = new RegExp(
  String.raw`^([a-z ]+) (${QUOTED}) \((.*?)\)`,
  "u",
);

/**
 * Lists where Crossplane has not followed a plan. Only `create` depends on the resource being
 * valid: Crossplane deletes and replaces the references before it applies anything.
 */
export function unmetPlan(
  { plan }: Preview,
  before: State,
  after: State,
): string[] {
  if (isOperation(after)) return [];
  const describe = ({ action, label, name }) =>
    `${action === "create" ? "" : "plan for "}${part("resource", name)}: ${action} ${label}`;
  const happened = actionsOf(before, after).map(describe);
  const planned = plan.map((line) => {
    const [, action, name, label] = PLAN_ENTRY.exec(line);
    return describe({ action, label, name: unquoted(name) });
  });
  return [
    ...without(planned, happened).map((line) => `${line} did not happen`),
    ...without(happened, planned).map((line) => `${line} was not planned`),
  ];
}
