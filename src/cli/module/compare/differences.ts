import { isDeepStrictEqual } from "node:util";

import { type JsonObject, type JsonValue, toJson } from "@bufbuild/protobuf";

import { printable } from "../../../common/errors.js";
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
import { appendFieldPath } from "../../../util/formats/field-path.js";
import { objectOrEmpty, textOrEmpty } from "../../files/fields.js";
import { severityName } from "../../pipeline/pipeline.js";
import { compare } from "../../common/compare-strings.js";
import { isJsonObject } from "../../../util/formats/json.js";

/** One difference between two responses. */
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
  /**
   * A composed resource's name in the pipeline, and its kind; null for the other parts of a
   * response.
   */
  readonly name: string | null;
  readonly kind: string | null;
  /** A field path such as `spec.forProvider.region`; "" = the whole resource. */
  readonly field: string;
  readonly change: "added" | "changed" | "removed";
  /**
   * Undefined if the value is absent from that module's response, or if a whole resource differs.
   */
  readonly old: JsonValue | undefined;
  readonly new: JsonValue | undefined;
  /** True for Secret data and connection details, which reports must mask. */
  readonly isSecret: boolean;
}

/**
 * The fields of a response that are compared. A request's desired state and context also fit this
 * type.
 */
export type ComparedResponse = Partial<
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

/**
 * Pseudo-fields for a resource's readiness and connection details. No real field path has this
 * form.
 */
export const READY = "(ready)";
export const CONNECTION_DETAILS = "(connection details)";

/**
 * Lists every difference: composed resources sorted by name, then the
 * rest of the response.
 */
export function differencesOf(
  old: ComparedResponse,
  next: ComparedResponse,
): Difference[] {
  const found: Difference[] = [];
  const partLocation = (part: Difference["part"]): DiffLocation => ({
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
    const location = { ...partLocation("resource"), name, kind };
    if (a && b) walkResources(a, b, location, found);
    else
      found.push({
        ...location,
        change: changeOf(a, b),
        old: undefined,
        new: undefined,
      });
  }
  walkResources(
    old.desired?.composite,
    next.desired?.composite,
    partLocation("composite"),
    found,
  );
  const [before, after] = [restOf(old), restOf(next)];
  for (const part of Object.keys(before) as (keyof typeof before)[])
    walk(before[part], after[part], partLocation(part), found);
  return found;
}

/** A human-readable label for the object that differs, such as `bucket (Bucket)` or `context`. */
export function subjectLabel({ kind, name, part }: Difference): string {
  return `${name ?? part}${kind === null ? "" : ` (${kind})`}`;
}

/** The object and the field that differ, escaped for a message. */
export function fieldLabel(difference: Difference): string {
  return printable(
    `${subjectLabel(difference)} ${difference.field}`.trim(),
    200,
  );
}

/** Returns `differences` without those that also occur, with the same values, in `others`. */
export function except(
  differences: readonly Difference[],
  others: readonly Difference[],
): Difference[] {
  const known = new Set(others.map((one) => JSON.stringify(one)));
  return differences.filter((one) => !known.has(JSON.stringify(one)));
}

type DiffLocation = Omit<Difference, "change" | "new" | "old">;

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
    results: results.map(({ message, reason, severity, target }) => {
      const head = [
        severityName(severity).replace("SEVERITY_", "").toLowerCase(),
        reason ?? [],
        target === Target.COMPOSITE_AND_CLAIM ? "for the claim too" : [],
      ];
      return `${head.flat().join(", ")}: ${message}`;
    }),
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

function walkResources(
  a: Resource | undefined,
  b: Resource | undefined,
  location: DiffLocation,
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
  walk(a?.resource ?? {}, b?.resource ?? {}, location, found);
  walk(ready(a), ready(b), { ...location, field: READY }, found);
  walk(
    details(a),
    details(b),
    { ...location, field: CONNECTION_DETAILS, isSecret: true },
    found,
  );
}

type Value = JsonValue | undefined;

/**
 * Recurses to leaf values, even in added or removed subtrees, because a Secret can be nested
 * anywhere.
 */
function walk(
  a: Value,
  b: Value,
  location: DiffLocation,
  found: Difference[],
): void {
  if (isDeepStrictEqual(a, b)) return;
  const child = (name: string | number): DiffLocation => ({
    ...location,
    field: appendFieldPath(location.field, name),
    isSecret:
      location.isSecret ||
      (typeof name === "string" &&
        [a, b].some((one) => isSecretField(objectOrEmpty(one), name))),
  });
  if (!hasMembers(a) && !hasMembers(b)) {
    found.push({ ...location, change: changeOf(a, b), old: a, new: b });
  } else if (
    (a === undefined || isJsonObject(a)) &&
    (b === undefined || isJsonObject(b))
  ) {
    for (const [name, x, y] of membersOf(a ?? {}, b ?? {}))
      walk(x, y, child(name), found);
  } else if (
    (a === undefined || Array.isArray(a)) &&
    (b === undefined || Array.isArray(b))
  ) {
    for (const [at, x, y] of itemsOf(a ?? [], b ?? []))
      walk(x, y, child(at), found);
  } else {
    walk(a, undefined, location, found);
    walk(undefined, b, location, found);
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

/**
 * Pairs list items by index after dropping the common suffix, so that one insertion does not mark
 * every later item as changed.
 */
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
