/** Takes one request from its first round to its finding. */
import { create } from "@bufbuild/protobuf";

import { AdmissionError } from "../../../../admission/index.js";
import { RunFunctionRequestSchema } from "../../../../gen/run_function_pb.js";
import { RenderError } from "../../../crossplane/error.js";
import type { Reconcile } from "../../../crossplane/reconcile.js";
import { FileError } from "../../../files/error.js";
import { pathsText } from "../../../files/requests/recorded-requests.js";
import { requestReconcile } from "../../../pipeline/request-reconcile.js";
import type { CompareContext } from "../context.js";
import { compareRound } from "../diff/compared-round.js";
import type { Difference } from "../diff/differences.js";
import { isIgnored } from "../diff/ignored-changes.js";
import { differencesOf } from "../diff/responses.js";
import { withheldNotes } from "../inputs/credentials.js";
import type { VerdictOptions } from "../inputs/options.js";
import { hasRoute, laterSteps, type Pipelines } from "../pipelines.js";
import { redactSelector, sampleRedactor } from "../redaction.js";
import { lacksGrant, probeGrants } from "../run/grants.js";
import {
  createPipelineRunner,
  runLaterSteps,
  skipLaterSteps,
} from "../run/pipeline-rounds.js";
import { missingCredentials } from "../run/placeholders.js";
import type { Round, Run, RunRound } from "../run/rounds.js";
import { createStepRunner } from "../run/step-rounds.js";
import type { Sample } from "../samples.js";
import { mapSides, SIDES } from "../sides.js";
import { serverOf } from "../versions.js";
import type { Evaluation } from "./evaluation.js";
import {
  asContradiction,
  type Finding,
  findingOf,
  hasFailure,
  isOnlyUnstable,
  isUnchanged,
  notCompared,
  withNotes,
} from "./finding.js";
import { redactFinding } from "./redact-finding.js";
import { roundsPerRequest } from "./sampler.js";
import { createSamplingComparer } from "./sampling-comparer.js";
import { createSeededComparer } from "./seeded-comparer.js";
import { canCheck, mayBeDueToEdit, unchecked } from "./untouched.js";
import { decide, inconclusiveReason } from "./verdict.js";

interface Compared extends Pick<Evaluation, "scope"> {
  readonly finding: Finding;
  /** Null if the sides could not be compared. */
  readonly round: Round | null;
}

const NOT_SENT =
  "not sent, because the module was refused or lacked a grant for an earlier request";

/** @param requests the number of requests in the comparison */
export function createComparer(
  compareContext: CompareContext,
  requests: number,
  options: VerdictOptions,
): (sample: Sample) => Promise<Finding> {
  const { isLive, needs, parts, versions } = compareContext;
  const create = isLive ? createSamplingComparer : createSeededComparer;
  const compare = create(compareContext, roundsPerRequest(requests));
  let hasLackedGrant = false;

  /** @param rounds receives the first round of the compared step, and of the pipelines */
  async function compareSample(
    sample: Sample,
    rounds: Round[],
  ): Promise<Finding> {
    const { finding, round, scope } = await compareSides(sample, rounds);
    if (sample.isUntouched && !canCheck(finding, rounds, compareContext))
      return unchecked(finding);
    if (round === null) return finding;
    const reconcile = reconcileOf(sample, round);
    const notes = [
      ...(isUnchanged(finding) ? [] : withheldNotes(versions, sample)),
      ...(reconcile.absentNote === undefined ? [] : [reconcile.absentNote]),
    ];
    const decided = await decide(
      withNotes(finding, notes),
      { reconcile, round, sample, scope },
      options,
      compareContext,
    );
    return sample.isUntouched &&
      !mayBeDueToEdit(decided, sample, compareContext)
      ? unchecked(decided)
      : decided;
  }

  /** Compares the step, and then the pipelines, unless the step's result is also theirs. */
  async function compareSides(
    sample: Sample,
    rounds: Round[],
  ): Promise<Compared> {
    const { pipelines } = sample;
    if (pipelines?.startsWithComparedStep === false)
      return await comparePipelines(sample, pipelines, rounds);
    const step = await compareStep(sample, rounds);
    if (pipelines === undefined || serverOf(versions) !== undefined)
      return step;
    if (step.round === null) return step;
    if (!reachesLaterSteps(step.finding, step.round, sample, pipelines))
      return await withLaterSteps(step.finding, step.round, sample, pipelines);
    if (!SIDES.some((side) => laterSteps(pipelines, side).some(hasRoute)))
      return {
        ...step,
        round: skipLaterSteps(step.round, pipelines),
        scope: "pipeline",
      };
    const whole = await comparePipelines(sample, pipelines, rounds);
    if (whole.round === null) return whole;
    const name = pipelines.steps.new[0]?.name ?? "";
    return {
      ...whole,
      finding: withStepChanges(whole.finding, step.finding, name),
    };
  }

  /** Later steps get equal requests, but may not fit the export if a pull request edits their inputs. */
  async function withLaterSteps(
    finding: Finding,
    round: Round,
    sample: Sample,
    pipelines: Pipelines,
  ): Promise<Compared> {
    const alone: Compared = { finding, round, scope: "step" };
    const hasLaterSteps = laterSteps(pipelines, "new").some(hasRoute);
    if (!sample.isBaseline || !hasLaterSteps || pipelines.lacksInput)
      return alone;
    if (!isUnchanged(finding) || hasFailure(round)) return alone;
    const { desired, failure, isLocalFailure, skipped } = await runLaterSteps(
      round.new.response,
      sample,
      pipelines,
      compareContext,
    );
    if (isLocalFailure) return alone;
    if (failure !== null) {
      const reason = `both versions fail in a later step: ${failure}`;
      const unknown = incomparable(sample, reason);
      return { ...unknown, finding: asContradiction(unknown.finding) };
    }
    const runs = mapSides(round, (run) => ({
      ...run,
      response: { ...run.response, desired },
      skipped,
    }));
    return { finding, round: { ...round, ...runs }, scope: "pipeline" };
  }

  async function compareStep(
    sample: Sample,
    rounds: Round[],
  ): Promise<Compared> {
    const credentials = isLive ? missingCredentials(versions, sample) : [];
    if (credentials.length > 0) {
      await probeGrants(sample, compareContext);
      return incomparable(
        sample,
        `needs ${pathsText(credentials)}: pass its Secret with --function-credentials`,
      );
    }
    if (hasLackedGrant && (await probeGrants(sample, compareContext)))
      return incomparable(sample, NOT_SENT);

    const runRound = createStepRunner(sample, compareContext);
    const round = await runFirstRound(runRound, rounds);
    const isBlocked =
      isLive && (await lacksGrant(sample, round, compareContext));
    hasLackedGrant ||= isBlocked;
    const blocker = inconclusiveReason(round, sample);
    if (blocker !== null) return incomparable(sample, blocker);
    const finding = isBlocked
      ? withoutGrant(sample, round)
      : await compare(sample, round, runRound);
    return { finding, round, scope: "step" };
  }

  async function comparePipelines(
    sample: Sample,
    pipelines: Pipelines,
    rounds: Round[],
  ): Promise<Compared> {
    const runRound = createPipelineRunner(sample, pipelines, compareContext);
    const round = await runFirstRound(runRound, rounds);
    const blocker = inconclusiveReason(round, sample);
    if (blocker !== null) return incomparable(sample, blocker);
    // A step that lacks a credential is skipped, so no placeholder can matter.
    const finding = await compare({ ...sample, leftOut: [] }, round, runRound);
    return { finding, round, scope: "pipeline" };
  }

  /** The first round always has a fixed clock, because only such a run waits for its snapshot. */
  async function runFirstRound(
    runRound: RunRound,
    rounds: Round[],
  ): Promise<Round> {
    const round = await runRound(
      0,
      isLive ? { atUnixMs: parts.clock.nowMs() } : {},
    );
    rounds.push(round);
    return round;
  }

  return async (sample) => {
    const rounds: Round[] = [];
    const finding = await compareSample(sample, rounds).catch(
      (thrown: unknown) => {
        if (!affectsOneRequest(thrown)) throw thrown;
        return notCompared(sample.name, thrown.message);
      },
    );
    const runs = rounds.flatMap((one) => [one.old, one.new]);
    const encoded = rounds[0]?.requests;
    const redact = sampleRedactor(sample, runs, compareContext, encoded);
    const unmatched = runs.flatMap((run) => run.unmatched);
    needs.push({
      required: unmatched.map((one) => redactSelector(one, redact)),
    });
    const { isCreation, isNew = false, step } = sample;
    const marked = failsOnlyHere(sample, rounds)
      ? asContradiction(finding)
      : finding;
    return { ...redactFinding(marked, redact), isCreation, isNew, step };
  };
}

/** Whether the old side returns a fatal result for an XR that is Synced in the cluster. */
function failsOnlyHere(
  { isSynced = false }: Sample,
  rounds: readonly Round[],
): boolean {
  const isFatal = ({ calls, failure, hasRun, isToolFailure }: Run) =>
    failure !== null && hasRun && !isToolFailure && calls.length === 0;
  return isSynced && rounds.some(({ old }) => isFatal(old));
}

function incomparable({ name }: Sample, reason: string): Compared {
  return { finding: notCompared(name, reason), round: null, scope: "step" };
}

function reconcileOf({ pipelines }: Sample, round: Round): Reconcile {
  // An index of the whole export for each XR would take quadratic time.
  if (pipelines !== undefined) return { ...pipelines.inputs.new, objects: [] };
  return requestReconcile(
    create(RunFunctionRequestSchema, round.new.stepRequests[0]),
  );
}

/** Whether the later steps of the two sides differ, or get different requests. */
function reachesLaterSteps(
  finding: Finding,
  round: Round,
  sample: Sample,
  pipelines: Pipelines,
): boolean {
  const later = SIDES.flatMap((side) => laterSteps(pipelines, side));
  if (later.length === 0 || round.new.failure !== null) return false;
  if (finding.verdict === "unknown" && !isOnlyUnstable(finding)) return false;
  if (!isUnchanged(finding) || later.some(({ change }) => change !== null))
    return true;
  if (pipelines.xrEdits.length > 0 || pipelines.isMoved) return true;
  // A later step may read a field that Crossplane ignores.
  return differencesOf(round.old.response, round.new.response).some((one) =>
    isIgnored(one, round.observed, sample.style),
  );
}

/** Adds the compared step's differences that later steps drop or override. */
function withStepChanges(whole: Finding, own: Finding, step: string): Finding {
  const keyOf = ({ field, name, part }: Difference) =>
    JSON.stringify([part, name, field]);
  const applied = new Set(whole.differences.map(keyOf));
  // The results of all steps are applied, at other indexes.
  const hidden = own.differences
    .filter((one) => one.part !== "results" && !applied.has(keyOf(one)))
    .map((one) => ({ ...one, step }));
  const isChanged =
    whole.verdict === "same" && whole.reason === null && hidden.length > 0;
  return {
    ...withNotes(whole, own.notes),
    ...(isChanged && { verdict: "changed" }),
    differences: [...whole.differences, ...hidden],
    doubt: whole.doubt ?? own.doubt,
  };
}

/** One round shows a failure, but cannot tell a changed value from a random one. */
function withoutGrant(sample: Sample, first: Round): Finding {
  return first.old.failure === null && first.new.failure !== null
    ? findingOf(compareRound(first, sample), sample)
    : notCompared(sample.name, first.new.failure ?? "the module lacks a grant");
}

function affectsOneRequest(thrown: unknown): thrown is Error {
  return [AdmissionError, FileError, RenderError].some(
    (type) => thrown instanceof type,
  );
}
