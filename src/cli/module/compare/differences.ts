import { isDeepStrictEqual } from "node:util";

import { type JsonObject, type JsonValue, toJson } from "@bufbuild/protobuf";

import { isSecretField } from "../../../function/index.js";
import {
  ConditionSchema,
  Ready,
  RequirementsSchema,
  type Resource,
  ResponseMetaSchema,
  type RunFunctionResponse,
  Target,
} from "../../../gen/run_function_pb.js";
import { appendFieldPath } from "../../../util/field-path.js";
import { objectOrEmpty, textOrEmpty } from "../../files/fields.js";
import { severityName } from "../../pipeline/pipeline.js";
import { compare } from "../../pipeline/requirements.js";
import { isJsonObject } from "../../../util/json.js";

/** One thing in which two answers differ. */
export interface Difference {
  readonly part:
    | "resource"
    | "composite"
    | "results"
    | "conditions"
    | "requirements"
    | "context"
    | "output"
    | "meta";
  /** A composed resource's name in the pipeline, and its kind; null for the other parts. */
  readonly name: string | null;
  readonly kind: string | null;
  /** Such as `spec.forProvider.region`; "" = the resource as a whole. */
  readonly field: string;
  readonly change: "added" | "changed" | "removed";
  /** Undefined where there is none, and for a whole resource. */
  readonly old: JsonValue | undefined;
  readonly new: JsonValue | undefined;
  /** Whether the values are a Secret's or connection details, which no report shows. */
  readonly isSecret: boolean;
}

/** A response, or as much of one as a request has. */
export type Answer = Partial<
  Pick<
    RunFunctionResponse,
    | "conditions"
    | "context"
    | "desired"
    | "meta"
    | "output"
    | "requirements"
    | "results"
  >
>;

/** What is beside a resource's own fields; no field's path has brackets like these. */
const READY = "(ready)";
const CONNECTION_DETAILS = "(connection details)";

/** All that Crossplane would see differently: composed resources in order of name, then the rest. */
export function differencesOf(old: Answer, next: Answer): Difference[] {
  const found: Difference[] = [];
  const placeOf = (part: Difference["part"]): Place => ({
    part,
    name: null,
    kind: null,
    field: "",
    isSecret: false,
  });
  for (const [name, a, b] of membersOf(
    old.desired?.resources ?? {},
    next.desired?.resources ?? {},
  )) {
    const kind = textOrEmpty((b ?? a)?.resource?.["kind"]) || null;
    const place = { ...placeOf("resource"), name, kind };
    if (a && b) walkResources(a, b, place, found);
    else
      found.push({
        ...place,
        change: changeOf(a, b),
        old: undefined,
        new: undefined,
      });
  }
  walkResources(
    old.desired?.composite,
    next.desired?.composite,
    placeOf("composite"),
    found,
  );
  const [before, after] = [restOf(old), restOf(next)];
  for (const part of Object.keys(before) as (keyof typeof before)[])
    walk(before[part], after[part], placeOf(part), found);
  return found;
}

/** Where a difference is, for people: `bucket (Bucket)`, `context`. */
export function holderOf({ kind, name, part }: Difference): string {
  return `${name ?? part}${kind === null ? "" : ` (${kind})`}`;
}

/** The differences that are not among the others, with the same values. */
export function except(
  differences: readonly Difference[],
  others: readonly Difference[],
): Difference[] {
  const known = new Set(others.map((one) => JSON.stringify(one)));
  return differences.filter((one) => !known.has(JSON.stringify(one)));
}

type Place = Omit<Difference, "change" | "new" | "old">;

function restOf(answer: Answer) {
  const {
    conditions = [],
    context = {},
    meta,
    output = {},
    requirements,
    results = [],
  } = answer;
  return {
    results: results.map(({ message, reason, severity, target }) => {
      const head = [
        severityName(severity).replace("SEVERITY_", "").toLowerCase(),
        reason ?? [],
        target === Target.COMPOSITE_AND_CLAIM ? "for the claim too" : [],
      ];
      return `${head.flat().join(", ")}: ${message}`;
    }),
    // Their order means nothing, and of two of one type the later counts.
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

function walkResources(
  a: Resource | undefined,
  b: Resource | undefined,
  place: Place,
  found: Difference[],
): void {
  const ready = (one?: Resource) =>
    one?.ready ? one.ready === Ready.TRUE : undefined;
  const details = (one?: Resource): JsonObject =>
    Object.fromEntries(
      Object.entries(one?.connectionDetails ?? {}).map(([key, bytes]) => [
        key,
        Buffer.from(bytes).toString("base64"),
      ]),
    );
  walk(a?.resource ?? {}, b?.resource ?? {}, place, found);
  walk(ready(a), ready(b), { ...place, field: READY }, found);
  walk(
    details(a),
    details(b),
    { ...place, field: CONNECTION_DETAILS, isSecret: true },
    found,
  );
}

type Value = JsonValue | undefined;

/** Down to single values, also in what is added or removed: a Secret may be anywhere in it. */
function walk(a: Value, b: Value, place: Place, found: Difference[]): void {
  if (isDeepStrictEqual(a, b)) return;
  const below = (name: string | number): Place => ({
    ...place,
    field: appendFieldPath(place.field, name),
    isSecret:
      place.isSecret ||
      (typeof name === "string" &&
        [a, b].some((one) => isSecretField(objectOrEmpty(one), name))),
  });
  if (!hasMembers(a) && !hasMembers(b)) {
    found.push({ ...place, change: changeOf(a, b), old: a, new: b });
  } else if (
    (a === undefined || isJsonObject(a)) &&
    (b === undefined || isJsonObject(b))
  ) {
    for (const [name, x, y] of membersOf(a ?? {}, b ?? {}))
      walk(x, y, below(name), found);
  } else if (
    (a === undefined || Array.isArray(a)) &&
    (b === undefined || Array.isArray(b))
  ) {
    for (const [at, x, y] of itemsOf(a ?? [], b ?? []))
      walk(x, y, below(at), found);
  } else {
    walk(a, undefined, place, found);
    walk(undefined, b, place, found);
  }
}

function hasMembers(value: Value): boolean {
  return typeof value === "object" && Object.keys(value ?? {}).length > 0;
}

function changeOf(a: unknown, b: unknown): Difference["change"] {
  if (a === undefined) return "added";
  return b === undefined ? "removed" : "changed";
}

function membersOf<T>(a: Record<string, T>, b: Record<string, T>) {
  const own = (object: Record<string, T>, name: string) =>
    Object.hasOwn(object, name) ? object[name] : undefined;
  return [...new Set([...Object.keys(a), ...Object.keys(b)])]
    .sort(compare)
    .map((name) => [name, own(a, name), own(b, name)] as const);
}

/** Without the end that both have: an item that is put in does not change all behind it. */
function itemsOf(a: readonly JsonValue[], b: readonly JsonValue[]) {
  const [left, right] = [[...a], [...b]];
  while (left.length > 0 && isDeepStrictEqual(left.at(-1), right.at(-1))) {
    left.pop();
    right.pop();
  }
  return Array.from(
    { length: Math.max(left.length, right.length) },
    (_, at) => [at, left[at], right[at]] as const,
  );
}
