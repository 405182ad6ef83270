import { printable } from "../../../../common/errors.js";
import { noteText } from "../../../common/diagnostics.js";
import { groupBy } from "../../../common/group-by.js";
import { escapeForTerminal } from "../../../common/guest-log.js";
import { jsonLine } from "../../../common/json-line.js";
import type { UnstableField } from "../diff/differences.js";
import type { Unaffected } from "../samples.js";
import { type Finding, isOnlyUnstable } from "../verdict/finding.js";
import {
  isModule,
  serverOf,
  type Version,
  type Versions,
} from "../versions.js";
import {
  type Entry,
  fleetEntries,
  listEntries,
  NOT_REACHED,
} from "./entries.js";
import { withoutSimilar } from "./groups.js";
import { withoutSecrets } from "./lines.js";

interface Comparison {
  readonly versions: Versions;
  readonly findings: readonly Finding[];
  readonly unaffected?: readonly Unaffected[];
  readonly notes: readonly string[];
  /** Whether human-readable reports show every difference and every changed part of a value. */
  readonly isInFull: boolean;
}

/** The report function for each `--output` format. */
export const REPORTS = {
  text: textReport,
  json: jsonReport,
  markdown: markdownReport,
};

/** One screen, apart from the summary, the headings and the line that reports a cut. */
const MAX_LINES = 45;
/** Up to this many XRs are listed by name if they fit, and three even if they do not. */
const MAX_LISTED_XRS = 10;
/** Longer names do not widen the column. */
const MAX_COLUMN_CHARS = 60;
/** GitHub limits a pull request comment to 65,536 characters. */
const MAX_COMMENT_CHARS = 60_000;
const ACCEPTED = "accepted as generated";

/** The entries and notes of the human-readable reports. */
function bodyOf(comparison: Comparison): [Entry[], string[]] {
  const { findings, isInFull, unaffected = [] } = comparison;
  const notes = notesOf(comparison);
  const section = (subject: string, details: readonly Entry[]): Entry[] =>
    details.length === 0 ? [] : [{ subject: `${subject}:`, text: "", details }];
  const lineCount = (entries: readonly Entry[]) =>
    entries.flatMap((one) => [one, ...(one.details ?? [])]).length;
  const generated = section(ACCEPTED, generatedEntries(findings));
  const room = MAX_LINES - notes.length - lineCount(generated);
  const { size } = new Set(
    [...findings, ...unaffected].map(({ name }) => name),
  );
  if (isInFull || size <= MAX_LISTED_XRS) {
    const unreached = unaffected.map(({ name, reason }) => ({
      subject: name,
      text: reason,
    }));
    const list = [
      ...listEntries(findings, isInFull),
      ...section(NOT_REACHED, unreached),
    ];
    if (isInFull || size <= 3 || lineCount(list) <= room)
      return [[...list, ...generated], notes];
  }
  return [[...fleetEntries(findings, unaffected, room), ...generated], notes];
}

function textReport(comparison: Comparison): string {
  const [entries, notes] = bodyOf(comparison);
  const rows = entries.flatMap(({ details = [], label, subject, text }) => [
    { left: subject, right: [label, text].filter(Boolean).join(": ") },
    ...details.map((one) => ({ left: `  ${one.subject}`, right: one.text })),
  ]);
  const width = rows.reduce(
    (most, { left: { length } }) =>
      length > MAX_COLUMN_CHARS ? most : Math.max(most, length),
    0,
  );
  return [
    ...rows.map(({ left, right }) =>
      right ? `${left.padEnd(width)}    ${right}` : left,
    ),
    ...notes.map(noteText),
    summaryOf(comparison),
  ]
    .map((line) => `${escapeForTerminal(line)}\n`)
    .join("");
}

/** These fields are a public interface, documented in `docs/module-compare.md`. */
function jsonReport({
  findings,
  notes,
  unaffected = [],
  versions,
}: Comparison): string {
  const about = (one: Version) => ({
    name: one.name,
    digest: isModule(one) ? one.found.module.digest : null,
  });
  const mayVary =
    serverOf(versions) !== undefined ||
    findings.some(({ unstable }) => unstable !== undefined);
  const generated = generatedFields(findings);
  return jsonLine({
    old: about(versions.old),
    new: about(versions.new),
    summary: {
      ...countOf(findings),
      ...effectCounts(findings),
      ...(mayVary && { unstable: findings.filter(isOnlyUnstable).length }),
    },
    notes,
    requests: findings.map(
      ({
        differences,
        effects = [],
        isCreation,
        name,
        reason,
        notes,
        step,
        unstable = [],
        verdict,
      }) => ({
        resource: name,
        step,
        ...(isCreation && { creation: true }),
        verdict,
        reason,
        notes,
        differences: differences.map(withoutSecrets),
        effects,
        ...(mayVary && { unstable: unstable.map(unstableJson) }),
      }),
    ),
    ...(generated.length > 0 && { generated }),
    ...(unaffected.length > 0 && {
      unaffected: unaffected.map(({ name, reason }) => ({
        resource: name,
        reason,
      })),
    }),
  });
}

function unstableJson({
  cause,
  field,
  kind,
  name,
  part,
  sides,
  varies,
}: UnstableField) {
  return { part, name, kind, field, varies, sides, cause };
}

/** Each field that `--allow-generated` accepted, once for each kind, with its number of requests. */
function generatedFields(findings: readonly Finding[]) {
  const fields = new Map<
    string,
    { field: UnstableField; requests: Set<Finding> }
  >();
  for (const finding of findings)
    for (const field of finding.generated ?? []) {
      const key = JSON.stringify([field.part, field.kind, field.field]);
      const requests = fields.get(key)?.requests ?? new Set();
      fields.set(key, { field, requests: requests.add(finding) });
    }
  return [...fields.values()].map(
    ({ field: { field, kind, part }, requests }) => ({
      part,
      kind,
      field,
      requests: requests.size,
    }),
  );
}

function generatedEntries(findings: readonly Finding[]): Entry[] {
  return generatedFields(findings).map(({ field, kind, part, requests }) => ({
    subject: printable(kind ?? part, 300),
    text: `${printable(field, 1_000) || "its name in the pipeline"} (${requests} of ${findings.length})`,
  }));
}

function notesOf({ findings, notes }: Comparison): string[] {
  const hasGenerated = findings.some(({ unstable = [] }) =>
    unstable.some(({ cause }) => cause === "generated"),
  );
  const advice =
    "--allow-generated accepts the values that both versions generate";
  return [...withoutSimilar(notes), ...(hasGenerated ? [advice] : [])];
}

function markdownReport(comparison: Comparison): string {
  const { versions } = comparison;
  const [entries, notes] = bodyOf(comparison);
  const items = entries
    .filter(({ details, label }) => label !== "the same" || details?.length)
    .map(({ details = [], label, subject, text }) => {
      const right = [label, text && code(text)].filter(Boolean).join(": ");
      const below = details.map(
        (one) => `  - ${code(one.subject)} ${code(one.text)}\n`,
      );
      return `- **${code(subject)}**${right && ` ${right}`}\n${below.join("")}`;
    })
    .concat(notes.map((note) => `- ${noteText(code(note))}\n`));
  let text = `### ${summaryOf(comparison, code)}\n\n${code(versions.old.name)} → ${code(versions.new.name)}\n${items.length > 0 ? "\n" : ""}`;
  for (const [at, item] of items.entries()) {
    const room = MAX_COMMENT_CHARS - text.length;
    if (item.length > room) {
      const wholeLines = item.slice(0, item.lastIndexOf("\n", room) + 1);
      return `${text}${wholeLines}- and ${items.length - at} more: \`--output text\` shows all\n`;
    }
    text += item;
  }
  return text;
}

/**
 * Wraps untrusted tenant or module text in a code span, so that it cannot create links or mentions.
 */
function code(text: string): string {
  const line = escapeForTerminal(text) || " ";
  const longest = (line.match(/`+/gu) ?? []).reduce(
    (most, { length }) => Math.max(most, length),
    0,
  );
  const delimiter = "`".repeat(longest + 1);
  return longest === 0 ? `\`${line}\`` : `${delimiter} ${line} ${delimiter}`;
}

function countOf(findings: readonly Finding[]) {
  const count = {
    total: findings.length,
    same: 0,
    changed: 0,
    fails: 0,
    recovers: 0,
    unknown: 0,
  };
  for (const { verdict } of findings) count[verdict] += 1;
  return count;
}

/** Counts the resources by effect, and the deleted ones by kind. */
function effectCounts(findings: readonly Finding[]) {
  const all = findings.flatMap((one) => one.effects ?? []);
  const effects = { create: 0, update: 0, "leave behind": 0, delete: 0 };
  for (const { action } of all) effects[action] += 1;
  const deleted = all.filter(({ action }) => action === "delete");
  const kinds = [...groupBy(deleted, ({ kind }) => kind)];
  const counts = kinds.map(([kind, { length }]) => [kind, length] as const);
  return { effects, deletedKinds: Object.fromEntries(counts) };
}

/** @param quote applied to text that comes from a module or tenant */
function summaryOf(
  { findings, unaffected = [] }: Comparison,
  quote = (text: string) => text,
): string {
  const { changed, fails, recovers, same, total, unknown } = countOf(findings);
  const unstable = findings.filter(isOnlyUnstable).length;
  const some = (count: number, one: string, many = one) =>
    count === 0 ? [] : [`${count} ${count === 1 ? one : many}`];
  const verdicts = [
    `${same} of ${total} the same`,
    ...some(
      findings.filter((one) => one.verdict === "same" && one.reason !== null)
        .length,
      "of them fails with both",
      "of them fail with both",
    ),
    ...some(changed, "changed"),
    ...some(fails, "fails that ran before", "fail that ran before"),
    ...some(recovers, "runs that failed before", "run that failed before"),
    ...some(unstable, "inconclusive only in unstable fields"),
    ...some(unknown - unstable, "could not be compared"),
    ...some(unaffected.length, NOT_REACHED),
  ].join(", ");
  const { deletedKinds, effects } = effectCounts(findings);
  const actions = Object.entries(effects)
    .filter(([, count]) => count > 0)
    .map(([action, count]) => `${action} ${count}`);
  if (actions.length === 0) return verdicts;
  const kinds = Object.entries(deletedKinds).map(
    ([kind, count]) => `${count} ${quote(printable(kind, 100))}`,
  );
  const deleted = kinds.length === 0 ? "" : ` (${kinds.join(", ")})`;
  return `${verdicts}. Resources: ${actions.join(", ")}${deleted}`;
}
