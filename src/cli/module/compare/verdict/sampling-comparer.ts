/** Compares on one request by calling both versions repeatedly, because their responses may vary. */
import { setTimeout as sleep } from "node:timers/promises";

import { listed } from "../../../../common/errors.js";
import { RenderError } from "../../../crossplane/error.js";
import type { CompareContext } from "../context.js";
import { compareRound } from "../diff/compared-round.js";
import { except, fieldLabel, type UnstableField } from "../diff/differences.js";
import { effectiveChanges, isIgnored } from "../diff/ignored-changes.js";
import { compareResponses, differencesOf } from "../diff/responses.js";
import type { Found } from "../diff/variation/fields.js";
import type { Observation } from "../diff/variation/observations.js";
import { narrowDown, replacePlaceholders } from "../run/placeholders.js";
import type { Round, Run, RunRound } from "../run/rounds.js";
import type { ComparedResponse, Sample } from "../samples.js";
import { mapSides, SIDES } from "../sides.js";
import { isServer, modulesOf } from "../versions.js";
import {
  type Finding,
  findingOf,
  hasTimeout,
  needsText,
  notCompared,
  unproven,
} from "./finding.js";
import { createSampler } from "./sampler.js";
import { inconclusiveReason } from "./verdict.js";

/** @throws RenderError if a round cannot be compared */
export type Comparer = (
  sample: Sample,
  first: Round,
  runRound: RunRound,
) => Promise<Finding>;

/** Slightly more than a second, so that a timestamp of any precision changes. */
const TICK_MS = 1_011;

export function createSamplingComparer(
  { allowsChanges, isLive, parts: { clock }, versions }: CompareContext,
  minRounds: number,
): Comparer {
  const sampleVersions = createSampler();
  const samplePlaceholders = createSampler();

  const clockOf = (sample: Sample, index: number) =>
    isLive ? { isLive } : { atUnixMs: sample.atUnixMs + index * TICK_MS };
  const nextSecond = async () => {
    if (isLive) await sleep(TICK_MS);
  };

  function compareVersions(sample: Sample, first: Round, runRound: RunRound) {
    async function restart(index: number) {
      const nowMs = isLive ? clock.nowMs() : sample.atUnixMs;
      const round = await runRound(index, {
        atUnixMs: nowMs + (index % 2) * TICK_MS,
        skipsSnapshot: true,
      });
      requireComparable(round, first, sample);
      return mapSides(round, (run, side) =>
        isServer(versions[side]) ? [] : observe(run),
      );
    }
    return sampleVersions({
      minRounds,
      nextSecond,
      restart: modulesOf(versions).length === 0 ? null : restart,
      async call(index) {
        const round =
          index === 0 ? first : await runRound(index, clockOf(sample, index));
        requireComparable(round, first, sample);
        return mapSides(round, observe);
      },
      evaluate: (responses) =>
        hasComparableResponses(first)
          ? withoutIgnored(compareResponses(responses, !isLive), first, sample)
          : { differences: [], unstable: [], notes: [] },
    });
  }

  /** Compares each side with itself, on the request with and without other placeholders. */
  async function dependsOn(
    paths: readonly string[],
    sample: Sample,
    first: Round,
    runRound: RunRound,
  ): Promise<boolean> {
    const edit = replacePlaceholders(paths);
    const { given } = await runRound(0, { ...clockOf(sample, 0), edit });
    const copied = differencesOf(first.given, given);
    for (const side of SIDES) {
      const { differences } = await samplePlaceholders({
        minRounds: 0,
        nextSecond,
        restart: null,
        async call(index) {
          const options = clockOf(sample, index);
          return {
            old: observe((await runRound(index, options))[side]),
            new: observe((await runRound(index, { ...options, edit }))[side]),
          };
        },
        evaluate(responses) {
          const found = withoutIgnored(
            compareResponses(responses, !isLive),
            first,
            sample,
          );
          return { ...found, differences: except(found.differences, copied) };
        },
      });
      if (differences.length > 0) return true;
    }
    return false;
  }

  return async (sample, first, runRound) => {
    if (hasTimeout(first))
      return findingOf(compareRound(first, sample), sample);
    const { unstable, ...changes } = await compareVersions(
      sample,
      first,
      runRound,
    );
    const finding = findingOf({ ...first, ...changes }, sample);
    const { leftOut, name } = sample;
    const matters = (paths: readonly string[]) =>
      dependsOn(paths, sample, first, runRound);
    const isSame = finding.verdict === "same";
    const mayPass = isSame || allowsChanges;
    if (!mayPass || leftOut.length === 0 || !(await matters(leftOut)))
      return withUnstable(finding, unstable);
    const reason = needsText(await narrowDown(leftOut, matters));
    return isSame ? notCompared(name, reason) : unproven(finding, reason);
  };
}

function observe({ call, response }: Run): Observation<ComparedResponse>[] {
  return [{ call, value: response }];
}

function requireComparable(round: Round, first: Round, sample: Sample): void {
  const blocker = blockerOf(round, first, sample);
  if (blocker !== null) throw new RenderError("function-failed", blocker);
}

/** Why a round cannot be compared, or null if it can. */
function blockerOf(round: Round, first: Round, sample: Sample): string | null {
  const reason = inconclusiveReason(round, sample);
  if (reason !== null) return reason;
  for (const side of SIDES) {
    const failures = [first[side].failure, round[side].failure];
    if (failures.filter((one) => one === null).length === 1)
      return `the ${side} version fails in only some calls: ${failures.join("")}`;
  }
  const { old, new: next } = round;
  // A crash has another text in a module than in a server.
  if (isBothFailing(round) && hasGrpcError(round) && !hasSameError(round))
    return `both fail, with different messages: old: ${old.failure}; new: ${next.failure}`;
  return null;
}

function isBothFailing(round: Round): boolean {
  return SIDES.every((side) => round[side].failure !== null);
}

function hasGrpcError(round: Round): boolean {
  return SIDES.some((side) => round[side].grpcError !== null);
}

/** A module reports the error that a server returns as a gRPC status in a fatal result. */
function hasSameError(round: Round): boolean {
  return SIDES.some((side) => {
    const { grpcError } = round[side];
    return (
      Boolean(grpcError) &&
      SIDES.every((other) => round[other].failure?.endsWith(grpcError ?? ""))
    );
  });
}

function hasComparableResponses(round: Round): boolean {
  const failing = SIDES.filter((side) => round[side].failure !== null);
  return failing.length !== 1 && !hasGrpcError(round);
}

function withoutIgnored(
  { differences, unstable }: Found,
  { observed }: Round,
  { style }: Sample,
) {
  // An ignored field gets no further calls, so chance may explain how its variation differs.
  const reliable = differences.filter(
    (one) => one.needs !== "calls" || !isIgnored(one, observed, style),
  );
  return {
    ...effectiveChanges(reliable, observed, style),
    unstable: unstable.filter((one) => !isIgnored(one, observed, style)),
  };
}

function withUnstable(
  finding: Finding,
  fields: readonly UnstableField[],
): Finding {
  const lists = fields.filter(({ cause }) => cause === "order");
  const notes = [...finding.notes];
  if (lists.length > 0)
    notes.push(
      `compared in any order, because it varies: ${listed(lists.map(fieldLabel), 3)}`,
    );
  const unstable = fields.filter(
    ({ cause }) => cause !== "order" && cause !== "time",
  );
  if (unstable.length === 0 || finding.verdict === "unknown")
    return { ...finding, notes };
  if (finding.verdict !== "same") return { ...finding, notes, unstable };
  const both = finding.reason === null ? "" : `; both fail: ${finding.reason}`;
  return {
    ...finding,
    verdict: "unknown",
    reason: `no stable field differs${both}`,
    notes,
    unstable,
  };
}
