import { checkTarget, formatUs, ratioRow, type Row } from "../../table.js";
import type { ReplacementFigures, Responses } from "./simulation.js";

export interface YearFigures {
  readonly days: number;
  readonly releases: number;
  readonly responses: Responses;
  /** The replacements of the first and the last day. */
  readonly first: ReplacementFigures;
  readonly last: ReplacementFigures;
}

const MAX_READY_RATIO = 2;

export function yearReport({
  days,
  first,
  last,
  releases,
  responses,
}: YearFigures): Row[] {
  return [
    responsesRow(`correct responses, over ${releases} releases`, responses),
    responsesRow("replacement on day 1: functions served", first.responses),
    responsesRow(
      `replacement on day ${days}: functions served`,
      last.responses,
    ),
    ratioRow(
      `replacement on day ${days}: ready`,
      [last.readyMs, first.readyMs],
      (ms) => formatUs(ms * 1000),
      "day 1",
      MAX_READY_RATIO,
    ),
  ];
}

function responsesRow(measurement: string, { total, wrong }: Responses): Row {
  return {
    measurement,
    result: `${total - wrong.length} of ${total}`,
    baseline: "",
    comparison: "",
    target: checkTarget(wrong.length, {
      kind: "at-most",
      limit: 0,
      unit: "wrong",
    }),
  };
}
