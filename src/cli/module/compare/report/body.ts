/** The lines of a human-readable report: each XR by name, or the changes of a fleet. */
import { listed, printable } from "../../../../common/errors.js";
import { groupBy, type NonEmpty } from "./group-by.js";
import { isFatalResult } from "../diff/responses.js";
import {
  type Finding,
  isDestructive,
  isOnlyUnstable,
} from "../verdict/finding.js";
import { isFailing, isHarmful } from "../verdict/verdict.js";
import { readerNotes } from "./advice/reader-notes.js";
import {
  byRank,
  type Change,
  changesOf,
  type FieldChange,
  messageOf,
  type Rank,
} from "./changes.js";
import { type Comparison, generatedFields, NOT_REACHED } from "./comparison.js";
import { groupChanges } from "./groups.js";
import {
  fleetLine,
  type Line,
  MAX_NAMES,
  originText,
  xrLine,
} from "./lines.js";
import { foldSimilar } from "./patterns.js";

/** Up to this many XRs are listed by name if they fit on a screen. */
const MAX_LISTED_XRS = 10;
const SCREEN_LINES = 45;

export function bodyOf(comparison: Comparison): Line[] {
  const { findings, isInFull, unaffected = [] } = comparison;
  const { size } = new Set(
    [...findings, ...unaffected].map(({ name }) => name),
  );
  const footer = [...generatedLines(findings), ...noteLines(comparison)];
  if (isInFull || size <= MAX_LISTED_XRS) {
    const lines = [...listByXr(comparison), ...footer];
    if (isInFull || lines.length <= SCREEN_LINES) return lines;
  }
  return [...listByChange(comparison), ...footer];
}

function listByXr({ findings, isInFull, unaffected = [] }: Comparison): Line[] {
  const compared = findings
    .map((finding) => ({ finding, rank: rankOf(finding) }))
    .sort(byRank)
    .flatMap(({ finding, rank }): Line[] => {
      const { differences, reason, verdict } = finding;
      const parts =
        reason === null || differences.some(isFatalResult)
          ? []
          : [printable(reason, 1_000)];
      const changes = changesOf(finding, isInFull);
      const groups = isInFull
        ? changes.map((one): NonEmpty<Change> => [one])
        : foldLabels(changes);
      return [
        {
          rank,
          subject: originText(finding),
          isUnchangedXr: verdict === "same" && reason === null,
          label: verdictLabel(finding),
          parts,
        },
        ...groups.map(xrLine),
      ];
    });
  const others = unaffected.map(({ name, reason }) => ({
    subject: name,
    parts: [reason],
  }));
  return [...compared, ...section("unaffected", NOT_REACHED, others)];
}

/** Folds a label, annotation or tag that many of an XR's resources share. */
function foldLabels(changes: readonly Change[]): NonEmpty<Change>[] {
  const keyOf = (one: FieldChange) =>
    JSON.stringify([one.field, one.part, one.description, one.values]);
  const fields = changes.filter((one) => one.type === "field");
  const equal = groupBy(
    fields.filter(({ rank }) => rank === "label"),
    keyOf,
  );
  return changes.flatMap((one): NonEmpty<Change>[] => {
    const group = one.type === "field" ? equal.get(keyOf(one)) : undefined;
    if (group === undefined || group.length <= MAX_NAMES) return [[one]];
    return group[0] === one ? [group] : [];
  });
}

function listByChange({ findings, unaffected = [] }: Comparison): Line[] {
  const compared = findings.flatMap((finding) => {
    const changes = changesOf(finding, false);
    if (finding.reason === null) return changes;
    const rank = rankOf({ ...finding, effects: [] });
    return [
      messageOf(rank, verdictLabel(finding), finding.reason, finding),
      ...changes,
    ];
  });
  const others = unaffected.map((one) =>
    messageOf("unaffected", NOT_REACHED, one.reason, one),
  );
  const { size } = new Set(findings.map(({ name }) => name));
  return [
    ...groupChanges(compared).map((group) => fleetLine(group, size)),
    ...groupChanges(others).map((group) =>
      fleetLine(group, size + others.length),
    ),
  ];
}

function rankOf(finding: Finding): Rank {
  if (isHarmful(finding)) return isFailing(finding) ? "failure" : "loss";
  if (finding.effects?.some(isDestructive)) return "accepted loss";
  return finding.verdict === "unknown" && !isOnlyUnstable(finding)
    ? "inconclusive"
    : "note";
}

function verdictLabel(finding: Finding): string {
  const { differences, reason, resources, verdict } = finding;
  const both = reason === null ? "" : ", both fail";
  switch (verdict) {
    case "same":
      return `the same${both}`;
    case "fails":
      return "fails";
    case "recovers":
      return "runs, and failed before";
    case "unknown":
      return isOnlyUnstable(finding) ? "inconclusive" : "could not be compared";
    case "changed": {
      if (differences.some(isFatalResult))
        return "fails for another reason than before";
      const { size } = new Set(differences.flatMap(({ name }) => name ?? []));
      const composed = `${size} of ${resources} ${resources === 1 ? "resource" : "resources"}`;
      const labels = new Map([
        ["resource", composed],
        ["unknown", "unknown fields"],
      ]);
      return `changes ${listed(differences.map(({ part }) => labels.get(part) ?? part))}${both}`;
    }
  }
}

function section(
  rank: Rank,
  heading: string,
  rows: readonly Pick<Line, "parts" | "subject">[],
): Line[] {
  if (rows.length === 0) return [];
  return [
    { rank, label: `${heading}:`, parts: [] },
    ...rows.map((row): Line => ({ ...row, rank, isBelowXr: true })),
  ];
}

function generatedLines(findings: readonly Finding[]): Line[] {
  const rows = generatedFields(findings).map(
    ({ field, kind, part, requests }) => ({
      subject: printable(kind ?? part, 300),
      parts: [
        `${printable(field, 1_000) || "its name in the pipeline"} (${requests} of ${findings.length})`,
      ],
    }),
  );
  return section("note", "accepted as generated", rows);
}

/** Notes about the whole comparison. */
function noteLines({ findings, notes }: Comparison): Line[] {
  return foldSimilar([...notes, ...readerNotes(findings)]).map((text) => ({
    rank: "note",
    label: "note",
    parts: [text],
  }));
}
