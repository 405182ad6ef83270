/** What a reader cannot tell from the differences. JSON has these facts in its fields. */
import { listed, printable } from "../../../../../common/errors.js";
import { appliedDifferences, type Finding } from "../../verdict/finding.js";

export function readerNotes(findings: readonly Finding[]): string[] {
  const nested = findings
    .flatMap(({ effects = [] }) => effects)
    .filter(({ consequence }) => consequence === "nested-pipeline")
    .map(({ kind }) => printable(kind, 100));
  const conditions = findings
    .filter(({ isCreation }) => !isCreation)
    .flatMap(appliedDifferences)
    .filter(
      ({ change, part, path }) =>
        part === "conditions" && change === "removed" && path[1] === "status",
    )
    .map(({ path }) => printable(String(path[0]), 100));
  const hasGenerated = findings.some(({ unstable = [] }) =>
    unstable.some(({ cause }) => cause === "generated"),
  );
  const notes: string[] = [];
  if (nested.length > 0)
    notes.push(
      `the pipeline of a changed nested XR was not run, and may delete resources: ${listed(nested, 3)}`,
    );
  if (conditions.length > 0)
    notes.push(
      `existing XRs keep a condition that is no longer returned, with its last status: ${listed(conditions, 3)}`,
    );
  if (hasGenerated)
    notes.push(
      "--allow-generated accepts the values that both versions generate",
    );
  return notes;
}
