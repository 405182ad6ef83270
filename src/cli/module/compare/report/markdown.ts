/** `--output markdown`, a pull request comment. */
import { printable } from "../../../../common/errors.js";
import { escapeForTerminal } from "../../../common/guest-log.js";
import { bodyOf, UNCHANGED } from "./body.js";
import type { Rank } from "./changes.js";
import { type Comparison, summaryOf } from "./comparison.js";
import type { Line } from "./lines.js";

/** GitHub limits a comment to 65,536 characters. */
const MAX_COMMENT_CHARS = 60_000;
const NOTICE_CHARS = 200;
/** Failures and losses are never cut. */
const CUT_ORDER: readonly Rank[] = [
  "label",
  "unaffected",
  "field",
  "addition",
  "note",
  "inconclusive",
];
/** If they alone exceed the limit, their texts are shortened to these lengths in turn. */
const SHORTER_CHARS = [400, 200, 100, 50];

export function markdownReport(comparison: Comparison): string {
  const { new: next, old } = comparison.versions;
  const heading = `### ${summaryOf(comparison, code)}\n\n`;
  const versions = `${code(old.name)} → ${code(next.name)}\n`;
  const lines = withoutUnchangedXrs(bodyOf(comparison));
  const room =
    MAX_COMMENT_CHARS - NOTICE_CHARS - heading.length - versions.length;
  const kept = cutToFit(lines, room);
  const whole = kept.map((line) => item(line)).join("");
  const shorter = SHORTER_CHARS.reduce(
    (items, maxChars) =>
      items.length <= room
        ? items
        : kept.map((line) => item(line, maxChars)).join(""),
    whole,
  );
  const notice =
    kept.length === lines.length && shorter === whole
      ? ""
      : `**This comment is too long, so ${lines.length - kept.length} lines were cut: labels, annotations and tags first, and no failure or loss.** \`--output text\` shows everything.\n\n`;
  return `${heading}${notice}${versions}${shorter && `\n${shorter}`}`;
}

/** The summary counts them. */
function withoutUnchangedXrs(lines: readonly Line[]): Line[] {
  return lines.filter(
    ({ label }, at) => label !== UNCHANGED || lines[at + 1]?.isBelowXr,
  );
}

/** Within a rank, the longest lines go first, so that few are cut. */
function cutToFit(lines: readonly Line[], room: number): Line[] {
  const sized = lines.map((line, at) => ({
    line,
    length: item(line).length,
    isHeading: !line.isBelowXr && lines[at + 1]?.isBelowXr,
  }));
  let excess = sized.reduce((sum, { length }) => sum + length, 0) - room;
  const cut = new Set<Line>();
  for (const rank of CUT_ORDER) {
    const candidates = sized.filter(
      ({ isHeading, line }) => line.rank === rank && !isHeading,
    );
    for (const { length, line } of candidates.sort(
      (a, b) => b.length - a.length,
    )) {
      if (excess <= 0) break;
      cut.add(line);
      excess -= length;
    }
  }
  return lines.filter((line) => !cut.has(line));
}

function item(
  { isBelowXr, label, parts, rank, subject, where }: Line,
  maxChars = Infinity,
): string {
  const text =
    parts.length === 0 ? "" : code(printable(parts.join(" "), maxChars));
  if (isBelowXr) return `  - ${code(subject ?? "")} ${text}\n`;
  const what = [label, text].filter(Boolean).join(": ");
  if (subject !== undefined) return `- **${code(subject)}** ${what}\n`;
  const isUrgent = rank === "failure" || rank === "loss";
  return `- ${isUrgent ? `**${what}**` : what}${where === undefined ? "" : ` in ${code(where)}`}\n`;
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
