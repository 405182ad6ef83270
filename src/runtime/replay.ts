import type { JsonObject } from "../admission/index.js";
import type { Denial } from "../common/denials.js";
import { printable } from "../common/errors.js";
import {
  createRunFunction,
  type Explanation,
  type RunFunctionOptions,
} from "../function/index.js";
import { missingRule } from "../egress/index.js";
import type { RunFunctionResponse } from "../gen/run_function_pb.js";
import type { ResolvedModule } from "../loader/index.js";
import type {
  EgressRequest,
  EgressRule,
  Replay,
  RequestFailure,
  RunEgress,
  RunUsage,
} from "../common/ports.js";
import { callFunction } from "./call.js";
import type { Runtime } from "./create.js";
import { noMetrics } from "./noop.js";
import { withSubstitutedModule } from "./substitute-module.js";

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
  /** RunFunctionRequest bytes that are merged into the request after admission. */
  readonly addition?: Uint8Array | undefined;
}

export interface ReplayResult {
  readonly response: RunFunctionResponse;
  readonly explanation: Explanation;
  /** The module as the runtime's results name it. Null if it was not resolved. */
  readonly description: string | null;
  /** The hosts that the module tried to send requests to, without `allowsEgress`. */
  readonly calls: readonly string[];
  /** The first HTTP requests that the module attempted. */
  readonly requests: readonly AttemptedRequest[];
  /** Null if the module did not run. */
  readonly usage: RunUsage | null;
  readonly denials: readonly Denial[];
  readonly egressFailures: readonly RequestFailure[];
}

type AttemptedRequest = Pick<EgressRequest, "method" | "url">;

const MAX_CALLS = 16;
const MAX_REQUESTS = 256;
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
    addition,
    allowsEgress = false,
    atUnixMs,
    module,
    seed,
    skipsSnapshot: skipsSnapshot = false,
    keepsCrashText = false,
  } = options;
  const requests: AttemptedRequest[] = [];
  let description: string | null = null;
  let usage: RunUsage | null = null;
  const explanations: Explanation[] = [];
  const denials: Denial[] = [];
  const egressFailures: RequestFailure[] = [];
  const parts: Omit<RunFunctionOptions, "egress"> = {
    admission: module
      ? withSubstitutedModule(admission, module.source)
      : admission,
    loader: {
      async resolve(source, ...rest) {
        const found =
          module?.found ??
          (await loader().resolve(
            source.type === "OCI" ? { ...source, credentials: null } : source,
            ...rest,
          ));
        description = found.module.description;
        return found;
      },
    },
    engine: {
      async load(found, scope, maySnapshot = true) {
        const usesSnapshot = maySnapshot && !skipsSnapshot;
        const lease = await engine().load(found, scope, usesSnapshot);
        // A run that initializes the module draws other random numbers than one from its snapshot.
        if (usesSnapshot && !options.isLive) await engine().snapshotsSettled();
        return lease;
      },
      // A substituted module gets the refusing client without a grant too, because a local file may
      // lack the manifest that it has in the cluster. Any other is denied, as on the server.
      run: (lease, runRequest, scope) =>
        engine().run(
          lease,
          {
            ...runRequest,
            ...(addition && {
              bytes: Buffer.concat([runRequest.bytes, addition]),
            }),
            egress: withRecording(
              module && !allowsEgress ? refusingEgress : runRequest.egress,
              requests,
            ),
            onUsage(used) {
              usage = used;
            },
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
    : createRunFunction({ ...parts, egress: { open: () => refusingEgress } });
  const response = await callFunction(run, request);
  const [explanation] = explanations;
  if (explanation === undefined)
    throw new Error("the request was not explained");
  const calls = allowsEgress ? [] : hostsOf(requests);
  return {
    response,
    explanation,
    description,
    calls,
    requests,
    usage,
    denials,
    egressFailures,
  };
}

const refusingEgress: RunEgress = {
  send: () =>
    Promise.resolve({
      kind: "refused",
      error: NO_EGRESS,
      summary: NO_EGRESS,
      afterRedirect: false,
    }),
};

function withRecording(
  egress: RunEgress | null,
  requests: AttemptedRequest[],
): RunEgress | null {
  if (egress === null) return null;
  return {
    send(request, ...rest) {
      const { method, url } = request;
      if (requests.length < MAX_REQUESTS) requests.push({ method, url });
      return egress.send(request, ...rest);
    },
  };
}

function hostsOf(requests: readonly AttemptedRequest[]): string[] {
  const hosts = requests.map(
    ({ url }) => printable(URL.parse(url)?.host ?? "", 300) || "a server",
  );
  return [...new Set(hosts)].slice(0, MAX_CALLS);
}

/** Returns the egress rules that a module manifest lacks for the attempted requests. */
export function missingRules(
  rules: readonly EgressRule[],
  requests: readonly AttemptedRequest[],
): EgressRule[] {
  return requests.flatMap((request) => missingRule(rules, request) ?? []);
}
