/** The body of a human-readable report: each XR by name, or the changes of a fleet. */
import { listed, printable } from "../../../../common/errors.js";
import { isFatalResult } from "../diff/responses.js";
import type { Unaffected } from "../samples.js";
import {
  type Finding,
  isDestructive,
  isOnlyUnstable,
} from "../verdict/finding.js";
import { isFailing, isHarmful } from "../verdict/verdict.js";
import { groupLines } from "./groups.js";
import { type Line, linesOf, messageLine, RANKS } from "./lines.js";

export const NOT_REACHED = "not reached by the rollout";

/** Only `label` has no text from a module or tenant. */
export interface Entry extends Pick<Line, "subject" | "text"> {
  readonly label?: string;
  readonly details?: readonly Entry[];
}

const MAX_DIFFERENCES = 20;
/** Similar failures and losses are merged to leave this room for the other changes. */
const MIN_CHANGE_LINES = 9;

/** Returns an entry for each XR, with the failures first, and then the losses. */
export function listEntries(
  findings: readonly Finding[],
  isInFull: boolean,
): Entry[] {
  return findings
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map((finding) => ({
      subject: labelOf(finding),
      label: verdictLabel(finding),
      text: finding.differences.some(isFatalResult)
        ? ""
        : printable(finding.reason ?? "", 1_000),
      details: linesOf(isInFull ? finding : truncated(finding), isInFull),
    }));
}

/** Returns each change once. Failures and losses are never cut, even if they exceed `maxLines`. */
export function fleetEntries(
  findings: readonly Finding[],
  unaffected: readonly Unaffected[],
  maxLines: number,
): Entry[] {
  const compared = findings.flatMap((finding) => {
    const { name, reason } = finding;
    const lines = linesOf(finding, false);
    const rank = rankOf({ ...finding, effects: [] });
    if (reason !== null)
      lines.push(messageLine(rank, verdictLabel(finding), reason));
    return lines.map((line) => ({
      ...line,
      xr: name,
      label: labelOf(finding),
    }));
  });
  const others = unaffected.map(({ name, reason }) => ({
    ...messageLine(RANKS.unaffected, NOT_REACHED, reason),
    xr: name,
    label: name,
  }));
  const lines = [...compared, ...others];
  const isUrgent = ({ rank }: Line) => rank <= RANKS.acceptedLoss;
  const urgent = groupLines(
    lines.filter(isUrgent),
    maxLines - MIN_CHANGE_LINES,
  );
  const room = Math.max(maxLines - urgent.length, 0);
  const rest = groupLines(
    lines.filter((one) => !isUrgent(one)),
    room,
  );
  const text = `${rest.length - room} more lines, the commonest, were cut: --only shows one XR, and --output json shows all`;
  const cut = rest.length > room ? [{ subject: "note", text }] : [];
  return [...urgent, ...rest.slice(0, room), ...cut];
}

function rankOf(finding: Finding): number {
  if (isHarmful(finding))
    return isFailing(finding) ? RANKS.failure : RANKS.loss;
  if (finding.effects?.some(isDestructive)) return RANKS.acceptedLoss;
  return finding.verdict === "unknown" && !isOnlyUnstable(finding)
    ? RANKS.inconclusive
    : RANKS.change;
}

function labelOf({ isCreation, name, step }: Finding): string {
  const label =
    step === undefined ? name : `${name} (step ${printable(step, 40)})`;
  return isCreation ? `${label} (creation)` : label;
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

/** Never omits a whole resource, or the one line of a reordered list. */
function truncated(finding: Finding): Finding {
  const { differences: all, notes, unstable: varying = [] } = finding;
  const isShown = (one: { field: string }, at: number) =>
    at < MAX_DIFFERENCES || one.field === "" || "reorderedList" in one;
  const [differences, unstable] = [
    all.filter(isShown),
    varying.filter(isShown),
  ];
  const more =
    all.length - differences.length + varying.length - unstable.length;
  const cut = more === 0 ? [] : [`${more} more: --only shows all`];
  return { ...finding, differences, unstable, notes: [...cut, ...notes] };
}
