/** Formats changes as the lines of the human-readable reports. */
import { listed, printable } from "../../../../common/errors.js";
import {
  appendFieldPath,
  joinFieldPath,
} from "../../../../util/formats/field-path.js";
import { groupBy, type NonEmpty } from "./group-by.js";
import { CONNECTION_DETAILS, subjectLabel } from "../diff/differences.js";
import { type Both, mapSides } from "../sides.js";
import {
  type Change,
  countXrs,
  type FieldChange,
  isCommon,
  isFailureOrLoss,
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
  readonly isUnchangedXr?: boolean;
  readonly label?: string;
  /** The text, in the parts between which a long line may be wrapped. */
  readonly parts: readonly string[];
  /** In a fleet, the resources and XRs that have the change. */
  readonly where?: string;
}

/** Up to this many XRs are named, and as many resources of one XR have a line each. */
export const MAX_NAMES = 3;
/** A list of values is complete up to this size. */
const SHORT_LIST_CHARS = 300;
/** A longer one names up to this many repeated values or exceptions. */
const MAX_NAMED_VALUES = 50;
/** Resources are named up to this size, unless the change is only a label. */
const NAME_LIST_CHARS = 200;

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
export function fleetLine(group: Group, totalXrs: number): Line {
  const { changes, pattern, valueClass } = group;
  const [first] = changes;
  const { rank } = first;
  const xrs = xrsText(changes, totalXrs);
  const values = (noun: string) =>
    alternatives(changes, valueOf, {
      noun,
      maxNamed: rank === "label" ? MAX_NAMES : MAX_NAMED_VALUES,
      areExceptions: valueClass === "exception",
    });
  switch (first.type) {
    case "field": {
      const fields = changes.filter((one) => one.type === "field");
      const parts = fieldsParts(first, fields, pattern, values("value"));
      return { rank, parts, where: `${resourcesText(changes)} of ${xrs}` };
    }
    case "resource": {
      const resources = changes.filter((one) => one.type === "resource");
      const parts = resourcesParts(first, resources, values("name"));
      return { rank, parts, where: xrs };
    }
    case "message":
      return { rank, label: first.label, parts: values("message"), where: xrs };
  }
}

function fieldsParts(
  first: FieldChange,
  fields: readonly FieldChange[],
  pattern: Pattern,
  newValues: readonly string[],
): string[] {
  const oldOf = ({ values }: FieldChange) => values?.old ?? "";
  const values = first.values && {
    old: alternatives(fields, oldOf, { noun: "value", maxNamed: 1 }),
    new: newValues,
  };
  if (fields.every(({ field }) => field === first.field))
    return fieldParts(first.field, first, values);
  const parts = fieldParts(patternText(pattern), first, values);
  if (!pattern.includes(ANY)) return parts;
  const keyOf = ({ path }: FieldChange) =>
    path.filter((_, at) => pattern[at] === ANY).join(".");
  const keys = alternatives(fields, keyOf, {
    noun: "key",
    maxNamed: MAX_NAMED_VALUES,
  });
  return [...parts, "where * is", ...keys];
}

function resourcesParts(
  first: ResourceChange,
  resources: readonly ResourceChange[],
  names: readonly string[],
): string[] {
  const kind = first.kind === null ? "" : ` (${printable(first.kind, 100)})`;
  const details = new Set(resources.map(({ effect }) => effect?.detail ?? ""));
  return [
    ...names.with(-1, `${names.at(-1) ?? ""}${kind}:`),
    actionText(first, resources.length === 1),
    ...(details.size > 1 ? [`(and ${details.size - 1} similar)`] : []),
  ];
}

interface ListOptions {
  /** What the items are, in the singular. */
  readonly noun: string;
  /** A long list names its common items, and the repeated ones among this many. */
  readonly maxNamed: number;
  /** Exceptions are named although they are not repeated, unless they exceed `maxNamed`. */
  readonly areExceptions?: boolean;
}

/** For example `a`, `| b` and `(and 9 other values)`, the most frequent first. */
function alternatives<T extends Change>(
  changes: readonly T[],
  textOf: (change: T) => string,
  { areExceptions = false, maxNamed, noun }: ListOptions,
): string[] {
  const total = countXrs(changes);
  const all = [...groupBy(changes, textOf)]
    .map(([text, some]) => ({ text, xrs: countXrs(some) }))
    .sort((a, b) => b.xrs - a.xrs);
  const isComplete =
    all.map(({ text }) => text).join("").length <= SHORT_LIST_CHARS ||
    (areExceptions && all.length <= maxNamed);
  const named = all.filter(
    ({ xrs }, at) =>
      isComplete ||
      at === 0 ||
      isCommon(xrs, total) ||
      (xrs > 1 && at < maxNamed),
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
  { description }: FieldChange,
  values: Both<readonly string[]> | undefined,
): string[] {
  const name = `${printable(field, 1_000)}:`;
  if (values === undefined) return [name, description];
  const [first = "", ...rest] = values.new;
  const descriptions = description === "" ? [] : [`(${description})`];
  return [name, ...values.old, `→ ${first}`, ...rest, ...descriptions];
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
function resourcesText(changes: NonEmpty<Change>): string {
  const located = changes.filter((one) => one.type !== "message");
  const [subject = "", ...others] = new Set(located.map(subjectText));
  if (others.length === 0) return subject;
  const { size } = new Set(
    located.map(({ name, origin }) => JSON.stringify([origin.name, name])),
  );
  if (changes[0].rank === "label") return `${size} resources`;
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
  const namesSeveral = isFailureOrLoss(changes[0].rank) || length <= MAX_NAMES;
  return `${length} XRs: ${listed(labels, namesSeveral ? MAX_NAMES : 1)}`;
}
