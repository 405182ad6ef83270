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
import { objectOrEmpty } from "../../files/fields.js";
import { severityName } from "../../pipeline/pipeline.js";
import { compare } from "../../common/compare-strings.js";
import { isJsonObject } from "../../../util/formats/json.js";
import {
  hasVaryingOrder,
  isVaryingName,
  kindOf,
  sortedByContent,
  withStableNames,
} from "./alignment.js";
import { type Both, mapSides, type Side, SIDES } from "./sides.js";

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

/** A field that differs between one side's own responses to the same request. */
export interface UnstableField extends FieldLocation {
  /** `name` is a composed resource's name in the pipeline, and `order` that of a list's items. */
  readonly varies: "name" | "order" | "presence" | "value";
  readonly sides: readonly Side[];
}

type FieldLocation = Pick<Difference, "field" | "kind" | "name" | "part">;

interface Found {
  readonly differences: Difference[];
  readonly unstable: UnstableField[];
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
  return compareResponses({ old: [old], new: [next] }).differences;
}

/**
 * Compares several responses of each side. A difference holds in all of them, and has the values of
 * the first ones.
 */
export function compareResponses(responses: Each<ComparedResponse>): Found {
  const found: Found = { differences: [], unstable: [] };
  const partLocation = (part: Difference["part"]): DiffLocation => ({
    part,
    name: null,
    kind: null,
    field: "",
    isSecret: false,
  });
  const resources = mapEach(responses, (one) => one.desired?.resources ?? {});
  for (const [name, each] of membersOf(withStableNames(resources))) {
    const kind = kindOf([...each.new, ...each.old].find(Boolean)) || null;
    const location = { ...partLocation("resource"), name, kind };
    if (reportVarying(mapEach(each, Boolean), "presence", location, found))
      continue;
    const [[a], [b]] = [each.old, each.new];
    if (a && b) walkResources(each, location, found);
    else
      found.differences.push({
        ...location,
        change: changeOf(a, b),
        old: undefined,
        new: undefined,
      });
    if (isVaryingName(name)) {
      const sides = SIDES.filter((side) => each[side][0] !== undefined);
      found.unstable.push({ ...location, varies: "name", sides });
    }
  }
  walkResources(
    mapEach(responses, (one) => one.desired?.composite),
    partLocation("composite"),
    found,
  );
  const rest = mapEach(responses, restOf);
  for (const part of OTHER_PARTS)
    walk(
      mapEach(rest, (one) => one[part]),
      partLocation(part),
      found,
    );
  return found;
}

/** A human-readable label for the object that differs, such as `bucket (Bucket)` or `context`. */
export function subjectLabel({ kind, name, part }: FieldLocation): string {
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

/** One value for each response of each side. */
type Each<T> = Both<readonly T[]>;

function mapEach<T, U>(each: Each<T>, map: (one: T) => U): Each<U> {
  return mapSides(each, (all) => all.map((one) => map(one)));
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
  each: Each<Resource | undefined>,
  location: DiffLocation,
  found: Found,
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
  walk(
    mapEach(each, (one) => one?.resource ?? {}),
    location,
    found,
  );
  walk(mapEach(each, ready), { ...location, field: READY }, found);
  walk(
    mapEach(each, details),
    { ...location, field: CONNECTION_DETAILS, isSecret: true },
    found,
  );
}

type Value = JsonValue | undefined;

/**
 * Recurses to leaf values, even in added or removed subtrees, because a Secret can be nested
 * anywhere.
 */
function walk(each: Each<Value>, location: DiffLocation, found: Found): void {
  const all = [...each.old, ...each.new];
  if (areEqual(all)) return;
  const isPresent = mapEach(each, (one) => one !== undefined);
  if (reportVarying(isPresent, "presence", location, found)) return;
  const child = (name: string | number): DiffLocation => ({
    ...location,
    field: appendFieldPath(location.field, name),
    isSecret:
      location.isSecret ||
      (typeof name === "string" &&
        all.some((one) => isSecretField(objectOrEmpty(one), name))),
  });
  const present = all.filter((one) => one !== undefined);
  const isLeaf = !all.some(hasMembers);
  if (!isLeaf && present.every(isJsonObject)) {
    for (const [name, member] of membersOf(mapEach(each, objectOrEmpty)))
      walk(member, child(name), found);
    return;
  }
  if (!isLeaf && present.every(Array.isArray)) {
    let lists = mapEach(each, (one) => (Array.isArray(one) ? one : []));
    const sides = SIDES.filter((side) => hasVaryingOrder(lists[side]));
    if (sides.length > 0) {
      found.unstable.push({ ...location, varies: "order", sides });
      lists = mapEach(lists, (list) => sortedByContent(list));
    }
    for (const [at, item] of itemsOf(lists).entries())
      walk(item, child(at), found);
    return;
  }
  // A value that only one side has is a difference, even if it varies.
  const mayVary = isLeaf && present.length < all.length;
  if (!mayVary && reportVarying(each, "value", location, found)) return;
  const [[a], [b]] = [each.old, each.new];
  if (isLeaf) {
    const change = changeOf(a, b);
    found.differences.push({ ...location, change, old: a, new: b });
  } else {
    walk({ ...each, new: [undefined] }, location, found);
    walk({ ...each, old: [undefined] }, location, found);
  }
}

/** Reports an unstable field, and returns true, if the values of a side are not all equal. */
function reportVarying(
  each: Each<unknown>,
  varies: UnstableField["varies"],
  location: DiffLocation,
  found: Found,
): boolean {
  const sides = SIDES.filter((side) => !areEqual(each[side]));
  if (sides.length > 0) found.unstable.push({ ...location, varies, sides });
  return sides.length > 0;
}

function areEqual([first, ...others]: readonly unknown[]): boolean {
  return others.every((one) => isDeepStrictEqual(first, one));
}

function hasMembers(value: Value): boolean {
  return typeof value === "object" && Object.keys(value ?? {}).length > 0;
}

function changeOf(a: unknown, b: unknown): Difference["change"] {
  if (a === undefined) return "added";
  return b === undefined ? "removed" : "changed";
}

function membersOf<T>(each: Each<Readonly<Record<string, T>>>) {
  const names = [...each.old, ...each.new].flatMap((one) => Object.keys(one));
  const own = (name: string) =>
    mapEach(each, (one) => (Object.hasOwn(one, name) ? one[name] : undefined));
  return [...new Set(names)]
    .sort(compare)
    .map((name) => [name, own(name)] as const);
}

/**
 * Pairs list items by index after dropping the common suffix, so that one insertion does not mark
 * every later item as changed.
 */
function itemsOf(each: Each<readonly JsonValue[]>): Each<Value>[] {
  const lists = mapEach(each, (list) => [...list]);
  const all = [...lists.old, ...lists.new];
  const longest = () => Math.max(...all.map(({ length }) => length));
  while (longest() > 0 && areEqual(all.map((list) => list.at(-1))))
    for (const list of all) list.pop();
  return Array.from({ length: longest() }, (_, at) =>
    mapEach(lists, (list) => list[at]),
  );
}
