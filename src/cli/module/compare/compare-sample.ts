/** Takes one request from its first round to its finding. */
import { type JsonObject, toBinary } from "@bufbuild/protobuf";

import { AdmissionError } from "../../../admission/index.js";
import { secretRedactor } from "../../../function/index.js";
import { RunFunctionRequestSchema } from "../../../gen/run_function_pb.js";
import { RenderError } from "../../crossplane/error.js";
import { FileError } from "../../files/error.js";
import { requestOf } from "../../files/requests/recorded-requests.js";
import { checkDenials, checkExistingResources } from "./blind-spots.js";
import { withheldNotes } from "./credentials.js";
import {
  acceptGenerated,
  type Finding,
  inconclusiveReason,
  isUnchanged,
  needsText,
  notCompared,
  unlessInconclusive,
  withNotes,
} from "./finding.js";
import { missingCredentials } from "./samples/placeholders.js";
import { type CompareContext, createRoundRunner } from "./rounds.js";
import type { Sample } from "./samples/samples.js";
import { createSeededComparer } from "./seeded-comparer.js";
import { createSamplingComparer } from "./variation/comparer.js";
import { roundsPerRequest } from "./variation/sampler.js";

export interface VerdictOptions {
  readonly allowGenerated?: true;
  readonly allowRedacted?: true;
}

/** @param requests the number of requests in the comparison */
export function createComparer(
  compareContext: CompareContext,
  requests: number,
  options: VerdictOptions,
): (sample: Sample) => Promise<Finding> {
  const { isLive, parts, versions } = compareContext;
  const create = isLive ? createSamplingComparer : createSeededComparer;
  const compare = create(compareContext, roundsPerRequest(requests));

  async function compareSample(sample: Sample): Promise<Finding> {
    const credentials = isLive ? missingCredentials(versions, sample) : [];
    if (credentials.length > 0)
      return notCompared(sample.name, needsText(credentials));

    const runRound = createRoundRunner(sample, compareContext);
    // The first round always has a fixed clock, because only such a run waits for its snapshot.
    const first = await runRound(
      0,
      isLive ? { atUnixMs: parts.clock.nowMs() } : {},
    );
    const blocker = inconclusiveReason(first, sample);
    if (blocker !== null) return notCompared(sample.name, blocker);

    let finding = await compare(sample, first, runRound);
    if (!isUnchanged(finding))
      finding = withNotes(finding, withheldNotes(versions, sample));
    finding = checkDenials(finding, first, isLive);
    finding = unlessInconclusive(
      finding,
      sample,
      options.allowRedacted ?? false,
    );
    finding = await checkExistingResources(finding, first, sample);
    return options.allowGenerated ? acceptGenerated(finding) : finding;
  }

  return async (sample) => {
    let finding = await compareSample(sample).catch((thrown: unknown) => {
      if (!affectsOneRequest(thrown)) throw thrown;
      return notCompared(sample.name, thrown.message);
    });
    for (const request of [sample.request, sample.newRequest])
      if (request !== undefined)
        finding = withoutRequestSecrets(finding, request, sample.where);
    return { ...finding, step: sample.step };
  };
}

function affectsOneRequest(thrown: unknown): thrown is Error {
  return [AdmissionError, FileError, RenderError].some(
    (type) => thrown instanceof type,
  );
}

/** A function may copy a credential into an error or a field. */
function withoutRequestSecrets(
  finding: Finding,
  request: JsonObject,
  where: string,
): Finding {
  const { differences, failure, notes, reason } = finding;
  if (reason === null && differences.length + notes.length === 0)
    return finding;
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
    failure: typeof failure === "string" ? redact(failure) : null,
    notes: notes.map((note) => redact(note)),
    differences: differences.map((one) => ({
      ...one,
      isSecret: one.isSecret || hasSecret(one.old) || hasSecret(one.new),
    })),
  };
}
