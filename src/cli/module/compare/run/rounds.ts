import { createHash } from "node:crypto";

import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import {
  ResponseMetaSchema,
  type Result,
  ResultSchema,
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  type RunFunctionResponse,
  Severity,
} from "../../../../gen/run_function_pb.js";
import {
  replay,
  type ReplayOptions,
  type ReplayResult,
} from "../../../../runtime/replay.js";
import type { FoundModule } from "../../../common/find-module.js";
import { requestOf } from "../../../files/requests/recorded-requests.js";
import { callUntilStable, type Pool } from "../../../pipeline/requirements.js";
import { TOOL_FAILURES } from "../../../validate/validation-errors.js";
import { fatalMessage } from "../../run/report.js";
import type { CompareContext } from "../context.js";
import type { ComparedResponse, Sample } from "../samples.js";
import type { Both, Side } from "../sides.js";
import { type FunctionServer, isServer, serverOf } from "../versions.js";
import { ServerFailure } from "./function-server.js";
import { moduleRequest, serverRequest } from "./side-requests.js";
import { findUnmet, type Unmet } from "./unmet.js";

/** The result of running one version on a request. */
export interface Run
  extends
    Unmet,
    Pick<ReplayResult, "calls" | "denials" | "egressFailures" | "requests"> {
  /** The request of the last call, with the resources that the version required. */
  readonly lastRequest: RunFunctionRequest;
  /** For a failed run, only the parts that Crossplane applies. */
  readonly response: ComparedResponse;
  /** The fatal message; null = the pipeline continues. */
  readonly failure: string | null;
  /** The runtime's error code, if it failed the request. */
  readonly code: string | null;
  /** False if the runtime refused the module. */
  readonly hasRun: boolean;
  /** Whether `failure` says nothing about the function, such as a lost connection. */
  readonly isToolFailure: boolean;
  /** The message of the error that a server returned instead of a response. */
  readonly grpcError: string | null;
  readonly call: Call;
  /** One for each call that the function responded to. */
  readonly durationsMs: readonly number[];
}

/** The results of both versions. */
export interface Round extends Both<Run> {
  /** The desired state and context that the request already contained. */
  readonly given: ComparedResponse;
  readonly observed: RunFunctionRequest["observed"];
  /** The distinct requests of both sides, because encoding them again takes as long as a run. */
  readonly requests: ReadonlySet<Uint8Array>;
}

/**
 * Runs both versions once.
 * @param seedIndex rounds with the same index get the same random numbers
 * @throws FileError file-invalid; RenderError
 */
export type RunRound = (
  seedIndex: number,
  options?: RoundOptions,
) => Promise<Round>;

interface RoundOptions extends Partial<
  Pick<ReplayOptions, "atUnixMs" | "isLive" | "skipsSnapshot">
> {
  /** Changes the sample's request, which is in protojson. */
  readonly edit?: (request: JsonObject) => JsonObject;
}

/** Returns a function that runs rounds for one sample. */
export function createRoundRunner(
  sample: Sample,
  shared: CompareContext,
): RunRound {
  const compareContext = contextOf(sample, shared);
  const { name, where } = sample;
  const { clock } = compareContext.parts;
  const encodeBoth = (edit = (json: JsonObject) => json) => {
    const old = encode(edit(sample.request), where);
    return {
      old,
      new: sample.newRequest ? encode(edit(sample.newRequest), where) : old,
    };
  };
  const own = encodeBoth();
  return async (seedIndex, options = {}) => {
    const {
      atUnixMs = sample.atUnixMs,
      edit,
      isLive = false,
      skipsSnapshot = false,
    } = options;
    const encoded = edit === undefined ? own : encodeBoth(edit);
    const seed = createHash("sha256")
      .update(`${seedIndex} ${name}`)
      .digest()
      .readUInt32BE();
    const runOf = async (side: Side): Promise<Run> => {
      const version = compareContext.versions[side];
      const nowMs = () =>
        isLive || isServer(version) ? clock.nowMs() : atUnixMs;
      const startUnixMs = nowMs();
      const run = await (isServer(version)
        ? runServer(encoded[side].request, version, name, compareContext)
        : runModule(
            encoded[side],
            {
              atUnixMs,
              seed,
              isLive,
              skipsSnapshot,
              keepsCrashText: true,
              module: version,
            },
            compareContext,
          ));
      const call = {
        startUnixMs,
        endUnixMs: nowMs(),
        isRestart: skipsSnapshot,
      };
      if (!skipsSnapshot) shared.durationsMs[side].push(...run.durationsMs);
      return { ...run, call };
    };
    // A concurrent run would delay the handling of a server's response, and so distort its duration.
    const [old, next] =
      serverOf(shared.versions) === undefined
        ? await Promise.all([runOf("old"), runOf("new")])
        : [await runOf("old"), await runOf("new")];
    const { context, desired, observed } = encoded.old.request;
    const requests = new Set([encoded.old.bytes, encoded.new.bytes]);
    return { old, new: next, given: { context, desired }, observed, requests };
  };
}

/**
 * Runs only one module, without network access.
 * @param addition fields of the request that the module gets regardless of its grants
 */
export function probeModule(
  module: FoundModule,
  sample: Sample,
  addition: JsonObject,
  compareContext: CompareContext,
): Promise<Omit<Run, "call">> {
  const { atUnixMs, newRequest, request, where } = sample;
  return runModule(
    encode(newRequest ?? request, where),
    {
      addition: encode(addition, where).bytes,
      atUnixMs,
      keepsCrashText: true,
      module,
      seed: 0,
    },
    { ...contextOf(sample, compareContext), allowsEgress: false },
  );
}

function contextOf({ absent }: Sample, shared: CompareContext): CompareContext {
  return { ...shared, pool: shared.pool && { ...shared.pool, absent } };
}

function encode(json: JsonObject, where: string): EncodedRequest {
  const request = requestOf(json, where);
  return { request, bytes: toBinary(RunFunctionRequestSchema, request) };
}

interface EncodedRequest {
  readonly request: RunFunctionRequest;
  readonly bytes: Uint8Array;
}

async function runModule(
  encoded: EncodedRequest,
  options: ReplayOptions & { readonly module: FoundModule },
  { allowsEgress, env, isLive, parts, pool, versions }: CompareContext,
): Promise<Omit<Run, "call">> {
  const request = moduleRequest(
    encoded.request,
    options.module,
    env,
    isServer(versions.old),
  );
  const bytesOf = (one: RunFunctionRequest) =>
    one === encoded.request
      ? encoded.bytes
      : toBinary(RunFunctionRequestSchema, one);
  const replays: ReplayResult[] = [];
  const result = await complete(request, pool, async (next) => {
    const last = await replay(
      bytesOf(next),
      { ...options, allowsEgress },
      parts,
    );
    replays.push(last);
    // The runtime's own results name the module, and that name must not be reported as a difference.
    for (const one of last.response.results)
      one.message = one.message.replace(
        `module ${options.module.found.module.description}`,
        "the module",
      );
    return last.response;
  });
  const { code = null, stagesMs } = replays.at(-1)?.explanation ?? {};
  return {
    ...result,
    calls: replays.flatMap(({ calls }) => calls),
    requests: replays.flatMap(({ requests }) => requests),
    denials: replays.flatMap(({ denials }) => denials),
    egressFailures: replays.flatMap(({ egressFailures }) => egressFailures),
    // Unless calls are live, they run concurrently, so wall time would include waiting for a core.
    durationsMs: replays.flatMap(
      ({ explanation, usage }) =>
        (isLive ? explanation.stagesMs.run : usage?.computeMs) ?? [],
    ),
    code,
    hasRun: stagesMs?.run !== undefined,
    isToolFailure: TOOL_FAILURES.has(code ?? ""),
    grpcError: null,
  };
}

async function runServer(
  request: RunFunctionRequest,
  server: FunctionServer,
  label: string,
  { parts, pool }: CompareContext,
): Promise<Omit<Run, "call">> {
  const durationsMs: number[] = [];
  const common = {
    durationsMs,
    calls: [],
    requests: [],
    denials: [],
    egressFailures: [],
    code: null,
    hasRun: true,
  };
  let lastRequest = request;
  const call = async (next: RunFunctionRequest) => {
    lastRequest = next;
    const bytes = toBinary(RunFunctionRequestSchema, next);
    const response = await server.call(bytes, label, (durationMs) =>
      durationsMs.push(durationMs),
    );
    // A replay gives a module's response the same default.
    response.meta ??= create(ResponseMetaSchema, { ttl: {} });
    return response;
  };
  try {
    const result = await complete(serverRequest(request, parts), pool, call);
    return { ...common, ...result, isToolFailure: false, grpcError: null };
  } catch (thrown) {
    if (!(thrown instanceof ServerFailure)) throw thrown;
    return {
      ...common,
      lastRequest,
      response: failureOf(thrown.message),
      failure: thrown.message,
      unmet: [],
      unmatched: [],
      isToolFailure: thrown.functionError === null,
      grpcError: thrown.functionError,
    };
  }
}

/** Calls one version, and calls it again with what it requires if the files can supply that. */
async function complete(
  given: RunFunctionRequest,
  pool: Pool | null,
  call: (request: RunFunctionRequest) => Promise<RunFunctionResponse>,
): Promise<Pick<Run, "failure" | "lastRequest" | "response"> & Unmet> {
  const request = { ...given };
  const first = await call(given);
  const response =
    pool !== null && first.requirements !== undefined
      ? await callUntilStable(call, request, pool)
      : first;
  const failure = fatalMessage(response);
  if (failure === null)
    return {
      failure,
      lastRequest: request,
      response,
      ...findUnmet(given, response, request, pool),
    };
  // A missing resource may have caused the failure.
  const { unmatched } = findUnmet(
    given,
    response.requirements ? response : first,
    request,
    pool,
  );
  return {
    failure,
    lastRequest: request,
    response: appliedOnFailure(response, failure),
    unmet: [],
    unmatched,
  };
}

/** Crossplane applies a fatal response's conditions, its earlier results and the fatal message. */
function appliedOnFailure(
  { conditions, results }: RunFunctionResponse,
  message: string,
): ComparedResponse {
  const fatalAt = results.findIndex(
    ({ severity }) => severity === Severity.FATAL,
  );
  return {
    conditions,
    results: [...results.slice(0, fatalAt), fatalResult(message)],
  };
}

export function failureOf(message: string | null): ComparedResponse {
  return message === null ? {} : { results: [fatalResult(message)] };
}

function fatalResult(message: string): Result {
  return create(ResultSchema, { severity: Severity.FATAL, message });
}

export interface Call {
  /** The earliest and latest time that the function's clock can have shown. */
  readonly startUnixMs: number;
  readonly endUnixMs: number;
  /** Whether a module initialized again for this call, instead of using its snapshot. */
  readonly isRestart: boolean;
}
