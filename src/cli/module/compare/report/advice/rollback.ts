/** What a rollback does not undo. */
import type { Difference } from "../../diff/differences.js";
import { appliedDifferences, type Finding } from "../../verdict/finding.js";

export function rollbackNotes(findings: readonly Finding[]): string[] {
  const notes: string[] = [];
  const effects = findings.flatMap((one) => one.effects ?? []);
  if (effects.some(({ action }) => action === "create"))
    notes.push("a rollback deletes the added resources, with their data");
  if (findings.some((one) => appliedDifferences(one).some(isUnset)))
    notes.push(
      "a provider usually keeps the value of a field that is no longer set (late initialization): to undo it, set the value that you want",
    );
  return notes;
}

/** A provider does not restore an item that was removed from a list. */
function isUnset({ change, field, part, reorderedList }: Difference): boolean {
  return (
    part === "resource" &&
    change === "removed" &&
    reorderedList === undefined &&
    field.startsWith("spec.forProvider.") &&
    !/\[\d+\]$/u.test(field)
  );
}
