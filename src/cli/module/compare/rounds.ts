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
import { callUntilStable, type Pool } from "../../pipeline/requirements.js";
import {
  replay,
  type ReplayOptions,
  unmetBy,
} from "../../../runtime/replay.js";
import { fatalMessage } from "../run/report.js";
import {
  type Answer,
  type Difference,
  differencesOf,
  except,
} from "./differences.js";
import type { Sample } from "./samples.js";
import type { Both, Side, Version } from "./versions.js";

/** What requests are run with. */
export interface Bench {
  readonly versions: Both<Version>;
  readonly parts: Runtime;
  /** What modules may ask for; null = nobody knows what the cluster has. */
  readonly pool: Pool | null;
}

/** What one module made of a request. */
export interface Run {
  /** Of one that fails its fatal result alone: Crossplane applies nothing of it. */
  readonly answer: Answer;
  /** Null = the pipeline goes on. */
  readonly failure: string | null;
  readonly explanation: Explanation;
  readonly calls: readonly string[];
  /** The names of what it asks Crossplane for and did not get: its answer is not its last word. */
  readonly unmet: readonly string[];
}

/** What both made of it, with the same clock and random numbers. */
export interface Round extends Both<Run> {
  /** What the request had of an answer already. */
  readonly given: Answer;
  readonly differences: readonly Difference[];
}

/**
 * Runs both modules once.
 * @param draw rounds with the same number have the same random numbers
 * @param request in protojson; by default the sample's
 * @throws FileError file-invalid; RenderError
 */
export type Play = (draw: number, request?: JsonObject) => Promise<Round>;

/**
 * Plays rounds of one request.
 * @param startsAnew as in {@link ReplayOptions}
 */
export function playerOf(
  sample: Sample,
  bench: Bench,
  startsAnew: boolean,
): Play {
  const { atUnixMs, name, where } = sample;
  const encode = (json: JsonObject): Asked => {
    const request = requestOf(json, where);
    return { request, bytes: toBinary(RunFunctionRequestSchema, request) };
  };
  const own = encode(sample.request);
  return async (draw, json = sample.request) => {
    const asked = json === sample.request ? own : encode(json);
    const seed = createHash("sha256")
      .update(`${draw} ${name}`)
      .digest()
      .readUInt32BE();
    const runOf = (side: Side) =>
      run(
        asked,
        {
          atUnixMs,
          seed,
          startsAnew,
          keepsCrashText: true,
          module: bench.versions[side],
        },
        bench,
      );
    const [old, next] = await Promise.all([runOf("old"), runOf("new")]);
    const { context, desired } = asked.request;
    const isAlike = (old.failure === null) === (next.failure === null);
    return {
      ...{ old, new: next, given: { context, desired } },
      differences: differencesOf(
        isAlike ? old.answer : failureOf(old.failure),
        isAlike ? next.answer : failureOf(next.failure),
      ),
    };
  };
}

/** What one module answers differently in two rounds, but for what it only hands on from their requests. */
export function driftOf(side: Side, a: Round, b: Round): Difference[] {
  const drift = differencesOf(a[side].answer, b[side].answer);
  return drift.length === 0
    ? []
    : except(drift, differencesOf(a.given, b.given));
}

interface Asked {
  readonly request: RunFunctionRequest;
  readonly bytes: Uint8Array;
}

async function run(
  asked: Asked,
  options: Required<ReplayOptions>,
  { parts, pool }: Bench,
): Promise<Run> {
  const request = { ...asked.request };
  let last = await replay(asked.bytes, options, parts);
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
  // The runtime's own results name the module, and that is no difference.
  for (const result of response.results)
    result.message = result.message.replace(
      `module ${options.module.found.module.description}`,
      "the module",
    );
  const failure = fatalMessage(response);
  return {
    ...{ failure, explanation, calls },
    answer: failure === null ? response : failureOf(failure),
    unmet: failure === null ? unmetBy(asked.request, response, request) : [],
  };
}

function failureOf(message: string | null): Answer {
  return message === null
    ? {}
    : {
        results: [create(ResultSchema, { severity: Severity.FATAL, message })],
      };
}
