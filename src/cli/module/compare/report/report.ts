import type { JsonValue } from "@bufbuild/protobuf";

import { listed, printable } from "../../../../common/errors.js";
import { jsonLine } from "../../../common/json-line.js";
import type { ExitCode } from "../../../common/exit-code.js";
import { escapeForTerminal } from "../../../common/guest-log.js";
import {
  type Difference,
  subjectLabel,
  type UnstableField,
} from "../diff/differences.js";
import { type Finding, isOnlyUnstable } from "../finding.js";
import type { Unaffected } from "../xrs/unaffected.js";
import {
  isServer,
  serverOf,
  type Version,
  type Versions,
} from "../versions.js";
import { isFatalResult } from "../diff/responses.js";
import { valueLines } from "./value-lines.js";
import { noteText } from "../../../common/diagnostics.js";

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

/**
 * Returns 1 if any XR is known to change, 0 if at least one XR was compared and no result is
 * inconclusive, and 2 otherwise.
 */
export function exitCodeOf(findings: readonly Finding[]): ExitCode {
  const { same, total, unknown } = countOf(findings);
  if (same + unknown < total) return 1;
  return unknown > 0 || total === 0 ? 2 : 0;
}

const MAX_DIFFERENCES = 20;
/** Longer names do not widen the column. */
const MAX_COLUMN_CHARS = 60;
/** GitHub limits a pull request comment to 65,536 characters. */
const MAX_COMMENT_CHARS = 60_000;
const HIDDEN = "(secret)";
const NOT_REACHED = "not reached by the rollout";
const ACCEPTED = "accepted as generated";

type Row = readonly [left: string, right: string];

function textReport(comparison: Comparison): string {
  const { findings, isInFull, unaffected = [] } = comparison;
  const rows = findings.flatMap((finding): Row[] => [
    [labelOf(finding), verdictText(finding)],
    ...detailsOf(finding, isInFull).map(([left, right]): Row => [
      `  ${left}`,
      right,
    ]),
  ]);
  const unreached = unaffected.map(({ name, reason }): Row => [
    `  ${name}`,
    reason,
  ]);
  const generated = generatedRows(findings).map(([left, right]): Row => [
    `  ${left}`,
    right,
  ]);
  const width = [...rows, ...unreached, ...generated].reduce(
    (most, [{ length }]) =>
      length > MAX_COLUMN_CHARS ? most : Math.max(most, length),
    0,
  );
  const lineOf = ([left, right]: Row) => `${left.padEnd(width)}    ${right}`;
  return [
    ...rows.map(lineOf),
    ...(unreached.length === 0 ? [] : [`${NOT_REACHED}:`]),
    ...unreached.map(lineOf),
    ...(generated.length === 0 ? [] : [`${ACCEPTED}:`]),
    ...generated.map(lineOf),
    ...notesOf(comparison).map(noteText),
    summaryOf(comparison),
  ]
    .map((line) => `${escapeForTerminal(line)}\n`)
    .join("");
}

/** These fields are a public interface, documented in `docs/rolling-out.md`. */
function jsonReport({
  findings,
  notes,
  unaffected = [],
  versions,
}: Comparison): string {
  const about = (one: Version) => ({
    name: one.name,
    digest: isServer(one) ? null : one.found.module.digest,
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
      ...(mayVary && { unstable: findings.filter(isOnlyUnstable).length }),
    },
    notes,
    requests: findings.map(
      ({
        differences,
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

function generatedRows(findings: readonly Finding[]): Row[] {
  return generatedFields(findings).map(({ field, kind, part, requests }) => [
    printable(kind ?? part, 300),
    `${printable(field, 1_000) || "its name in the pipeline"} (${requests} of ${findings.length})`,
  ]);
}

/** The notes of the human-readable reports. */
function notesOf({ findings, notes }: Comparison): readonly string[] {
  const hasGenerated = findings.some(({ unstable = [] }) =>
    unstable.some(({ cause }) => cause === "generated"),
  );
  return hasGenerated
    ? [
        ...notes,
        "--allow-generated accepts the values that both versions generate",
      ]
    : notes;
}

/** Verdicts in report order, most urgent first. */
const URGENCY = ["fails", "unknown", "changed", "recovers", "unstable", "same"];

function urgencyOf(finding: Finding): number {
  return URGENCY.indexOf(
    isOnlyUnstable(finding) ? "unstable" : finding.verdict,
  );
}

function markdownReport(comparison: Comparison): string {
  const { findings, isInFull, unaffected = [], versions } = comparison;
  const reported = findings
    .filter(
      (one) =>
        one.verdict !== "same" || one.reason !== null || one.notes.length > 0,
    )
    .sort((a, b) => urgencyOf(a) - urgencyOf(b));
  const items = [
    ...notesOf(comparison).map((note) => `- ${noteText(code(note))}\n`),
    ...generatedRows(findings).map(
      ([left, right]) => `- ${ACCEPTED}: ${code(left)} ${code(right)}\n`,
    ),
    ...reported.map((finding) =>
      [
        `- **${code(labelOf(finding))}** ${verdictText(finding, code)}\n`,
        ...detailsOf(finding, isInFull).map(
          ([left, right]) => `  - ${code(left)} ${code(right)}\n`,
        ),
      ].join(""),
    ),
    ...unaffected.map(
      ({ name, reason }) => `- ${NOT_REACHED}: ${code(name)} ${code(reason)}\n`,
    ),
  ];
  let text = `### ${summaryOf(comparison)}\n\n${code(versions.old.name)} → ${code(versions.new.name)}\n${items.length > 0 ? "\n" : ""}`;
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

function labelOf({ isCreation, name, step }: Finding): string {
  const label =
    step === undefined ? name : `${name} (step ${printable(step, 40)})`;
  return isCreation ? `${label} (creation)` : label;
}

function summaryOf({ findings, unaffected = [] }: Comparison): string {
  const { changed, fails, recovers, same, total, unknown } = countOf(findings);
  const unstable = findings.filter(isOnlyUnstable).length;
  const some = (count: number, one: string, many = one) =>
    count === 0 ? [] : [`${count} ${count === 1 ? one : many}`];
  return [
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
}

/** @param quote applied to text that comes from a module or tenant */
function verdictText(finding: Finding, quote = (text: string) => text): string {
  const { differences, reason, resources, verdict } = finding;
  const why = quote(printable(reason ?? "", 1_000));
  switch (verdict) {
    case "same":
      return reason === null ? "the same" : `the same, both fail: ${why}`;
    case "fails":
      return `fails: ${why}`;
    case "recovers":
      return `runs, and failed before: ${why}`;
    case "unknown":
      return `${isOnlyUnstable(finding) ? "inconclusive" : "could not be compared"}: ${why}`;
    case "changed": {
      if (differences.some(isFatalResult))
        return "fails for another reason than before";
      const { size } = new Set(differences.flatMap(({ name }) => name ?? []));
      const composed = `${size} of ${resources} ${resources === 1 ? "resource" : "resources"}`;
      const labels = new Map([
        ["resource", composed],
        ["unknown", "unknown fields"],
      ]);
      const changes = `changes ${listed(differences.map(({ part }) => labels.get(part) ?? part))}`;
      return reason === null ? changes : `${changes}, both fail: ${why}`;
    }
  }
}

function detailsOf(
  { differences, notes, unstable = [] }: Finding,
  isInFull: boolean,
): Row[] {
  // Never omit a resource deletion when truncating the list.
  const reported = differences.filter(
    ({ change, field }, at) =>
      isInFull || at < MAX_DIFFERENCES || (field === "" && change !== "added"),
  );
  const varying = unstable.filter(
    ({ field }, at) => isInFull || at < MAX_DIFFERENCES || field === "",
  );
  const more =
    differences.length - reported.length + unstable.length - varying.length;
  return [
    ...reported.flatMap((one) =>
      changeLines(one, isInFull).map((line): Row => [
        printable(subjectLabel(one), 300),
        line,
      ]),
    ),
    ...varying.map((one): Row => [
      printable(subjectLabel(one), 300),
      unstableText(one),
    ]),
    ...[
      ...(more === 0 ? [] : [`${more} more: --only shows all`]),
      ...notes,
    ].map((note): Row => ["note", note]),
  ];
}

/** Shows no values, because they are often generated passwords. */
function unstableText({ cause, field, sides, varies }: UnstableField): string {
  const subject = field === "" ? "" : `${printable(field, 1_000)}: `;
  const when = cause === "startup" ? "between starts of" : "in";
  return `${subject}unstable, its ${varies} varies ${when} ${sides.join(" and ")}`;
}

function withoutSecrets({ isSecret, ...one }: Difference) {
  const hide = (value: JsonValue | undefined) =>
    isSecret && value !== undefined ? HIDDEN : value;
  return { ...one, needs: undefined, old: hide(one.old), new: hide(one.new) };
}

function changeLines(difference: Difference, isInFull: boolean): string[] {
  const { change, field, old, new: next, reason } = withoutSecrets(difference);
  if (field === "") return [reason ?? change];
  if (reason !== undefined && old === undefined) return [`${field}: ${reason}`];
  const label = reason === undefined ? field : `${field}: ${reason}`;
  return valueLines({ old, new: next }, isInFull).map(
    (line) => `${label}: ${line}`,
  );
}
