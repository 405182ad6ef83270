/** Compares responses part by part. */
import { isMessage, type JsonObject, toJson } from "@bufbuild/protobuf";

import {
  ConditionSchema,
  Ready,
  RequirementsSchema,
  type Resource,
  ResponseMetaSchema,
  Target,
} from "../../../../gen/run_function_pb.js";
import { appendFieldPath } from "../../../../util/formats/field-path.js";
import { textOrEmpty } from "../../../files/objects/fields.js";
import { severityName } from "../../../pipeline/pipeline.js";
import type { ComparedResponse } from "../samples.js";
import { CONNECTION_DETAILS, type Difference, READY } from "./differences.js";
import { type Member, membersOf } from "./variation/alignment.js";
import {
  compareField,
  compareNames,
  type Found,
  hasVaryingPresence,
  type Location,
} from "./variation/fields.js";
import {
  allValues,
  mapValues,
  type Observations,
  valuesOf,
} from "./variation/observations.js";

/** Lists every difference: composed resources sorted by name, then the rest of the response. */
export function differencesOf(
  old: ComparedResponse,
  next: ComparedResponse,
): Difference[] {
  const call = { startUnixMs: 0, endUnixMs: 0, isRestart: false };
  return compareResponses({
    old: [{ call, value: old }],
    new: [{ call, value: next }],
  }).differences;
}

/**
 * Compares several responses of each side.
 * @param isSeeded whether both sides had the same clock and random numbers in each round
 */
export function compareResponses(
  responses: Observations<ComparedResponse>,
  isSeeded = false,
): Found {
  const found: Found = { isSeeded, differences: [], unstable: [] };
  const resources = mapValues(responses, (one) => one.desired?.resources ?? {});
  for (const member of membersOf(resources, kindOf))
    compareComposed(member, found);
  compareResource(
    mapValues(responses, (one) => one.desired?.composite),
    locationOf("composite"),
    found,
  );
  const rest = mapValues(responses, restOf);
  for (const part of OTHER_PARTS)
    compareField(
      mapValues(rest, (one) => one[part]),
      locationOf(part),
      found,
    );
  compareUnknownFields(responses, found);
  return found;
}

function locationOf(part: Difference["part"]): Location {
  return { part, name: null, kind: null, field: "", path: [], isSecret: false };
}

function kindOf(resource: Resource | undefined): string {
  return textOrEmpty(resource?.resource?.["kind"]);
}

function compareComposed(member: Member<Resource>, found: Found): void {
  const { name, values } = member;
  const { old, new: next } = valuesOf(values);
  const kind = kindOf([...next, ...old].find(Boolean)) || null;
  const location = { ...locationOf("resource"), name, kind };
  if (hasVaryingPresence(values, location, found)) return;
  if (old[0] && next[0]) compareResource(values, location, found);
  else
    found.differences.push({
      ...location,
      change: old[0] ? "removed" : "added",
      old: undefined,
      new: undefined,
    });
  compareNames(member, location, found);
}

const READINESS = new Map<number, boolean>([
  [Ready.TRUE, true],
  [Ready.FALSE, false],
]);

function compareResource(
  resources: Observations<Resource | undefined>,
  location: Location,
  found: Found,
): void {
  const ready = (one?: Resource) =>
    one?.ready ? (READINESS.get(one.ready) ?? one.ready) : undefined;
  const details = (one?: Resource): JsonObject =>
    Object.fromEntries(
      Object.entries(one?.connectionDetails ?? {}).map(([key, bytes]) => [
        key,
        Buffer.from(bytes).toString("base64"),
      ]),
    );
  compareField(
    mapValues(resources, (one) => one?.resource ?? {}),
    location,
    found,
  );
  compareField(
    mapValues(resources, ready),
    { ...location, field: READY, path: [READY] },
    found,
  );
  compareField(
    mapValues(resources, details),
    {
      ...location,
      field: CONNECTION_DETAILS,
      path: [CONNECTION_DETAILS],
      isSecret: true,
    },
    found,
  );
}

const OTHER_PARTS = [
  "results",
  "conditions",
  "requirements",
  "context",
  "output",
  "meta",
] as const;

function restOf(response: ComparedResponse) {
  const {
    conditions = [],
    context = {},
    meta,
    output = {},
    requirements,
    results = [],
  } = response;
  return {
    // Results become events, whose order is irrelevant.
    results: results
      .map(({ message, reason, severity, target }) => {
        const head = [
          severityName(severity).replace("SEVERITY_", "").toLowerCase(),
          reason ?? [],
          target === Target.COMPOSITE_AND_CLAIM ? "for the claim too" : [],
        ];
        return `${head.flat().join(", ")}: ${message}`;
      })
      .sort(),
    // Condition order is irrelevant, and the last condition of a type wins.
    conditions: Object.fromEntries(
      conditions.map((one) => [
        one.type,
        toJson(ConditionSchema, { ...one, type: "" }),
      ]),
    ),
    requirements: requirements ? toJson(RequirementsSchema, requirements) : {},
    context,
    output,
    meta: meta ? toJson(ResponseMetaSchema, { ...meta, tag: "" }) : {},
  };
}

export function isFatalResult({ new: next, old, part }: Difference): boolean {
  return (
    part === "results" &&
    [old, next].some((one) => textOrEmpty(one).startsWith("fatal"))
  );
}

/** Compares the bytes of the fields that a newer protocol has added. They may hold secrets. */
function compareUnknownFields(
  responses: Observations<ComparedResponse>,
  found: Found,
): void {
  const unknown = mapValues(responses, (one) => unknownFieldsOf(one, ""));
  const fields = new Set(
    allValues(unknown)
      .flat()
      .map(({ field }) => field),
  );
  for (const field of [...fields].sort()) {
    const values = mapValues(unknown, (all) => {
      const own = all
        .filter((one) => one.field === field)
        .map(({ hex }) => hex);
      // The entries of a protobuf map have no order.
      return own.length === 0 ? undefined : own.sort().join();
    });
    compareField(
      values,
      { ...locationOf("unknown"), field, path: [field], isSecret: true },
      found,
    );
  }
}

/** The fields that are decoded to JSON or bytes instead of messages. */
const DATA_FIELDS = new Set([
  "$unknown",
  "connectionDetails",
  "context",
  "output",
  "resource",
]);

function unknownFieldsOf(
  value: unknown,
  path: string,
): { field: string; hex: string }[] {
  if (typeof value !== "object" || value === null) return [];
  if (Array.isArray(value))
    return value.flatMap((item) => unknownFieldsOf(item, path));
  const message = isMessage(value) ? value : undefined;
  const own = (message?.$unknown ?? []).map(({ data, no }) => ({
    field: path === "" ? `field ${no}` : `field ${no} of ${path}`,
    hex: Buffer.from(data).toString("hex"),
  }));
  const isMap = message === undefined && path !== "";
  const nested = Object.entries(value)
    .filter(([name]) => isMap || !DATA_FIELDS.has(name))
    .flatMap(([name, member]) =>
      unknownFieldsOf(member, appendFieldPath(path, name)),
    );
  return [...own, ...nested];
}
