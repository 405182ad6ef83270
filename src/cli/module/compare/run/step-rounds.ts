/** Runs the compared step alone, with each version. */
import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import {
  ResponseMetaSchema,
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  type RunFunctionResponse,
} from "../../../../gen/run_function_pb.js";
import { replay, type ReplayResult } from "../../../../runtime/replay.js";
import type { FoundModule } from "../../../common/find-module.js";
import { objectOrEmpty } from "../../../files/objects/fields.js";
import { requestOf } from "../../../files/requests/recorded-requests.js";
import { withReversedKeys } from "../../../pipeline/key-order.js";
import { callUntilStable, type Pool } from "../../../pipeline/requirements.js";
import { TOOL_FAILURES } from "../../../validate/validation-errors.js";
import { fatalMessage } from "../../run/report.js";
import type { CompareContext } from "../context.js";
import type { Sample } from "../samples.js";
import { type Side, SIDES } from "../sides.js";
import {
  type FunctionServer,
  isModule,
  isServer,
  serverOf,
  type Version,
} from "../versions.js";
import { ServerFailure } from "./function-server.js";
import { appliedOnFailure, failureOf, withoutModuleName } from "./responses.js";
import {
  type CallOptions,
  callOptionsOf,
  type Run,
  type RunRound,
  withCall,
} from "./rounds.js";
import { moduleRequest, serverRequest } from "./side-requests.js";
import { findUnmet, type Unmet } from "./unmet.js";

/** Returns a function that runs rounds for one sample. */
export function createStepRunner(
  sample: Sample,
  shared: CompareContext,
): RunRound {
  const compareContext = contextOf(sample, shared);
  const { name, where } = sample;
  const { clock } = compareContext.parts;
  const parseBoth = (edit = (json: JsonObject) => json) => {
    const old = parse(edit(sample.request), where);
    return {
      old,
      new: sample.newRequest ? parse(edit(sample.newRequest), where) : old,
    };
  };
  const own = parseBoth();
  return async (seedIndex, roundOptions = {}) => {
    const options = callOptionsOf(sample, seedIndex, roundOptions, shared);
    const parsed =
      roundOptions.edit === undefined ? own : parseBoth(roundOptions.edit);
    const runOf = async (side: Side): Promise<Run> => {
      const version = compareContext.versions[side];
      const run = await (isServer(version)
        ? withCall(
            () =>
              runServer(parsed[side].request, version, name, compareContext),
            { ...options, isLive: true },
            clock,
          )
        : withCall(
            () => runModule(parsed[side], version, options, compareContext),
            options,
            clock,
          ));
      if (!options.skipsSnapshot)
        shared.durationsMs[side].push(...run.durationsMs);
      return run;
    };
    // A concurrent run would delay the handling of a server's response, and so distort its duration.
    const [old, next] =
      serverOf(shared.versions) === undefined
        ? await Promise.all([runOf("old"), runOf("new")])
        : [await runOf("old"), await runOf("new")];
    const { context, desired, observed } = parsed.old.request;
    const requests = new Set(
      SIDES.map((side) => parsed[side].encode(options.reversesKeys)),
    );
    return { old, new: next, given: { context, desired }, observed, requests };
  };
}

/**
 * Runs only one module, without network access.
 * @param ungranted the credentials that are added after admission, so that the module gets them
 * regardless of its grants
 */
export function probeModule(
  module: FoundModule,
  sample: Sample,
  ungranted: readonly string[],
  compareContext: CompareContext,
): Promise<Omit<Run, "call">> {
  const { atUnixMs, newRequest, request, where } = sample;
  const given = newRequest ?? request;
  const all = Object.entries(objectOrEmpty(given["credentials"]));
  const credentialsIf = (isUngranted: boolean): JsonObject =>
    Object.fromEntries(
      all.filter(([name]) => ungranted.includes(name) === isUngranted),
    );
  return runModule(
    parse({ ...given, credentials: credentialsIf(false) }, where),
    module,
    {
      addition: parse({ credentials: credentialsIf(true) }, where).encode(
        false,
      ),
      atUnixMs,
      keepsCrashText: true,
      reversesKeys: false,
      seed: 0,
    },
    { ...contextOf(sample, compareContext), allowsEgress: false },
  );
}

function contextOf({ absent }: Sample, shared: CompareContext): CompareContext {
  return { ...shared, pool: shared.pool && { ...shared.pool, absent } };
}

interface ParsedRequest {
  readonly request: RunFunctionRequest;
  /** Encodes each order only once, because that takes as long as a run. */
  readonly encode: (reversesKeys: boolean) => Uint8Array;
}

function parse(json: JsonObject, where: string): ParsedRequest {
  const request = requestOf(json, where);
  const encodings = new Map<boolean, Uint8Array>();
  return {
    request,
    encode(reversesKeys) {
      const bytes =
        encodings.get(reversesKeys) ?? encodeRequest(request, reversesKeys);
      encodings.set(reversesKeys, bytes);
      return bytes;
    },
  };
}

async function runModule(
  parsed: ParsedRequest,
  version: Version,
  options: CallOptions,
  { allowsEgress, env, isLive, parts, pool, versions }: CompareContext,
): Promise<Omit<Run, "call">> {
  const module = isModule(version) ? version : undefined;
  const request = module
    ? moduleRequest(parsed.request, module, env, isServer(versions.old))
    : parsed.request;
  const bytesOf = (one: RunFunctionRequest) =>
    one === parsed.request
      ? parsed.encode(options.reversesKeys)
      : encodeRequest(one, options.reversesKeys);
  const replays: ReplayResult[] = [];
  const result = await complete(request, pool, async (next) => {
    const last = await replay(
      bytesOf(next),
      { ...options, allowsEgress, ...(module && { module }) },
      parts,
    );
    replays.push(last);
    return withoutModuleName(last);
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
      stepRequests: [lastRequest],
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
): Promise<Pick<Run, "failure" | "stepRequests" | "response"> & Unmet> {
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
      stepRequests: [request],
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
    stepRequests: [request],
    response: appliedOnFailure(response, failure),
    unmet: [],
    unmatched,
  };
}

function encodeRequest(
  request: RunFunctionRequest,
  reversesKeys: boolean,
): Uint8Array {
  return toBinary(
    RunFunctionRequestSchema,
    reversesKeys ? withReversedKeys(request) : request,
  );
}
