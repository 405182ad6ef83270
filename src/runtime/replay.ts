import type { JsonObject } from "../admission/index.js";
import type { Denial } from "../common/denials.js";
import { printable } from "../common/errors.js";
import {
  createRunFunction,
  type Explanation,
  type RunFunctionOptions,
} from "../function/index.js";
import type { RunFunctionResponse } from "../gen/run_function_pb.js";
import type { ResolvedModule } from "../loader/index.js";
import type { Replay, RequestFailure, RunEgress } from "../common/ports.js";
import { isJsonObject, member } from "../util/formats/json.js";
import { callFunction } from "./call.js";
import type { Runtime } from "./create.js";
import { noMetrics } from "./noop.js";

export interface ReplayOptions extends Replay {
  /**
   * A module to run instead of the Input's module. Admission checks `source` in place of the
   * Input's `module` field, but the module still receives the original Input.
   */
  readonly module?: {
    readonly found: ResolvedModule;
    readonly source: JsonObject;
  };
  /** Whether the module gets the real clock and random numbers instead of the fixed ones. */
  readonly isLive?: boolean;
  /** Whether the HTTP requests that the policies grant are really sent. */
  readonly allowsEgress?: boolean;
  /** Whether to initialize the module on every run, even if it has a snapshot. */
  readonly skipsSnapshot?: boolean;
  /**
   * Keeps a crash's error message in the result even if the request has secrets, so that failures
   * can be distinguished.
   */
  readonly keepsCrashText?: boolean;
}

export interface ReplayResult {
  readonly response: RunFunctionResponse;
  readonly explanation: Explanation;
  /** The hosts that the module tried to send requests to, without `allowsEgress`. */
  readonly calls: readonly string[];
  readonly denials: readonly Denial[];
  readonly egressFailures: readonly RequestFailure[];
}

const MAX_CALLS = 16;
const NO_EGRESS = "sandbox.egress: HTTP requests are disabled during a replay";

/**
 * Runs a recorded request through the server's pipeline. By default, the module has no
 * network access. The module is pulled with this machine's Docker config, because recordings do not
 * contain step credentials.
 * @param request RunFunctionRequest bytes
 */
export async function replay(
  request: Uint8Array,
  options: ReplayOptions,
  runtime: Runtime,
): Promise<ReplayResult> {
  const { admission, clock, engine, loader, logger } = runtime;
  const {
    allowsEgress = false,
    atUnixMs,
    module,
    seed,
    skipsSnapshot: skipsSnapshot = false,
    keepsCrashText = false,
  } = options;
  const calls = new Set<string>();
  const egress = refusingEgress(calls);
  const explanations: Explanation[] = [];
  const denials: Denial[] = [];
  const egressFailures: RequestFailure[] = [];
  const parts: Omit<RunFunctionOptions, "egress"> = {
    admission: {
      ...admission,
      readInput: (input) =>
        module
          ? admission.readInput(
              { ...input, module: module.source },
              hasModuleFrom(input),
            )
          : admission.readInput(input),
    },
    loader: {
      resolve: async (source, ...rest) =>
        module?.found ??
        (await loader().resolve(
          source.type === "OCI" ? { ...source, credentials: null } : source,
          ...rest,
        )),
    },
    engine: {
      load: (found, scope, maySnapshot = true) =>
        engine().load(found, scope, maySnapshot && !skipsSnapshot),
      // The refusing client is attached without a grant too, because a local file may lack the
      // manifest that the module has in the cluster.
      run: (lease, runRequest, scope) =>
        engine().run(
          lease,
          {
            ...runRequest,
            ...(!allowsEgress && { egress }),
            onDenials(reported) {
              denials.push(...reported);
              runRequest.onDenials?.(reported);
            },
            onEgressFailures(failures) {
              egressFailures.push(...failures);
              runRequest.onEgressFailures?.(failures);
            },
            hasSecrets: () => !keepsCrashText && runRequest.hasSecrets(),
            ...(!options.isLive && { replay: { atUnixMs, seed } }),
          },
          scope,
        ),
    },
    explainer: {
      shouldExplain: () => true,
      report: (one) => explanations.push(one),
    },
    clock,
    logger,
    metrics: noMetrics,
    recorder: null,
    ttlNanos: 0n,
  };
  const run = allowsEgress
    ? runtime.createFunction(parts)
    : createRunFunction({ ...parts, egress: { open: () => egress } });
  const response = await callFunction(run, request);
  const [explanation] = explanations;
  if (explanation === undefined)
    throw new Error("the request was not explained");
  return { response, explanation, calls: [...calls], denials, egressFailures };
}

/**
 * Whether the Input uses `module.from`. If so, the rules for tenant modules also apply to the
 * replacement module.
 */
function hasModuleFrom({ module }: JsonObject): boolean {
  return isJsonObject(module) && member(module, "from") !== null;
}

/** An egress client that refuses every request and records its host. */
function refusingEgress(calls: Set<string>): RunEgress {
  return {
    send({ url }) {
      const host = URL.parse(url)?.host ?? "";
      if (calls.size < MAX_CALLS) calls.add(printable(host, 300) || "a server");
      return Promise.resolve({
        kind: "refused",
        error: NO_EGRESS,
        summary: NO_EGRESS,
        afterRedirect: false,
      });
    },
  };
}
