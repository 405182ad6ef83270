/** The lines that describe a finding in the human-readable reports. */
import type { JsonValue } from "@bufbuild/protobuf";

import { printable, quoted } from "../../../../common/errors.js";
import {
  type Difference,
  type FieldLocation,
  subjectLabel,
  type UnstableField,
} from "../diff/differences.js";
import {
  type Effect,
  type Finding,
  isDestructive,
} from "../verdict/finding.js";
import { valueLines } from "./value-lines.js";

/** The order of a report. */
export const RANKS = {
  failure: 0,
  loss: 1,
  acceptedLoss: 2,
  inconclusive: 3,
  change: 4,
  unaffected: 5,
} as const;

export interface Line {
  readonly rank: number;
  readonly subject: string;
  readonly text: string;
  /** Lines are of one kind if they have the same topic, and the same message apart from its values. */
  readonly topic: string;
  readonly message?: string;
  /** A field's new value, which XRs may share although their old values differ. */
  readonly outcome?: string;
}

const HIDDEN = "(secret)";
const VERBS = {
  create: "added",
  update: "changed",
  "leave behind": "left behind",
  delete: "removed",
};

/** Returns the losses, then the added resources, the differences and the notes. */
export function linesOf(
  { differences, effects = [], notes, unstable = [] }: Finding,
  isInFull: boolean,
): Line[] {
  const created = effects.filter(({ action }) => action === "create");
  const whole = [...effects.filter(isDestructive), ...created];
  const described = new Set(whole.map(({ name }) => name));
  const isDescribed = ({ field, name, reason }: Difference) =>
    field === "" && reason === undefined && described.has(name ?? "");
  const reordered = new Map<string, Line>();
  const lines = differences.flatMap((one) => {
    if (one.reorderedList === undefined)
      return isDescribed(one) ? [] : differenceLines(one, isInFull);
    const list = { ...one, field: one.reorderedList };
    const line = fieldLine(
      list,
      `${list.field}: the same items in another order: sort the list in the function`,
    );
    reordered.set(line.subject + line.text, line);
    return isInFull ? differenceLines(one, isInFull) : [];
  });
  return [
    ...whole.map(effectLine).sort((a, b) => a.rank - b.rank),
    ...reordered.values(),
    ...lines,
    ...unstable.map((one) => fieldLine(one, unstableText(one))),
    ...notes.map((note) => messageLine(RANKS.change, "note", note)),
  ];
}

export function messageLine(
  rank: number,
  subject: string,
  message: string,
): Line {
  return {
    rank,
    subject,
    text: printable(message, 2_000),
    topic: subject,
    message,
  };
}

function effectLine(effect: Effect): Line {
  const { accepted, action, detail, kind, name, object } = effect;
  const lossRank = accepted ? RANKS.acceptedLoss : RANKS.loss;
  const subject = printable(
    subjectLabel({ name, kind: kind || null, part: "resource", field: "" }),
    300,
  );
  return {
    rank: isDestructive(effect) ? lossRank : RANKS.change,
    subject,
    text: `${VERBS[action]}${accepted ? ", accepted" : ""}${object && ` (${printable(object, 600)})`}${detail && `: ${detail}`}`,
    topic: `${action} ${kind}`,
    message: detail,
  };
}

function fieldLine(location: FieldLocation, text: string): Line {
  const { field, kind, part } = location;
  const subject = printable(subjectLabel(location), 300);
  const topic = `${part} ${kind ?? ""} ${field}`;
  return { rank: RANKS.change, subject, text, topic };
}

/** Shows no values, because they are often generated passwords. */
function unstableText({ cause, field, sides, varies }: UnstableField): string {
  const subject = field === "" ? "" : `${printable(field, 1_000)}: `;
  const when = cause === "startup" ? "between starts of" : "in";
  return `${subject}unstable, its ${varies} varies ${when} ${sides.join(" and ")}`;
}

export function withoutSecrets({ isSecret, ...one }: Difference) {
  const hide = (value: JsonValue | undefined) =>
    isSecret && value !== undefined ? HIDDEN : value;
  return { ...one, needs: undefined, old: hide(one.old), new: hide(one.new) };
}

function differenceLines(difference: Difference, isInFull: boolean): Line[] {
  const { change, field, old, new: next, reason } = withoutSecrets(difference);
  const scope =
    difference.step === undefined
      ? ""
      : ` (only in the step ${quoted(difference.step)})`;
  if (field === "") return [fieldLine(difference, (reason ?? change) + scope)];
  const label = reason === undefined ? field : `${field}: ${reason}`;
  const line = fieldLine(difference, label);
  if (reason !== undefined && old === undefined) return [line];
  return valueLines({ old, new: next }, isInFull).map((values) => ({
    ...line,
    text: `${label}: ${values}${scope}`,
    topic: `${line.topic} ${change}`,
    outcome: values.split(" → ").at(-1) ?? "",
  }));
}
