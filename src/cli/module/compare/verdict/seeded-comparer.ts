/** Compares two modules, which get the same clock and random numbers. */
import { listed } from "../../../../common/errors.js";
import type { CompareContext } from "../context.js";
import {
  type ComparedRound,
  compareRound,
  driftOf,
} from "../diff/compared-round.js";
import { type Difference, except, fieldLabel } from "../diff/differences.js";
import { callsText } from "../run/obstacles.js";
import {
  isPlaceholder,
  missingCredentials,
  narrowDown,
  replacePlaceholders,
} from "../run/placeholders.js";
import type { Round, RunRound } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";
import {
  COMPARE_EXPORTS,
  type Finding,
  findingOf,
  hasFailure,
  hasTimeout,
  needsText,
  notCompared,
  secretsIn,
  withDoubt,
  withNotes,
} from "./finding.js";
import { type Comparer, createSamplingComparer } from "./sampling-comparer.js";

/** The random seeds with which a new difference must persist. A small Go map has few orders. */
const NEW_DIFFERENCE_SEEDS = 8;

/**
 * Returns a function that compares the modules on one request, and separates real differences from
 * those caused by randomness or redaction. A round runs both modules once. Each request gets two
 * rounds, the second with other random numbers, placeholders and key order, and more if the result is
 * uncertain. Differences that depend on the random numbers are left to the sampling comparer.
 */
export function createSeededComparer(
  compareContext: CompareContext,
  minRounds: number,
): Comparer {
  const compareBySampling = createSamplingComparer(compareContext, minRounds);
  /** Fields whose difference has already persisted through all rounds of at least one request. */
  const confirmed = new Set<string>();
  const fieldOf = ({ field, kind, part }: Difference) =>
    JSON.stringify([part, kind, field]);

  return async (sample, firstRound, runBoth) => {
    const first = compareRound(firstRound, sample);
    const runRound = async (...args: Parameters<RunRound>) =>
      compareRound(await runBoth(...args), sample);
    const { leftOut, name } = sample;
    if (hasTimeout(first)) return findingOf(first, sample);

    const hasNewDifference = first.differences.some(
      (one) => !confirmed.has(fieldOf(one)),
    );
    // Encoding a modified request takes as long as a run, so vary the last-applied annotation only
    // when there is a new difference.
    const variedPaths = hasNewDifference ? leftOut : secretsIn(leftOut);
    const varied = await runRound(
      1,
      variedPaths.length === 0
        ? {}
        : { edit: replacePlaceholders(variedPaths) },
    );
    const calls = [...varied.old.calls, ...varied.new.calls];
    if (calls.length > 0) return notCompared(name, callsText(calls));
    const isStable = driftIn(first, varied).length === 0;
    const rounds = isStable
      ? []
      : [variedPaths.length === 0 ? varied : await runRound(1)];
    const needed = [
      ...(isRefused(first, sample)
        ? []
        : missingCredentials(compareContext.versions, sample)),
      ...(isStable ? [] : await findNeeded(sample, first, runRound)),
    ];
    // A module that parses a redacted value as a key or number fails with both placeholders, but an
    // empty value may change its response.
    if (
      needed.length === 0 &&
      first.differences.length > 0 &&
      hasFailure(first)
    )
      needed.push(...(await findNeeded(sample, first, runRound, "")));
    const inconclusive = (
      reason: string,
      others: readonly ComparedRound[],
    ): Finding => ({
      ...notCompared(name, reason),
      differences: hasFailure(first)
        ? []
        : persistentDifferences(first, others).filter(
            (one) => !involvesPlaceholder(one),
          ),
    });
    if (needed.length > 0) return inconclusive(needsText(needed), [varied]);
    const overwritten = first.differences.filter(involvesPlaceholder);
    if (overwritten.length > 0)
      return inconclusive(
        `the value of ${fieldsText(overwritten)} was redacted: ${COMPARE_EXPORTS}`,
        [varied],
      );

    const byKeyOrder = isStable
      ? []
      : await findOrderDependent(first, runRound);
    const checkKeyOrder = (finding: Finding) =>
      byKeyOrder.length === 0
        ? finding
        : withDoubt(finding, keyOrderText(byKeyOrder));

    const seeds = Math.max(
      minRounds,
      hasNewDifference ? NEW_DIFFERENCE_SEEDS : 0,
    );
    for (let index = 2; index < seeds; index += 1)
      rounds.push(await runRound(index));
    // Confirm without snapshots, because the two snapshots captured different clocks and random
    // numbers.
    const restarts = hasNewDifference
      ? [await runRound(0, { skipsSnapshot: true })]
      : [];
    if (!agree(first, [...rounds, ...restarts]))
      return checkKeyOrder(await compareBySampling(sample, first, runBoth));
    for (const one of first.differences) confirmed.add(fieldOf(one));
    const finding = findingOf(first, sample);
    if (byKeyOrder.length > 0) return checkKeyOrder(finding);
    return withNotes(finding, nondeterminismNotes(first, rounds));
  };
}

/** The fields of the new response that depend on the order of the request's keys. */
async function findOrderDependent(
  first: Round,
  runRound: RunRound,
): Promise<Difference[]> {
  if (first.new.failure !== null) return [];
  const drift = driftOf(
    "new",
    first,
    await runRound(0, { reversesKeys: true }),
  );
  if (drift.length === 0) return [];
  // A module that generates a value for each key only swaps those values.
  const random = driftOf(
    "new",
    first,
    await runRound(1, { reversesKeys: false }),
  )
    .filter(({ reorderedList }) => reorderedList === undefined)
    .map(fieldLabel);
  return drift.filter((one) => !random.includes(fieldLabel(one)));
}

function keyOrderText(differences: readonly Difference[]): string {
  const fields = differences.map((one) => ({
    ...one,
    field: one.reorderedList ?? one.field,
  }));
  return `the order of the request's keys changes ${fieldsText(fields)}, and Crossplane sends them in random order: sort the keys in the function`;
}

/** Whether the new module is refused before it runs, regardless of its credentials' values. */
function isRefused(
  { new: { code, hasRun } }: Round,
  { outcome }: Sample,
): boolean {
  return (
    !hasRun &&
    // A recording keeps the credential keys, so a missing credential is a real refusal.
    (outcome !== null || code !== "credential-missing")
  );
}

/**
 * Whether the old or new value is a redaction placeholder, in which case the real values may be
 * equal in the cluster.
 */
function involvesPlaceholder(one: Difference): boolean {
  return (
    one.change === "changed" &&
    (isPlaceholder(one.old) || isPlaceholder(one.new))
  );
}

function driftIn(a: Round, b: Round): Difference[] {
  return SIDES.flatMap((side) => driftOf(side, a, b));
}

/** Finds the redacted paths that a response depends on. */
async function findNeeded(
  { leftOut }: Sample,
  first: Round,
  runRound: RunRound,
  placeholder?: string,
): Promise<readonly string[]> {
  const matters = async (paths: readonly string[]) =>
    driftIn(
      first,
      await runRound(0, { edit: replacePlaceholders(paths, placeholder) }),
    ).length > 0;
  // If responses differ even for an unchanged request, they reveal nothing about these paths.
  if (leftOut.length === 0 || !(await matters(leftOut)) || (await matters([])))
    return [];
  return await narrowDown(leftOut, matters);
}

/** The first round's differences that also occur in all other rounds. */
function persistentDifferences(
  first: ComparedRound,
  others: readonly ComparedRound[],
): Difference[] {
  return except(
    first.differences,
    others.flatMap((one) => except(first.differences, one.differences)),
  );
}

function agree(
  first: ComparedRound,
  others: readonly ComparedRound[],
): boolean {
  const { length } = persistentDifferences(first, others);
  return [first, ...others].every((one) => one.differences.length === length);
}

/**
 * Reports which module is nondeterministic, and in which fields. Empty if both are deterministic.
 */
function nondeterminismNotes(first: Round, others: readonly Round[]): string[] {
  const sides = SIDES.filter((side) =>
    others.some((one) => driftOf(side, first, one).length > 0),
  );
  if (sides.length === 0) return [];
  const who = sides.length === 2 ? "each" : `the ${sides.join("")}`;
  const fields = fieldsText(others.flatMap((one) => driftIn(first, one)));
  return [
    `${who} module is nondeterministic: its responses to the same request differ in ${fields}`,
  ];
}

function fieldsText(differences: readonly Difference[]): string {
  return listed(differences.map(fieldLabel), 3);
}
