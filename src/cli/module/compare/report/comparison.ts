/** The result of a comparison, and its totals. */
import { printable } from "../../../../common/errors.js";
import { groupBy } from "./group-by.js";
import type { UnstableField } from "../diff/differences.js";
import type { Unaffected } from "../samples.js";
import { type Finding, isOnlyUnstable } from "../verdict/finding.js";
import type { Versions } from "../versions.js";

export interface Comparison {
  readonly versions: Versions;
  readonly findings: readonly Finding[];
  readonly unaffected?: readonly Unaffected[];
  readonly notes: readonly string[];
  /** Whether human-readable reports show every difference and every changed part of a value. */
  readonly isInFull: boolean;
}

export const NOT_REACHED = "not reached by the rollout";

export function countOf(findings: readonly Finding[]) {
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

/** Counts the resources by effect, and the deleted ones by kind. */
export function effectCounts(findings: readonly Finding[]) {
  const all = findings.flatMap((one) => one.effects ?? []);
  const effects = { create: 0, update: 0, "leave behind": 0, delete: 0 };
  for (const { action } of all) effects[action] += 1;
  const deleted = all.filter(({ action }) => action === "delete");
  const kinds = [...groupBy(deleted, ({ kind }) => kind)];
  const counts = kinds.map(([kind, { length }]) => [kind, length] as const);
  return { effects, deletedKinds: Object.fromEntries(counts) };
}

/** @param quote applied to text that comes from a module or tenant */
export function summaryOf(
  { findings, unaffected = [] }: Comparison,
  quote = (text: string) => text,
): string {
  const { changed, fails, recovers, same, total, unknown } = countOf(findings);
  const unstable = findings.filter(isOnlyUnstable).length;
  const newFails = findings.filter(
    ({ isNew, verdict }) => isNew && verdict === "fails",
  ).length;
  const some = (count: number, one: string, many = one) =>
    count === 0 ? [] : [`${count} ${count === 1 ? one : many}`];
  const verdicts = [
    `${same} of ${total} the same`,
    ...some(
      findings.filter((one) => one.verdict === "same" && one.reason !== null)
        .length,
      "of them fails with both",
      "of them fail with both",
    ),
    ...some(changed, "changed"),
    ...some(fails - newFails, "fails that ran before", "fail that ran before"),
    ...some(newFails, "fails for a new XR", "fail for new XRs"),
    ...some(recovers, "runs that failed before", "run that failed before"),
    ...some(unstable, "inconclusive only in unstable fields"),
    ...some(unknown - unstable, "could not be compared"),
    ...some(unaffected.length, NOT_REACHED),
  ].join(", ");
  const { deletedKinds, effects } = effectCounts(findings);
  const actions = Object.entries(effects)
    .filter(([, count]) => count > 0)
    .map(([action, count]) => `${action} ${count}`);
  if (actions.length === 0) return verdicts;
  const kinds = Object.entries(deletedKinds).map(
    ([kind, count]) => `${count} ${quote(printable(kind, 100))}`,
  );
  const deleted = kinds.length === 0 ? "" : ` (${kinds.join(", ")})`;
  return `${verdicts}. Resources: ${actions.join(", ")}${deleted}`;
}

/** Each field that `--allow-generated` accepted, once for each kind, with its number of requests. */
export function generatedFields(findings: readonly Finding[]) {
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
