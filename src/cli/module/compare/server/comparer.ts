/**
 * Compares on one request when a side is a server. Its clock and random numbers cannot be fixed, so
 * both sides run several times, and only fields that are stable on both sides can differ.
 */
import { toBinary } from "@bufbuild/protobuf";

import { AdmissionError } from "../../../../admission/index.js";
import { secretRedactor } from "../../../../function/index.js";
import { RunFunctionRequestSchema } from "../../../../gen/run_function_pb.js";
import { requestOf } from "../../../files/recorded-requests.js";
import {
  findingOf,
  type Finding,
  findNeeded,
  hasTimeout,
  inconclusiveReason,
  needsText,
  notCompared,
  orNotCompared,
} from "../compare-sample.js";
import { compareResponses, type Difference } from "../differences.js";
import { effectiveChanges } from "../ignored-changes.js";
import { missingCredentials } from "../placeholders.js";
import {
  type CompareContext,
  createRoundRunner,
  type Round,
} from "../rounds.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";

const MIN_ROUNDS = 3;
/**
 * The rounds through which a new difference must persist. A Go map with two entries keeps its order
 * in 7 of 8 iterations, so a few rounds are not enough.
 */
const MAX_ROUNDS = 32;

type Rounds = readonly [Round, ...Round[]];

/** Returns a function that compares on one request. Do not call it concurrently. */
export function createServerComparer(
  compareContext: CompareContext,
): (sample: Sample) => Promise<Finding> {
  const { parts, versions } = compareContext;
  /** Fields whose difference has already persisted through all rounds of at least one request. */
  const confirmed = new Set<string>();
  const fieldOf = ({ field, kind, name, part }: Difference) =>
    JSON.stringify([part, name, kind, field]);
  const isUnconfirmed = ({ differences }: Finding) =>
    differences.some((one) => !confirmed.has(fieldOf(one)));

  /**
   * A module gets the current time, as the server does. In the extra rounds, it also initializes
   * again with a later clock, which reveals the values that a server computes once at startup.
   */
  function runnerOf(sample: Sample, index: number) {
    const isExtra = index >= MIN_ROUNDS;
    const atUnixMs = parts.clock.nowMs() + (isExtra ? index * 1_000 : 0);
    return createRoundRunner({ ...sample, atUnixMs }, compareContext, isExtra);
  }

  async function compareSample(sample: Sample): Promise<Finding> {
    const { name } = sample;
    const credentials = missingCredentials(versions, sample);
    if (credentials.length > 0)
      return notCompared(name, needsText(credentials));

    const first = await runnerOf(sample, 0)(0);
    const blocker = blockerOf(first, first, sample);
    if (blocker !== null) return notCompared(name, blocker);
    let rounds: Rounds = [first];
    let finding = findingOfRounds(rounds, sample);
    if (hasTimeout(first)) return finding;
    while (rounds.length < (isUnconfirmed(finding) ? MAX_ROUNDS : MIN_ROUNDS)) {
      const round = await runnerOf(sample, rounds.length)(rounds.length);
      const reason = blockerOf(round, first, sample);
      if (reason !== null) return notCompared(name, reason);
      rounds = [...rounds, round];
      finding = findingOfRounds(rounds, sample);
    }
    for (const one of finding.differences) confirmed.add(fieldOf(one));
    if (finding.verdict !== "same") return finding;

    const needed = await findNeeded(sample, first, runnerOf(sample, 0));
    return needed.length > 0 ? notCompared(name, needsText(needed)) : finding;
  }

  return async (sample) => {
    const finding = await compareSample(sample).catch((thrown: unknown) =>
      thrown instanceof AdmissionError
        ? notCompared(sample.name, thrown.message)
        : orNotCompared(sample, thrown),
    );
    return withoutRequestSecrets(finding, sample);
  };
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

function findingOfRounds(rounds: Rounds, sample: Sample): Finding {
  const [first] = rounds;
  const failing = SIDES.filter((side) => first[side].failure !== null);
  if (failing.length === 1 || hasGrpcError(first))
    return findingOf({ ...first, differences: [] }, sample);
  const { differences, unstable } = compareResponses({
    old: rounds.map((round) => round.old.response),
    new: rounds.map((round) => round.new.response),
  });
  const { observed } = first;
  const finding = findingOf(
    {
      ...first,
      ...effectiveChanges(
        differences,
        observed,
        first.new.response,
        sample.style,
      ),
    },
    sample,
  );
  if (unstable.length === 0) return finding;
  if (finding.verdict === "changed") return { ...finding, unstable };
  if (finding.verdict !== "same") return finding;
  const both = finding.reason === null ? "" : `; both fail: ${finding.reason}`;
  return {
    ...finding,
    verdict: "unknown",
    reason: `no stable field differs${both}`,
    unstable,
  };
}

/** A server gets every credential of the step, and may copy one into an error or a field. */
function withoutRequestSecrets(
  finding: Finding,
  { request, where }: Sample,
): Finding {
  const { differences, reason } = finding;
  if (reason === null && differences.length === 0) return finding;
  let bytes;
  try {
    bytes = toBinary(RunFunctionRequestSchema, requestOf(request, where));
  } catch {
    // No side has received an invalid request.
    return finding;
  }
  const redact = secretRedactor(bytes);
  const hasSecret = (value: unknown) =>
    typeof value === "string" && redact(value) !== value;
  return {
    ...finding,
    reason: reason === null ? null : redact(reason),
    differences: differences.map((one) => ({
      ...one,
      isSecret: one.isSecret || hasSecret(one.old) || hasSecret(one.new),
    })),
  };
}
