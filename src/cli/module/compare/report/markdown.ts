/** `--output markdown`, a pull request comment. */
import { printable } from "../../../../common/errors.js";
import { groupBy } from "./group-by.js";
import { escapeForTerminal } from "../../../common/guest-log.js";
import { bodyOf } from "./body.js";
import { isFailureOrLoss, type Rank } from "./changes.js";
import { type Comparison, summaryOf } from "./comparison.js";
import type { Line } from "./lines.js";

/** GitHub limits a comment to 65,536 characters. */
const MAX_COMMENT_CHARS = 60_000;
const NOTICE_CHARS = 400;
/** In the order in which they are cut. */
const CUTTABLE = new Map<Rank, string>([
  ["label", "labels, annotations and tags"],
  ["unaffected", "XRs that the rollout does not reach"],
  ["field", "other fields"],
  ["addition", "additions"],
  ["note", "notes"],
  ["inconclusive", "inconclusive results"],
]);
/** If the failures and losses alone exceed the limit, all texts are shortened to one of these lengths. */
const SHORTER_CHARS = [Infinity, 400, 200, 100, 50];

export function markdownReport(comparison: Comparison): string {
  const { new: next, old } = comparison.versions;
  const heading = `### ${summaryOf(comparison, code)}\n\n`;
  const versions = `${code(old.name)} → ${code(next.name)}\n`;
  const lines = withoutUnchangedXrs(bodyOf(comparison));
  const room =
    MAX_COMMENT_CHARS - NOTICE_CHARS - heading.length - versions.length;
  const uncuttable = lines.filter(({ rank }) => !CUTTABLE.has(rank));
  const maxChars = SHORTER_CHARS.find(
    (one) => items(uncuttable, one).length <= room,
  );
  if (maxChars === undefined)
    return `${heading}**The failures and losses are too many for a comment.** \`--output text\` lists them.\n\n${versions}`;
  const cut = linesToCut(lines, room, maxChars);
  const kept = items(
    lines.filter((line) => !cut.has(line)),
    maxChars,
  );
  return `${heading}${noticeOf([...cut], maxChars)}${versions}${kept && `\n${kept}`}`;
}

function noticeOf(cut: readonly Line[], maxChars: number): string {
  const cuts = [...groupBy(cut, ({ rank }) => CUTTABLE.get(rank) ?? "")].map(
    ([what, { length }]) =>
      `${length} ${length === 1 ? "line" : "lines"} of ${what}`,
  );
  if (maxChars < Infinity) cuts.push(`text beyond ${maxChars} characters`);
  return cuts.length === 0
    ? ""
    : `**This comment was cut to fit. It lacks ${cuts.join("; ")}.** It has every failure and loss, and \`--output text\` cuts no line.\n\n`;
}

/** The summary counts them. */
function withoutUnchangedXrs(lines: readonly Line[]): Line[] {
  return lines.filter(
    ({ isUnchangedXr }, at) => !isUnchangedXr || lines[at + 1]?.isBelowXr,
  );
}

/** Within a rank, the longest lines go first, so that few are cut. */
function linesToCut(
  lines: readonly Line[],
  room: number,
  maxChars: number,
): Set<Line> {
  const sized = lines.map((line, at) => ({
    line,
    length: item(line, maxChars).length,
    isHeading: !line.isBelowXr && lines[at + 1]?.isBelowXr,
  }));
  let excess = sized.reduce((sum, { length }) => sum + length, 0) - room;
  const cut = new Set<Line>();
  for (const rank of CUTTABLE.keys()) {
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
  return cut;
}

function items(lines: readonly Line[], maxChars: number): string {
  return lines.map((line) => item(line, maxChars)).join("");
}

function item(
  { isBelowXr, label, parts, rank, subject, where }: Line,
  maxChars: number,
): string {
  const text =
    parts.length === 0 ? "" : code(printable(parts.join(" "), maxChars));
  if (isBelowXr) return `  - ${code(subject ?? "")} ${text}\n`;
  const what = [label, text].filter(Boolean).join(": ");
  if (subject !== undefined) return `- **${code(subject)}** ${what}\n`;
  return `- ${isFailureOrLoss(rank) ? `**${what}**` : what}${where === undefined ? "" : ` in ${code(where)}`}\n`;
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
