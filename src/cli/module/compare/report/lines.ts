/** Formats changes as the lines of the human-readable reports. */
import { listed, printable } from "../../../../common/errors.js";
import {
  appendFieldPath,
  joinFieldPath,
} from "../../../../util/formats/field-path.js";
import { groupBy, type NonEmpty } from "../../../common/group-by.js";
import { CONNECTION_DETAILS, subjectLabel } from "../diff/differences.js";
import { type Both, mapSides } from "../sides.js";
import {
  type Change,
  countXrs,
  type FieldChange,
  isCommon,
  type Origin,
  type Rank,
  type ResourceChange,
  valueOf,
} from "./changes.js";
import type { Group } from "./groups.js";
import { ANY, type Pattern } from "./patterns.js";

/** Only `label` has no text from a module or tenant. */
export interface Line {
  readonly rank: Rank;
  /** An XR, or one of its resources. A fleet's lines have none. */
  readonly subject?: string;
  readonly isBelowXr?: true;
  readonly label?: string;
  /** The text, in the parts between which a long line may be wrapped. */
  readonly parts: readonly string[];
  /** In a fleet, the resources and XRs that have the change. */
  readonly where?: string;
}

/** A list names all of its items if they fit in its size, and otherwise this many. */
export const MAX_NAMES = 3;
const VALUE_LIST_CHARS = 300;
const NAME_LIST_CHARS = 80;

/** @param changes equal changes of one XR */
export function xrLine(changes: NonEmpty<Change>): Line {
  const [first] = changes;
  const line = { rank: first.rank, isBelowXr: true } as const;
  switch (first.type) {
    case "field":
      return {
        ...line,
        subject: resourcesText(changes),
        parts: fieldParts(
          first.field,
          first,
          first.values && mapSides(first.values, (text) => [text]),
        ),
      };
    case "resource":
      return {
        ...line,
        subject: subjectText(first),
        parts: [actionText(first, true)],
      };
    case "message":
      return {
        ...line,
        subject: first.label,
        parts: [printable(first.text, 2_000)],
      };
  }
}

/** @param totalXrs the number of XRs in the comparison */
export function fleetLine({ changes, pattern }: Group, totalXrs: number): Line {
  const [first] = changes;
  const { rank } = first;
  const xrs = xrsText(changes, totalXrs);
  switch (first.type) {
    case "field": {
      const fields = changes.filter((one) => one.type === "field");
      const where = `${resourcesText(changes)} of ${xrs}`;
      return { rank, parts: fieldsParts(first, fields, pattern), where };
    }
    case "resource": {
      const resources = changes.filter((one) => one.type === "resource");
      return { rank, parts: resourcesParts(first, resources), where: xrs };
    }
    case "message": {
      const parts = alternatives(changes, valueOf, "message");
      return { rank, label: first.label, parts, where: xrs };
    }
  }
}

function fieldsParts(
  first: FieldChange,
  fields: readonly FieldChange[],
  pattern: Pattern,
): string[] {
  const values =
    first.values &&
    mapSides(first.values, (_, side) =>
      alternatives(fields, (one) => one.values?.[side] ?? "", "value"),
    );
  if (fields.every(({ field }) => field === first.field))
    return fieldParts(first.field, first, values);
  const parts = fieldParts(patternText(pattern), first, values);
  if (!pattern.includes(ANY)) return parts;
  const keyOf = ({ path }: FieldChange) =>
    path.filter((_, at) => pattern[at] === ANY).join(".");
  return [...parts, "where * is", ...alternatives(fields, keyOf, "key")];
}

function resourcesParts(
  first: ResourceChange,
  resources: readonly ResourceChange[],
): string[] {
  const names = alternatives(resources, valueOf, "name");
  const kind = first.kind === null ? "" : ` (${printable(first.kind, 100)})`;
  const details = new Set(resources.map(({ effect }) => effect?.detail ?? ""));
  return [
    ...names.with(-1, `${names.at(-1) ?? ""}${kind}:`),
    actionText(first, resources.length === 1),
    ...(details.size > 1 ? [`(and ${details.size - 1} similar)`] : []),
  ];
}

/**
 * For example `a`, `| b` and `(and 9 other values)`, the most frequent first. A list that is too long
 * keeps its common items, and its first few repeated ones.
 */
function alternatives<T extends Change>(
  changes: readonly T[],
  textOf: (change: T) => string,
  noun: string,
): string[] {
  const total = countXrs(changes);
  const all = [...groupBy(changes, textOf)]
    .map(([text, some]) => ({ text, xrs: countXrs(some) }))
    .sort((a, b) => b.xrs - a.xrs);
  const fits = all.map(({ text }) => text).join("").length <= VALUE_LIST_CHARS;
  const named = all.filter(
    ({ xrs }, at) =>
      fits || at === 0 || isCommon(xrs, total) || (xrs > 1 && at < MAX_NAMES),
  );
  const others = all.length - named.length;
  return [
    ...named.map(
      ({ text }, at) => `${at === 0 ? "" : "| "}${printable(text, 2_000)}`,
    ),
    ...(others === 0
      ? []
      : [`(and ${others} other ${noun}${others === 1 ? "" : "s"})`]),
  ];
}

export function originText({ isCreation, name, step }: Origin): string {
  const text =
    step === undefined ? name : `${name} (step ${printable(step, 40)})`;
  return isCreation ? `${text} (creation)` : text;
}

function fieldParts(
  field: string,
  { remark }: FieldChange,
  values: Both<readonly string[]> | undefined,
): string[] {
  const name = `${printable(field, 1_000)}:`;
  if (values === undefined) return [name, remark];
  const [first = "", ...rest] = values.new;
  const remarks = remark === "" ? [] : [`(${remark})`];
  return [name, ...values.old, `→ ${first}`, ...rest, ...remarks];
}

function patternText(pattern: Pattern): string {
  return pattern.reduce<string>((text, key) => {
    if (key === null) return `${text}[*]`;
    return key === ANY || key === CONNECTION_DETAILS
      ? joinFieldPath(text, key)
      : appendFieldPath(text, key);
  }, "");
}

function actionText(
  { effect, verb }: ResourceChange,
  namesObject: boolean,
): string {
  const { detail = "", object = "" } = effect ?? {};
  return `${verb}${namesObject && object ? ` (${printable(object, 600)})` : ""}${detail && `: ${detail}`}`;
}

function subjectText(change: FieldChange | ResourceChange): string {
  return printable(subjectLabel(change), 300);
}

/** For example `db (Instance)`, `600 resources (https, ssh)`, `742 resources (Subnet)` or `context`. */
function resourcesText(changes: readonly Change[]): string {
  const located = changes.filter((one) => one.type !== "message");
  const [subject = "", ...others] = new Set(located.map(subjectText));
  if (others.length === 0) return subject;
  const { size } = new Set(
    located.map(({ name, origin }) => JSON.stringify([origin.name, name])),
  );
  const [namesOrKinds] = (["name", "kind"] as const)
    .map((key) =>
      listed(
        located.map((one) => one[key] ?? "?"),
        Infinity,
      ),
    )
    .filter(({ length }) => length <= NAME_LIST_CHARS);
  return namesOrKinds === undefined
    ? `${size} resources`
    : `${size} resources (${printable(namesOrKinds, NAME_LIST_CHARS)})`;
}

function xrsText(changes: NonEmpty<Change>, totalXrs: number): string {
  const origins = changes.map(({ origin }) => origin);
  const labels = [...groupBy(origins, ({ name }) => name).values()].map(
    ([one]) => originText(one),
  );
  const { length } = labels;
  if (length === 1) return listed(labels);
  if (length === totalXrs)
    return `all ${length} XRs${origins.every(({ isCreation }) => isCreation) ? " (creation)" : ""}`;
  const isUrgent = ["failure", "loss"].includes(changes[0].rank);
  return `${length} XRs: ${listed(labels, isUrgent || length <= MAX_NAMES ? MAX_NAMES : 1)}`;
}
