/** One line of the report. Columns that do not apply are empty. */
export interface Row {
  readonly measurement: string;
  /** The measured figure. */
  readonly result: string;
  /** The baseline's name and figure. */
  readonly baseline: string;
  /** The ratio or difference between the result and the baseline. */
  readonly comparison: string;
  /** The target, with `met` or `missed`. */
  readonly target: string;
  /** Fails the run. A missed target alone does not. */
  readonly isFailure?: boolean;
}

/** A limit that a figure must meet. */
export interface Target {
  readonly kind: "at-most" | "at-least";
  readonly limit: number;
  /** Such as `× echo` or `ms`. */
  readonly unit: string;
}

const COLUMNS = [
  "measurement",
  "result",
  "baseline",
  "comparison",
  "target",
] as const;

/** Formats the target with `met` or `missed`. NaN misses every target. */
export function checkTarget(figure: number, target: Target): string {
  const met =
    target.kind === "at-most" ? figure <= target.limit : figure >= target.limit;
  const sign = target.kind === "at-most" ? "≤" : "≥";
  return `${sign} ${target.limit} ${target.unit}: ${met ? "met" : "missed"}`;
}

/** A row that compares a result with its baseline. `limit` is the largest acceptable ratio. */
export function ratioRow(
  measurement: string,
  [result = NaN, baseline = NaN]: readonly number[],
  format: (figure: number) => string,
  baselineName: string,
  limit?: number,
): Row {
  const ratio = result / baseline;
  return {
    measurement,
    result: format(result),
    baseline: `${baselineName} ${format(baseline)}`,
    comparison: formatRatio(ratio),
    target:
      limit === undefined
        ? ""
        : checkTarget(ratio, { kind: "at-most", limit, unit: "×" }),
  };
}

export function renderTable(rows: readonly Row[]): string {
  return renderCells(
    COLUMNS,
    rows.map((row) => COLUMNS.map((column) => row[column])),
  );
}

/** Renders a Markdown table, padded so that it is also readable in a terminal. */
export function renderCells(
  heading: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const widths = heading.map((_, index) =>
    Math.max(...[heading, ...rows].map((row) => row[index]?.length ?? 0)),
  );
  const line = (row: readonly string[]): string =>
    `| ${row.map((cell, index) => cell.padEnd(widths[index] ?? 0)).join(" | ")} |`;
  const rule = widths.map((width) => "-".repeat(width));
  return [heading, rule, ...rows].map(line).join("\n");
}

/** Formats microseconds with up to three significant digits: `87 µs`, `4.21 ms`, `43.0 s`. */
export function formatUs(us: number): string {
  if (Number.isNaN(us)) return "–";
  if (us < 0) return `-${formatUs(-us)}`;
  if (us < 1000) return `${us.toFixed(0)} µs`;
  if (us < 1_000_000) return `${significant(us / 1000)} ms`;
  return `${significant(us / 1_000_000)} s`;
}

export function formatRatio(ratio: number): string {
  return `${ratio.toFixed(2)} ×`;
}

function significant(value: number): string {
  return value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0);
}
