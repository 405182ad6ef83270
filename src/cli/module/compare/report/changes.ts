/** Lists what a finding reports, as structured values that can be grouped. */
import type { JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../../../common/errors.js";
import { groupBy } from "./group-by.js";
import type {
  Difference,
  FieldLocation,
  UnstableField,
} from "../diff/differences.js";
import { type Both, mapSides } from "../sides.js";
import {
  type Effect,
  type Finding,
  isDestructive,
} from "../verdict/finding.js";
import { valueTexts } from "./values.js";

/** The order of a report. */
const RANKS = [
  "failure",
  "loss",
  "accepted loss",
  "inconclusive",
  "addition",
  "field",
  "label",
  "note",
  "unaffected",
] as const;

export type Rank = (typeof RANKS)[number];

export type Change = FieldChange | ResourceChange | Message;

/** The XR that a change concerns. */
export type Origin = Pick<Finding, "isCreation" | "name" | "step">;

interface Ranked {
  readonly rank: Rank;
  readonly origin: Origin;
}

export interface FieldChange extends Ranked, FieldLocation {
  readonly type: "field";
  /** How the field changes, apart from its values. Usually empty. */
  readonly description: string;
  readonly values?: Both<string>;
  /** Distinguishes added, changed and removed values, and the parts of a long value. */
  readonly variant?: string;
}

/** A whole resource that is added or lost. */
export interface ResourceChange
  extends Ranked, Pick<FieldLocation, "kind" | "name" | "part"> {
  readonly type: "resource";
  readonly verb: string;
  readonly effect?: Effect;
}

export interface Message extends Ranked {
  readonly type: "message";
  /** Has no text from a module or tenant. */
  readonly label: string;
  readonly text: string;
}

const LABEL_KEYS: readonly (number | string)[] = [
  "annotations",
  "labels",
  "tags",
];
const VERBS = {
  create: "added",
  update: "changed",
  "leave behind": "left behind",
  delete: "removed",
};

export function byRank(
  a: { readonly rank: Rank },
  b: { readonly rank: Rank },
): number {
  return RANKS.indexOf(a.rank) - RANKS.indexOf(b.rank);
}

export function isFailureOrLoss(rank: Rank): boolean {
  return rank === "failure" || rank === "loss";
}

export function countXrs(changes: readonly Change[]): number {
  return new Set(changes.map(({ origin }) => origin.name)).size;
}

/** A value or key is common if several XRs have it, and at least a tenth of them. */
export function isCommon(xrs: number, total: number): boolean {
  return xrs > 1 && xrs * 10 >= total;
}

/** A field's new value, a resource's name, or a message's text. */
export function valueOf(change: Change): string {
  switch (change.type) {
    case "field":
      return change.values?.new ?? "";
    case "resource":
      return change.name ?? change.part;
    case "message":
      return change.text;
  }
}

/** @param isInFull whether to list every part of a long value, and every item of a reordered list */
export function changesOf(finding: Finding, isInFull: boolean): Change[] {
  const { differences, effects = [], notes, unstable = [] } = finding;
  const whole = effects.filter(({ action }) => action !== "update");
  const hasEffect = ({ field, name, reason }: Difference) =>
    field === "" &&
    reason === undefined &&
    whole.some((one) => one.name === name);
  const isShown = (one: Difference) =>
    !hasEffect(one) && (isInFull || one.reorderedList === undefined);
  return [
    ...whole.map((one) => effectChange(one, finding)),
    ...reorderedLists(finding),
    ...differences
      .filter(isShown)
      .flatMap((one) => differenceChanges(one, finding, isInFull)),
    // An unstable field has no values, because they are often generated passwords.
    ...unstable.map((one) => describedChange(one, unstableText(one), finding)),
    ...notes.map((note) => messageOf("note", "note", note, finding)),
  ].sort(byRank);
}

export function messageOf(
  rank: Rank,
  label: string,
  text: string,
  origin: Origin,
): Message {
  return { type: "message", rank, origin, label, text };
}

export function maskedValues({
  isSecret,
  new: next,
  old,
}: Difference): Both<JsonValue | undefined> {
  return mapSides({ old, new: next }, (value) =>
    isSecret && value !== undefined ? "(secret)" : value,
  );
}

function effectChange(effect: Effect, origin: Origin): ResourceChange {
  const { accepted, action, kind, name } = effect;
  const lossRank = accepted ? "accepted loss" : "loss";
  const rank = isDestructive(effect) ? lossRank : "addition";
  const verb = accepted ? `${VERBS[action]}, accepted` : VERBS[action];
  return {
    type: "resource",
    rank,
    origin,
    part: "resource",
    name,
    kind: kind || null,
    verb,
    effect,
  };
}

function reorderedLists(finding: Finding): Change[] {
  const items = finding.differences.filter(
    ({ reorderedList }) => reorderedList !== undefined,
  );
  const lists = groupBy(items, (one) =>
    JSON.stringify([one.part, one.name, one.reorderedList]),
  );
  return [...lists.values()].map(([one]) => {
    const field = one.reorderedList ?? "";
    const description =
      "the same items in another order: sort the list in the function";
    return describedChange(
      { ...one, field, path: [field] },
      description,
      finding,
    );
  });
}

function differenceChanges(
  difference: Difference,
  origin: Finding,
  isInFull: boolean,
): Change[] {
  const { change, field, reason, step } = difference;
  const scope = step === undefined ? [] : [`only in the step ${quoted(step)}`];
  const describe = (descriptions: readonly (string | undefined)[]) =>
    describedChange(
      difference,
      [...descriptions, ...scope].filter(Boolean).join(", "),
      origin,
    );
  if (field === "") {
    const described = describe([reason ?? change]);
    if (change === "added") return [{ ...described, rank: "addition" }];
    // The resource is lost as soon as the XR no longer fails.
    const isLoss = change === "removed" && origin.verdict === "fails";
    return [isLoss ? { ...described, rank: "loss" } : described];
  }
  if (reason !== undefined && difference.old === undefined)
    return [describe([reason])];
  const { notice, pairs } = valueTexts(maskedValues(difference), isInFull);
  return [
    ...pairs.map((values, at) => ({
      ...describe([reason]),
      values,
      variant: `${change} ${at}`,
    })),
    ...(notice === undefined ? [] : [describe([notice])]),
  ];
}

function describedChange(
  location: FieldLocation,
  description: string,
  origin: Origin,
): FieldChange | ResourceChange {
  const { field, kind, name, part, path } = location;
  if (field === "")
    return {
      type: "resource",
      rank: "field",
      origin,
      kind,
      name,
      part,
      verb: description,
    };
  const rank = path.some((key) => LABEL_KEYS.includes(key)) ? "label" : "field";
  return {
    type: "field",
    rank,
    origin,
    field,
    kind,
    name,
    part,
    path,
    description,
  };
}

function unstableText({ cause, sides, varies }: UnstableField): string {
  const when = cause === "startup" ? "between starts of" : "in";
  return `unstable, its ${varies} varies ${when} ${sides.join(" and ")}`;
}
