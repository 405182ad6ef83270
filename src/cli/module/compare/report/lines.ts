/** Formats changes as the lines of the human-readable reports. */
import { listed, printable } from "../../../../common/errors.js";
import {
  appendFieldPath,
  joinFieldPath,
} from "../../../../util/formats/field-path.js";
import { groupBy, type NonEmpty } from "../../../common/group-by.js";
import { CONNECTION_DETAILS, subjectLabel } from "../diff/differences.js";
import { type Both, mapSides } from "../sides.js";
import type {
  Change,
  FieldChange,
  Origin,
  Rank,
  ResourceChange,
} from "./changes.js";
import { type Group, type Pattern, valueOf } from "./groups.js";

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

/** Up to this many resources, kinds, XRs or old values are named. */
export const MAX_NAMES = 3;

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
export function fleetLine(
  { changes, examples, pattern }: Group,
  totalXrs: number,
): Line {
  const [first] = changes;
  const { rank } = first;
  const xrs = xrsText(changes, totalXrs);
  const named = examples.map((one) => printable(valueOf(one), 2_000));
  const others = new Set(changes.map(valueOf)).size - named.length;
  const values = (noun: string) => [
    ...alternatives(named),
    ...(others === 0
      ? []
      : [`(and ${others} other ${noun}${others === 1 ? "" : "s"})`]),
  ];
  switch (first.type) {
    case "field": {
      const fields = changes.filter((one) => one.type === "field");
      const field = fields.every((one) => one.field === first.field)
        ? first.field
        : patternText(pattern);
      const both = first.values && {
        old: others === 0 ? oldValues(fields) : [first.values.old],
        new: values("value"),
      };
      return {
        rank,
        parts: fieldParts(field, first, both),
        where: `${resourcesText(changes)} of ${xrs}`,
      };
    }
    case "resource": {
      const kind = first.kind === null ? "" : `(${printable(first.kind, 100)})`;
      const subject = [...values("name"), kind].filter(Boolean).join(" ");
      const action = actionText(first, changes.length === 1);
      return { rank, parts: [`${subject}:`, action], where: xrs };
    }
    case "message":
      return { rank, label: first.label, parts: values("message"), where: xrs };
  }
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

function alternatives(texts: readonly string[]): string[] {
  return texts.map((text, at) => (at === 0 ? text : `| ${text}`));
}

function patternText(pattern: Pattern): string {
  return pattern.reduce<string>((text, key) => {
    if (key === null) return `${text}[*]`;
    return key === "*" || key === CONNECTION_DETAILS
      ? joinFieldPath(text, key)
      : appendFieldPath(text, key);
  }, "");
}

/** The rarest come first, so that an exception stays visible. */
function oldValues(changes: readonly FieldChange[]): string[] {
  const values = [...groupBy(changes, (one) => one.values?.old ?? "")]
    .sort(([, a], [, b]) => a.length - b.length)
    .map(([value]) => value);
  return values.length <= MAX_NAMES
    ? alternatives(values)
    : [...values.slice(0, 1), `(and ${values.length - 1} others)`];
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

/** For example `db (Instance)`, `742 resources (Subnet)` or `context`. */
function resourcesText(changes: readonly Change[]): string {
  const located = changes.filter((one) => one.type !== "message");
  const [subject = "", ...others] = new Set(located.map(subjectText));
  if (others.length === 0) return subject;
  const { size } = new Set(
    located.map(({ name, origin }) => JSON.stringify([origin.name, name])),
  );
  const kinds = new Set(
    located.map(({ kind }) => printable(kind ?? "no kind", 100)),
  );
  return `${size} resources${kinds.size <= MAX_NAMES ? ` (${listed(kinds)})` : ""}`;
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
