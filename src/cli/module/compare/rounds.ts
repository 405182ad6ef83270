import { createHash } from "node:crypto";

import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import type { Explanation } from "../../../function/index.js";
import {
  ResultSchema,
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  Severity,
} from "../../../gen/run_function_pb.js";
import { requestOf } from "../../files/recorded-requests.js";
import type { Runtime } from "../../../runtime/create.js";
import {
  callUntilStable,
  type Pool,
  unmetRequirements,
} from "../../pipeline/requirements.js";
import { replay, type ReplayOptions } from "../../../runtime/replay.js";
import { fatalMessage } from "../run/report.js";
import {
  type ComparedResponse,
  type Difference,
  differencesOf,
  except,
} from "./differences.js";
import { type EffectiveChanges, effectiveChanges } from "./ignored-changes.js";
import type { Sample } from "./samples.js";
import type { Both, Side, Version } from "./versions.js";

/** The two modules and the runtime that runs them. */
export interface CompareContext {
  readonly versions: Both<Version>;
  readonly parts: Runtime;
  /** The resources that modules can require; null = the cluster's resources are unknown. */
  readonly pool: Pool | null;
}

/** The result of running one module on a request. */
export interface Run {
  /** For a failed run, only the fatal result, because Crossplane applies nothing else. */
  readonly response: ComparedResponse;
  /** The fatal message; null = the pipeline continues. */
  readonly failure: string | null;
  readonly explanation: Explanation;
  readonly calls: readonly string[];
  /** Names of requirements that were not met. If there are any, the response is not final. */
  readonly unmet: readonly string[];
}

/** The results of both modules, run with the same clock and random numbers. */
export interface Round extends Both<Run>, EffectiveChanges {
  /** The desired state and context that the request already contained. */
  readonly given: ComparedResponse;
}

/**
 * Runs both modules once.
 * @param seedIndex rounds with the same index get the same random numbers
 * @param request in protojson; defaults to the sample's
 * @throws FileError file-invalid; RenderError
 */
export type RunRound = (
  seedIndex: number,
  request?: JsonObject,
) => Promise<Round>;

/**
 * Returns a function that runs rounds for one sample.
 * @param skipSnapshot initializes the modules from scratch; see {@link ReplayOptions}
 */
export function createRoundRunner(
  sample: Sample,
  compareContext: CompareContext,
  skipSnapshot: boolean,
): RunRound {
  const { atUnixMs, name, where } = sample;
  const encode = (json: JsonObject): EncodedRequest => {
    const request = requestOf(json, where);
    return { request, bytes: toBinary(RunFunctionRequestSchema, request) };
  };
  const own = encode(sample.request);
  return async (seedIndex, json = sample.request) => {
    const encoded = json === sample.request ? own : encode(json);
    const seed = createHash("sha256")
      .update(`${seedIndex} ${name}`)
      .digest()
      .readUInt32BE();
    const runOf = (side: Side) =>
      run(
        encoded,
        {
          atUnixMs,
          seed,
          skipsSnapshot: skipSnapshot,
          keepsCrashText: true,
          module: compareContext.versions[side],
        },
        compareContext,
      );
    const [old, next] = await Promise.all([runOf("old"), runOf("new")]);
    const { context, desired, observed } = encoded.request;
    const isAlike = (old.failure === null) === (next.failure === null);
    const differences = differencesOf(
      isAlike ? old.response : failureOf(old.failure),
      isAlike ? next.response : failureOf(next.failure),
    );
    return {
      old,
      new: next,
      given: { context, desired },
      ...effectiveChanges(differences, observed, next.response, sample.style),
    };
  };
}

/**
 * The differences between one module's responses in two rounds, except values that the module only
 * copied from the requests.
 */
export function driftOf(side: Side, a: Round, b: Round): Difference[] {
  const drift = differencesOf(a[side].response, b[side].response);
  return drift.length === 0
    ? []
    : except(drift, differencesOf(a.given, b.given));
}

interface EncodedRequest {
  readonly request: RunFunctionRequest;
  readonly bytes: Uint8Array;
}

async function run(
  encoded: EncodedRequest,
  options: Required<ReplayOptions>,
  { parts, pool }: CompareContext,
): Promise<Run> {
  const request = { ...encoded.request };
  let last = await replay(encoded.bytes, options, parts);
  const calls = [...last.calls];
  if (pool !== null && last.response.requirements !== undefined) {
    const call = async (next: RunFunctionRequest) => {
      last = await replay(
        toBinary(RunFunctionRequestSchema, next),
        options,
        parts,
      );
      calls.push(...last.calls);
      return last.response;
    };
    await callUntilStable(call, request, pool);
  }
  const { explanation, response } = last;
  // The runtime's own results name the module, and that name must not be reported as a difference.
  for (const result of response.results)
    result.message = result.message.replace(
      `module ${options.module.found.module.description}`,
      "the module",
    );
  const failure = fatalMessage(response);
  return {
    failure,
    explanation,
    calls,
    response: failure === null ? response : failureOf(failure),
    unmet:
      failure === null
        ? unmetRequirements(encoded.request, response, request)
        : [],
  };
}

function failureOf(message: string | null): ComparedResponse {
  return message === null
    ? {}
    : {
        results: [create(ResultSchema, { severity: Severity.FATAL, message })],
      };
}
