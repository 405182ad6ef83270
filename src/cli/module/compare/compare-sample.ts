import { listed, quoted } from "../../../common/errors.js";
import { LAST_APPLIED } from "../../../function/recording/index.js";
import { FileError } from "../../files/error.js";
import { redactedSettings, pathsText } from "../../files/recorded-requests.js";
import { RenderError } from "../../crossplane/error.js";
import {
  type Difference,
  except,
  fieldLabel,
  type UnstableField,
} from "./differences.js";
import {
  type CompareContext,
  driftOf,
  type RunRound,
  createRoundRunner,
  type Round,
} from "./rounds.js";
import type { Sample } from "./samples.js";
import {
  isPlaceholder,
  missingCredentials,
  ALTERNATE_PLACEHOLDER,
  withPlaceholder,
} from "./placeholders.js";
import { SIDES } from "./sides.js";

/** The result of comparing both modules for one XR. */
export interface Finding extends Pick<Sample, "name" | "step"> {
  /** `fails`: only the new module returns a fatal result. `recovers`: only the old module does. */
  readonly verdict: "same" | "changed" | "fails" | "recovers" | "unknown";
  /** The failing module's fatal message, or why the comparison was inconclusive. */
  readonly reason: string | null;
  /** The number of distinct resources that the two modules compose. */
  readonly resources: number;
  /** For an `unknown` verdict, only the differences that occurred in every round. */
  readonly differences: readonly Difference[];
  /** Only with a server. An `unknown` verdict with unstable fields has no other cause. */
  readonly unstable?: readonly UnstableField[];
  readonly notes: readonly string[];
}

/** The finding for a request that could not be compared. */
export function notCompared(name: string, reason: string): Finding {
  return {
    name,
    verdict: "unknown",
    reason,
    resources: 0,
    differences: [],
    notes: [],
  };
}

/** Whether both versions agree in all fields except those that vary between calls. */
export function isOnlyUnstable({ unstable, verdict }: Finding): boolean {
  return verdict === "unknown" && unstable !== undefined;
}

/** Turns a `same` verdict into `unknown` if the request lacks data that the modules may read. */
export function unlessInconclusive(
  finding: Finding,
  { leftOut, missing }: Sample,
  allowRedacted: boolean,
): Finding {
  if (finding.verdict !== "same" && !isOnlyUnstable(finding)) return finding;
  const redacted = allowRedacted ? [] : redactedSettings(leftOut);
  const reason =
    redacted.length > 0
      ? `${pathsText(redacted)} was redacted; accept that with --allow-redacted`
      : missing[0];
  return reason === undefined
    ? finding
    : notCompared(finding.name, `no change was found, but ${reason}`);
}

/**
 * Extra random seeds. A new difference must persist with each of them. Several are needed, because
 * a small Go map has few iteration orders.
 */
const EXTRA_SEEDS = [2, 3, 4, 5, 6, 7];
/** The maximum number of redacted values that are probed individually. */
const MAX_PROBES = 16;

/**
 * Returns a function that compares the modules on one request, and separates real differences from
 * those caused by randomness or redaction. A round runs both modules once. Each request gets two
 * rounds, the second with different random numbers and placeholders, and more if the result is
 * uncertain.
 */
export function createComparer(
  compareContext: CompareContext,
): (sample: Sample) => Promise<Finding> {
  /** Fields whose difference has already persisted through all rounds of at least one request. */
  const confirmed = new Set<string>();
  const fieldOf = ({ field, kind, part }: Difference) =>
    JSON.stringify([part, kind, field]);

  async function compareSample(
    sample: Sample,
    skipSnapshot: boolean,
  ): Promise<Finding> {
    const { leftOut, name, request } = sample;
    const runRound = createRoundRunner(sample, compareContext, skipSnapshot);
    const first = await runRound(0);
    const blocker = inconclusiveReason(first, sample);
    if (blocker !== null) return notCompared(name, blocker);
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
        ? request
        : withPlaceholder(request, variedPaths, ALTERNATE_PLACEHOLDER),
    );
    const calls = [...varied.old.calls, ...varied.new.calls];
    if (calls.length > 0) return notCompared(name, `calls ${listed(calls)}`);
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
      others: readonly Round[],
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
        `the value of ${fieldsText(overwritten)} was redacted`,
        [varied],
      );

    for (const seedIndex of hasNewDifference ? EXTRA_SEEDS : [])
      if (agree(first, rounds)) rounds.push(await runRound(seedIndex));
    const nondeterminism = nondeterminismNotes(first, rounds);
    if (!agree(first, rounds))
      return inconclusive(nondeterminism.join("; "), rounds);
    if (hasNewDifference && !skipSnapshot) {
      // Confirm without snapshots, because the two snapshots captured different clocks and random
      // numbers.
      const withoutSnapshot = await createRoundRunner(
        sample,
        compareContext,
        true,
      )(0);
      if (!agree(first, [withoutSnapshot]))
        return await compareSample(sample, true);
      for (const one of first.differences) confirmed.add(fieldOf(one));
    }
    const finding = findingOf(first, sample);
    return { ...finding, notes: [...finding.notes, ...nondeterminism] };
  }

  return (sample) =>
    compareSample(sample, false).catch((thrown: unknown) =>
      orNotCompared(sample, thrown),
    );
}

/** The finding for an error that affects only this request. Rethrows any other error. */
export function orNotCompared({ name }: Sample, thrown: unknown): Finding {
  if (thrown instanceof FileError || thrown instanceof RenderError)
    return notCompared(name, thrown.message);
  throw thrown;
}

/** Why the responses do not predict the behaviour in the cluster, or null if they do predict it. */
export function inconclusiveReason(
  { old, new: next }: Round,
  { leftOut, outcome }: Sample,
): string | null {
  const calls = [...old.calls, ...next.calls];
  if (calls.length > 0) return `calls ${listed(calls)}`;
  const broken = [old, next].find(({ isToolFailure }) => isToolFailure);
  if (broken !== undefined) return broken.failure;
  if (old.failure === null) return null;
  const secrets = secretsIn(leftOut);
  const lack =
    secrets.length === 0 ? "" : ` (redacted or missing: ${pathsText(secrets)})`;
  if (!old.hasRun && !next.hasRun)
    return `neither module is run: ${old.failure}${lack}`;
  if ([old, next].every(({ code }) => code === "run-timeout"))
    return `both modules time out: ${old.failure}`;
  if (outcome === "ok")
    return `the old module ran in the cluster, and fails here: ${old.failure}${lack}`;
  return null;
}

/**
 * The redacted paths except the last-applied annotation, which nearly every request has and few
 * modules read.
 */
function secretsIn(leftOut: readonly string[]): string[] {
  return leftOut.filter((path) => !path.includes(LAST_APPLIED));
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

/** Whether a side timed out, as it would in every further round. */
export function hasTimeout(round: Round): boolean {
  return SIDES.some((side) => round[side].code === "run-timeout");
}

export function needsText(paths: readonly string[]): string {
  return `needs ${pathsText(paths)}, which is redacted or missing`;
}

function hasFailure(round: Round): boolean {
  return SIDES.some((side) => round[side].failure !== null);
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
export async function findNeeded(
  { leftOut, request }: Sample,
  first: Round,
  runRound: RunRound,
  placeholder = ALTERNATE_PLACEHOLDER,
): Promise<readonly string[]> {
  const matters = async (paths: readonly string[]) =>
    driftIn(
      first,
      await runRound(0, withPlaceholder(request, paths, placeholder)),
    ).length > 0;
  // If responses differ even for an unchanged request, they reveal nothing about these paths.
  if (leftOut.length === 0 || !(await matters(leftOut)) || (await matters([])))
    return [];
  const needed: string[] = [];
  if (leftOut.length > 1)
    for (const path of leftOut.slice(0, MAX_PROBES))
      if (await matters([path])) needed.push(path);
  return needed.length > 0 ? needed : leftOut;
}

/** The first round's differences that also occur in all other rounds. */
function persistentDifferences(
  first: Round,
  others: readonly Round[],
): Difference[] {
  return except(
    first.differences,
    others.flatMap((one) => except(first.differences, one.differences)),
  );
}

function agree(first: Round, others: readonly Round[]): boolean {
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

/** The finding for a round whose differences are known to be real. */
export function findingOf(
  round: Round,
  { isSingleCall, leftOut, name }: Sample,
): Finding {
  const { old, new: next } = round;
  const redactedPaths = hasFailure(round)
    ? secretsIn(leftOut)
    : redactedSettings(leftOut);
  const notes = [...round.notes];
  if (redactedPaths.length > 0)
    notes.push(
      `compared without ${pathsText(redactedPaths)}, which is redacted or missing`,
    );
  const resources = Object.keys({
    ...old.response.desired?.resources,
    ...next.response.desired?.resources,
  }).length;
  const finding = {
    name,
    resources,
    notes,
    reason: next.failure ?? old.failure,
  };
  if ((old.failure === null) !== (next.failure === null))
    return {
      ...finding,
      verdict: old.failure === null ? "fails" : "recovers",
      differences: [],
    };

  let { differences } = round;
  const required = differences.filter(({ part }) => part === "requirements");
  const unmet = [...old.unmet, ...next.unmet].map((one) => quoted(one));
  if (unmet.length > 0) {
    const lack = `requires ${listed(unmet)}, which the request does not include: pass it with --required-resources`;
    if (differences.length === 0 && !isSingleCall)
      return notCompared(name, lack);
    notes.push(lack);
    // A module that is waiting for required resources composes nothing yet, and Crossplane deletes
    // nothing until the requirements are met.
    const certain = differences.filter(
      ({ change, part }) => change !== "removed" || part === "requirements",
    );
    if (required.length > 0) differences = certain;
  } else if (required.some(({ change }) => change === "changed")) {
    notes.push(
      "where --required-resources has no match, the new module received the resources that the old one required",
    );
  }
  return {
    ...finding,
    verdict: differences.length === 0 ? "same" : "changed",
    differences,
  };
}
