/** Compares the cluster's state with a response, and with the output of `render`. It uses no product code. */
import { isDeepStrictEqual } from "node:util";

import { PIPELINE_NAME } from "../generative/snapshot.js";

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

export interface Rendered {
  code: number;
  stderr: string;
  documents: object[];
}

const conditionOf = (owner, type: string) =>
  owner.status?.conditions?.find((one) => one.type === type);
const isOperation = ({ owner }: State) => owner.kind === "Operation";
const isLive = (object) => object && !object.metadata.deletionTimestamp;
const nameOf = ({ kind, metadata }) => `${kind} ${metadata.name}`;

function referencesOf({ kind, spec, status }) {
  if (kind === "Operation") return status?.appliedResourceRefs ?? [];
  return (spec.crossplane ?? spec).resourceRefs ?? [];
}

function find({ objects, owner }: State, kind, name, namespace) {
  return objects.find(
    (one) =>
      one.kind === kind &&
      one.metadata.name === name &&
      one.metadata.namespace === (namespace ?? owner.metadata.namespace),
  );
}

/** The objects that an XR references, by their names in the pipeline. */
export function composedOf(state: State): Map<string, object> {
  const objects = referencesOf(state.owner)
    .map(({ kind, name, namespace }) => find(state, kind, name, namespace))
    .filter(Boolean);
  return new Map(
    objects.map((one) => [one.metadata.annotations?.[PIPELINE_NAME], one]),
  );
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
  if (after.isStuck) return ["Crossplane retries without a status"];
  const result = conditionOf(
    owner,
    isOperation(after) ? "Succeeded" : "Synced",
  );
  if (result.status !== "True") return [`failed: ${result.message}`];
  const { composite = {}, resources = {} } = response.desired;
  const unmet: string[] = [];

  const composed = composedOf(after);
  for (const [name, entry] of Object.entries(resources)) {
    const { kind, metadata } = entry.resource;
    const actual = isOperation(after)
      ? find(after, kind, metadata.name, metadata.namespace)
      : composed.get(name);
    unmet.push(...missingFields(entry.resource, actual, name));
    // A resource has nowhere to store these, and neither has an Operation.
    if (entry.connectionDetails) unmet.push(`${name}: connection details`);
    if (
      isOperation(after) &&
      ["READY_TRUE", "READY_FALSE"].includes(entry.ready)
    )
      unmet.push(`${name}: readiness`);
  }
  if (!isOperation(after)) {
    const kept = new Set([...composed.values()].map((one) => one.metadata.uid));
    for (const { metadata } of composedOf(before).values()) {
      const now = after.objects.find(
        (one) => one.metadata.uid === metadata.uid,
      );
      if (isLive(now) && !kept.has(metadata.uid))
        unmet.push(`${nameOf(now)} is left behind`);
    }
  }

  unmet.push(
    ...missing(composite.resource, owner, "XR"),
    ...missing(composite.connectionDetails, after.connection?.data, "details"),
  );
  const ready = { READY_TRUE: "True", READY_FALSE: "False" }[composite.ready];
  if (ready && conditionOf(owner, "Ready")?.status !== ready)
    unmet.push("the XR's readiness");

  const lastByType = new Map(
    response.conditions?.map((one) => [one.type, one]),
  );
  for (const [type, { message, reason, status }] of lastByType) {
    const wanted = { message, reason, status: STATUSES[status] ?? status };
    unmet.push(
      ...missing(wanted, conditionOf(owner, type), `condition ${type}`),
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
    if (!isRecorded) unmet.push("the event of a result");
  }

  const output = owner.status.pipeline?.[0]?.output;
  return [...unmet, ...missing(response.output, output, "output")];
}

/** Lists where the cluster differs from the output and plan of `render`. */
export function unmetPlan(
  { documents, stderr }: Rendered,
  before: State,
  after: State,
): string[] {
  const [owner, ...resources] = documents;
  const unmet = resources.flatMap((one) => {
    const { name, namespace } = one.metadata;
    return missingFields(
      one,
      find(after, one.kind, name, namespace),
      nameOf(one),
    );
  });
  if (!isDeepStrictEqual(referencesOf(owner), referencesOf(after.owner)))
    unmet.push("the references differ");
  const { conditions, ...status } = owner.status;
  unmet.push(...missing(status, after.owner.status, "status"));
  for (const { message, reason, status, type } of conditions)
    if (type !== "Responsive")
      unmet.push(
        ...missing(
          { message, reason, status },
          conditionOf(after.owner, type),
          type,
        ),
      );
  if (isOperation(after)) return unmet;

  const [old, current] = [composedOf(before), composedOf(after)];
  const happened: string[] = [];
  for (const [name, { metadata }] of old) {
    const now = after.objects.find((one) => one.metadata.uid === metadata.uid);
    const isKept = current.get(name)?.metadata.uid === metadata.uid;
    happened.push(
      `${isKept ? "keep" : isLive(now) ? "leave behind" : "delete"} ${name}`,
    );
  }
  for (const [name, { metadata }] of current)
    if (old.get(name)?.metadata.uid !== metadata.uid)
      happened.push(`create ${name}`);
  const planned = [
    ...stderr.matchAll(/^render: plan: ([a-z ]+) ("(?:[^"\\]|\\.)*") \(/gmu),
  ].map(([, action, name]) => `${action} ${JSON.parse(name)}`);
  // The plan truncates long names.
  const normalized = (lines: string[]) =>
    lines.map((line) => line.slice(0, 100)).sort();
  if (!isDeepStrictEqual(normalized(planned), normalized(happened)))
    unmet.push(`planned ${planned.join(", ")}; got ${happened.join(", ")}`);
  return unmet;
}
