/** `--output text`, for a terminal or a CI job's log. */
import { escapeForTerminal } from "../../../common/guest-log.js";
import { bodyOf } from "./body.js";
import { type Comparison, summaryOf } from "./comparison.js";
import type { Line } from "./lines.js";

const COLUMNS = 120;
const GAP = "    ";
/** Longer subjects do not widen their column. */
const MAX_SUBJECT_CHARS = 44;

export function textReport(comparison: Comparison): string {
  const lines = bodyOf(comparison);
  const width = lines
    .map((line) => subjectOf(line).length)
    .filter((length) => length <= MAX_SUBJECT_CHARS)
    .reduce((a, b) => Math.max(a, b), 0);
  const rows = lines.flatMap((line) => {
    const subject = subjectOf(line);
    const [first = "", ...rest] = partsOf(line);
    const start = subject ? subject.padEnd(width) + GAP + first : first;
    return wrap(start, rest, line.where);
  });
  return [...rows, summaryOf(comparison)]
    .map((row) => `${escapeForTerminal(row)}\n`)
    .join("");
}

function subjectOf({ isBelowXr, subject = "" }: Line): string {
  return isBelowXr ? `  ${subject}` : subject;
}

function partsOf({ label, parts: [first, ...rest] }: Line): string[] {
  return [[label, first].filter(Boolean).join(": "), ...rest];
}

/** Continues on an indented row where a part does not fit. A part is never split, so it can be searched. */
function wrap(
  start: string,
  parts: readonly string[],
  where: string | undefined,
): string[] {
  const rows: string[] = [];
  let row = start;
  const append = (separator: string, part: string) => {
    const fits = row.length + separator.length + part.length <= COLUMNS;
    if (!fits) rows.push(row);
    row = fits ? row + separator + part : GAP + part;
  };
  for (const part of parts) append(" ", part);
  if (where !== undefined) append(GAP, `in ${where}`);
  return [...rows, row];
}
