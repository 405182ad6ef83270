/** Takes one request from its first round to its finding. */
import { AdmissionError } from "../../../../admission/index.js";
import { RenderError } from "../../../crossplane/error.js";
import { FileError } from "../../../files/error.js";
import { pathsText } from "../../../files/requests/recorded-requests.js";
import type { CompareContext } from "../context.js";
import { compareRound } from "../diff/compared-round.js";
import { withheldNotes } from "../inputs/credentials.js";
import type { VerdictOptions } from "../inputs/options.js";
import { redactSelector, sampleRedactor } from "../redaction.js";
import { lacksGrant, probeGrants } from "../run/grants.js";
import { missingCredentials } from "../run/placeholders.js";
import { createRoundRunner, type Round } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import { checkDenials, checkExistingResources } from "./blind-spots.js";
import { withEffects } from "./effects.js";
import {
  acceptGenerated,
  type Finding,
  findingOf,
  inconclusiveReason,
  isUnchanged,
  notCompared,
  requireProof,
  unlessInconclusive,
  withNotes,
} from "./finding.js";
import { redactFinding } from "./redact-finding.js";
import { roundsPerRequest } from "./sampler.js";
import { createSamplingComparer } from "./sampling-comparer.js";
import { createSeededComparer } from "./seeded-comparer.js";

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

  /** @param rounds receives the first round */
  async function compareSample(
    sample: Sample,
    rounds: Round[],
  ): Promise<Finding> {
    const credentials = isLive ? missingCredentials(versions, sample) : [];
    if (credentials.length > 0) {
      await probeGrants(sample, compareContext);
      return notCompared(
        sample.name,
        `needs ${pathsText(credentials)}: pass its Secret with --function-credentials`,
      );
    }
    if (hasLackedGrant && (await probeGrants(sample, compareContext)))
      return notCompared(sample.name, NOT_SENT);

    const runRound = createRoundRunner(sample, compareContext);
    // The first round always has a fixed clock, because only such a run waits for its snapshot.
    const first = await runRound(
      0,
      isLive ? { atUnixMs: parts.clock.nowMs() } : {},
    );
    rounds.push(first);
    const isBlocked =
      isLive && (await lacksGrant(sample, first, compareContext));
    hasLackedGrant ||= isBlocked;
    const blocker = inconclusiveReason(first, sample);
    if (blocker !== null) return notCompared(sample.name, blocker);

    let finding = isBlocked
      ? withoutGrant(sample, first)
      : await compare(sample, first, runRound);
    finding = withEffects(finding, first, sample, compareContext.kinds);
    if (!isUnchanged(finding))
      finding = withNotes(finding, withheldNotes(versions, sample));
    finding = checkDenials(finding, first, isLive);
    finding = unlessInconclusive(
      finding,
      sample,
      options.allowRedacted ?? false,
    );
    finding = await checkExistingResources(finding, first, sample);
    if (options.allowGenerated) finding = acceptGenerated(finding);
    return compareContext.allowsChanges ? requireProof(finding) : finding;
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
    const { isCreation, step } = sample;
    return { ...redactFinding(finding, redact), isCreation, step };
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
