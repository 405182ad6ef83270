import { listed, printable, quoted } from "../../../common/errors.js";
import { LAST_APPLIED } from "../../../function/recording/index.js";
import { FileError } from "../../files/error.js";
import { leftOutOfSettings, pathsText } from "../../files/recorded-requests.js";
import { RenderError } from "../../pipeline/error.js";
import { TOOL_FAILURES } from "../../validate/mistakes.js";
import { type Difference, except, holderOf } from "./differences.js";
import {
  type Bench,
  driftOf,
  type Play,
  playerOf,
  type Round,
} from "./rounds.js";
import type { Sample } from "./samples.js";
import {
  isStandIn,
  lackedCredentials,
  OTHER_STAND_IN,
  withStandIn,
} from "./stand-ins.js";
import { SIDES } from "./versions.js";

/** What the new module means for one composite resource. */
export interface Finding extends Pick<Sample, "name" | "step"> {
  /** `fails`: the new one ends the pipeline, and the old one did not; `recovers`: the other way round. */
  readonly verdict: "same" | "changed" | "fails" | "recovers" | "unknown";
  /** The fatal result of the one that fails, or why it could not be told. */
  readonly reason: string | null;
  /** How many resources the two compose. */
  readonly resources: number;
  /** Where it could not be told: those that were the same in every round. */
  readonly differences: readonly Difference[];
  readonly remarks: readonly string[];
}

/** The finding about a request of which nothing can be said. */
export function notCompared(name: string, reason: string): Finding {
  return {
    name,
    verdict: "unknown",
    reason,
    resources: 0,
    differences: [],
    remarks: [],
  };
}

/** "The same" proves nothing about a request that lacks what the modules may read. */
export function unlessInconclusive(
  finding: Finding,
  { leftOut, missing }: Sample,
  allowRedacted: boolean,
): Finding {
  if (finding.verdict !== "same") return finding;
  const redacted = allowRedacted ? [] : leftOutOfSettings(leftOut);
  const reason =
    redacted.length > 0
      ? `${pathsText(redacted)} was redacted; accept that with --allow-redacted`
      : missing[0];
  return reason === undefined
    ? finding
    : notCompared(finding.name, `no change was found, but ${reason}`);
}

/** The random numbers of the rounds that a new difference has to last through: Go has few orders for a small map. */
const FURTHER_DRAWS = [2, 3, 4, 5, 6, 7];
/** Of so many values that were left out each is tried by itself. */
const MAX_PROBES = 16;

/**
 * Tells differences between the modules from those that chance or the gaps of a recording make. Each request
 * has two rounds, the second with other random numbers and stand-ins, and more where there is a doubt.
 */
export function createJudge(
  bench: Bench,
): (sample: Sample) => Promise<Finding> {
  /** Fields whose difference has lasted through all rounds of some request. */
  const confirmed = new Set<string>();
  const fieldOf = ({ field, kind, part }: Difference) =>
    JSON.stringify([part, kind, field]);

  async function judge(sample: Sample, startsAnew: boolean): Promise<Finding> {
    const { leftOut, name, request } = sample;
    const play = playerOf(sample, bench, startsAnew);
    const first = await play(0);
    const obstacle = obstacleIn(first, sample);
    if (obstacle !== null) return notCompared(name, obstacle);
    // Each further round would take as long.
    if (SIDES.some((side) => first[side].explanation.code === "run-timeout"))
      return findingOf(first, sample);

    const isNews = first.differences.some(
      (one) => !confirmed.has(fieldOf(one)),
    );
    // Another request takes as long to encode as to run: not for the annotation alone, where nothing is in doubt.
    const doubted = isNews ? leftOut : secretsIn(leftOut);
    const varied = await play(
      1,
      doubted.length === 0
        ? request
        : withStandIn(request, doubted, OTHER_STAND_IN),
    );
    const calls = [...varied.old.calls, ...varied.new.calls];
    if (calls.length > 0) return notCompared(name, `calls ${listed(calls)}`);
    const isSteady = driftIn(first, varied).length === 0;
    const rounds = isSteady
      ? []
      : [doubted.length === 0 ? varied : await play(1)];
    const needed = [
      ...(isRefused(first, sample)
        ? []
        : SIDES.flatMap((side) =>
            lackedCredentials(bench.versions[side], sample),
          )),
      ...(isSteady
        ? []
        : await findNeeded(sample, first, OTHER_STAND_IN, play)),
    ];
    // To a module that reads a key or a number, one stand-in is as bad as the other; none at all may not be.
    if (
      needed.length === 0 &&
      first.differences.length > 0 &&
      hasFailure(first)
    )
      needed.push(...(await findNeeded(sample, first, "", play)));
    const doubt = (reason: string, others: readonly Round[]): Finding => ({
      ...notCompared(name, reason),
      differences: hasFailure(first)
        ? []
        : lasting(first, others).filter((one) => !isAboutStandIn(one)),
    });
    if (needed.length > 0)
      return doubt(`needs ${pathsText(needed)}, which was left out`, [varied]);
    const overwritten = first.differences.filter(isAboutStandIn);
    if (overwritten.length > 0)
      return doubt(`the value of ${placesText(overwritten)} was left out`, [
        varied,
      ]);

    for (const draw of isNews ? FURTHER_DRAWS : [])
      if (agree(first, rounds)) rounds.push(await play(draw));
    const chance = chanceIn(first, rounds);
    if (!agree(first, rounds)) return doubt(chance.join("; "), rounds);
    if (isNews && !startsAnew) {
      // Two snapshots were taken at different times, and with different random numbers.
      const anew = await playerOf(sample, bench, true)(0);
      if (!agree(first, [anew])) return await judge(sample, true);
      for (const one of first.differences) confirmed.add(fieldOf(one));
    }
    const finding = findingOf(first, sample);
    return { ...finding, remarks: [...finding.remarks, ...chance] };
  }

  return (sample) =>
    judge(sample, false).catch((thrown: unknown) => {
      if (thrown instanceof FileError || thrown instanceof RenderError)
        return notCompared(sample.name, thrown.message);
      throw thrown;
    });
}

/** Why the answers say nothing about the cluster; null = they do. */
function obstacleIn(
  { old, new: next }: Round,
  { leftOut, outcome }: Sample,
): string | null {
  const calls = [...old.calls, ...next.calls];
  if (calls.length > 0) return `calls ${listed(calls)}`;
  const broken = [old, next].find(({ explanation }) =>
    TOOL_FAILURES.has(explanation.code ?? ""),
  );
  if (broken !== undefined) return broken.failure;
  if (old.failure === null) return null;
  const secrets = secretsIn(leftOut);
  const lack = secrets.length === 0 ? "" : ` (left out: ${pathsText(secrets)})`;
  if (
    [old, next].every(
      ({ explanation }) => explanation.stagesMs.run === undefined,
    )
  )
    return `neither module is run: ${old.failure}${lack}`;
  if (
    [old, next].every(({ explanation }) => explanation.code === "run-timeout")
  )
    return `neither module answers: ${old.failure}`;
  if (outcome === "ok")
    return `the old module ran in the cluster, and fails here: ${old.failure}${lack}`;
  return null;
}

/** Without the annotation that nearly every request has, and hardly any module reads. */
function secretsIn(leftOut: readonly string[]): string[] {
  return leftOut.filter((path) => !path.includes(LAST_APPLIED));
}

/** Whether the new module does not come to run, whatever the values of its credentials are. */
function isRefused(
  { new: { explanation } }: Round,
  { outcome }: Sample,
): boolean {
  return (
    explanation.stagesMs.run === undefined &&
    // A recording has their keys.
    (outcome !== null || explanation.code !== "credential-missing")
  );
}

function hasFailure(round: Round): boolean {
  return SIDES.some((side) => round[side].failure !== null);
}

/** Whether the two may be equal in the cluster. */
function isAboutStandIn(one: Difference): boolean {
  return one.change === "changed" && (isStandIn(one.old) || isStandIn(one.new));
}

function driftIn(a: Round, b: Round): Difference[] {
  return SIDES.flatMap((side) => driftOf(side, a, b));
}

/** The paths that were left out and that an answer depends on. */
async function findNeeded(
  { leftOut, request }: Sample,
  first: Round,
  standIn: string,
  play: Play,
): Promise<readonly string[]> {
  const matters = async (paths: readonly string[]) =>
    driftIn(first, await play(0, withStandIn(request, paths, standIn))).length >
    0;
  // An answer that differs all by itself says nothing about them.
  if (leftOut.length === 0 || !(await matters(leftOut)) || (await matters([])))
    return [];
  const needed: string[] = [];
  if (leftOut.length > 1)
    for (const path of leftOut.slice(0, MAX_PROBES))
      if (await matters([path])) needed.push(path);
  return needed.length > 0 ? needed : leftOut;
}

/** The differences of the first round that all others have, too. */
function lasting(first: Round, others: readonly Round[]): Difference[] {
  return except(
    first.differences,
    others.flatMap((one) => except(first.differences, one.differences)),
  );
}

function agree(first: Round, others: readonly Round[]): boolean {
  const { length } = lasting(first, others);
  return [first, ...others].every((one) => one.differences.length === length);
}

/** Says who is not a function of the request, and where that shows; nothing when both are. */
function chanceIn(first: Round, others: readonly Round[]): string[] {
  const sides = SIDES.filter((side) =>
    others.some((one) => driftOf(side, first, one).length > 0),
  );
  if (sides.length === 0) return [];
  const who = sides.length === 2 ? "each" : `the ${sides.join("")}`;
  const places = placesText(others.flatMap((one) => driftIn(first, one)));
  return [
    `${who} module answers the same request differently twice, in ${places}`,
  ];
}

function placesText(differences: readonly Difference[]): string {
  return listed(
    differences.map((one) =>
      printable(`${holderOf(one)} ${one.field}`.trim(), 200),
    ),
    3,
  );
}

function findingOf(round: Round, { leftOut, name }: Sample): Finding {
  const { old, new: next } = round;
  const lacked = hasFailure(round)
    ? secretsIn(leftOut)
    : leftOutOfSettings(leftOut);
  const remarks =
    lacked.length === 0
      ? []
      : [`compared without ${pathsText(lacked)}, which was left out`];
  const resources = Object.keys({
    ...old.answer.desired?.resources,
    ...next.answer.desired?.resources,
  }).length;
  const finding = {
    name,
    resources,
    remarks,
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
    const lack = `asks Crossplane for ${listed(unmet)}, which the request does not have: give it with --required-resources`;
    if (differences.length === 0) return notCompared(name, lack);
    remarks.push(lack);
    // A module that waits for something composes nothing yet, and Crossplane deletes nothing for that.
    const certain = differences.filter(
      ({ change, part }) => change !== "removed" || part === "requirements",
    );
    if (required.length > 0) differences = certain;
  } else if (required.some(({ change }) => change === "changed")) {
    remarks.push(
      "where --required-resources has no match, the new module received the resources that the old one required",
    );
  }
  return {
    ...finding,
    verdict: differences.length === 0 ? "same" : "changed",
    differences,
  };
}
