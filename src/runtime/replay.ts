import type { JsonObject } from "../admission/index.js";
import { printable } from "../common/errors.js";
import { createRunFunction, type Explanation } from "../function/index.js";
import type {
  Resources,
  RunFunctionRequest,
  RunFunctionResponse,
  Schema,
} from "../gen/run_function_pb.js";
import type { ResolvedModule } from "../loader/index.js";
import type { Replay, RunEgress } from "../common/ports.js";
import { isJsonObject, member } from "../util/json.js";
import { callFunction } from "./call.js";
import type { Runtime } from "./create.js";
import { noMetrics } from "./noop.js";

/** How a request is run once more. */
export interface ReplayOptions extends Replay {
  /** Replaces the Input's module, and is admitted as `source`. The module still reads the original Input. */
  readonly module?: {
    readonly found: ResolvedModule;
    readonly source: JsonObject;
  };
  /** Whether the module starts by itself, although it has a snapshot. */
  readonly startsAnew?: boolean;
  /** Keeps crash text in the result although the request has secrets, so that two failures can be told apart. */
  readonly keepsCrashText?: boolean;
}

/** What came of it. */
export interface Replayed {
  readonly response: RunFunctionResponse;
  readonly explanation: Explanation;
  /** The hosts that the module wanted to ask. */
  readonly calls: readonly string[];
}

const MAX_CALLS = 16;
const NO_EGRESS =
  "sandbox.egress: no server is asked when a request is replayed";

/**
 * Takes a request of a cluster the server's way, without any effect on the world: the module reaches no server.
 * It is pulled with this machine's Docker config, since no recording has a step's credential.
 * @param request RunFunctionRequest bytes
 */
export async function replay(
  request: Uint8Array,
  options: ReplayOptions,
  { admission, clock, engine, loader, logger }: Runtime,
): Promise<Replayed> {
  const {
    atUnixMs,
    module,
    seed,
    startsAnew = false,
    keepsCrashText = false,
  } = options;
  const calls = new Set<string>();
  const egress = closedEgress(calls);
  const explanations: Explanation[] = [];
  const run = createRunFunction({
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
        engine().load(found, scope, maySnapshot && !startsAnew),
      // Granted or not: a file may have come without the manifest that it has in the cluster.
      run: (lease, asked, scope) =>
        engine().run(
          lease,
          {
            ...asked,
            egress,
            hasSecrets: () => !keepsCrashText && asked.hasSecrets(),
            replay: { atUnixMs, seed },
          },
          scope,
        ),
    },
    egress: { open: () => egress },
    explainer: { wants: () => true, tell: (one) => explanations.push(one) },
    ...{ clock, logger, metrics: noMetrics, recorder: null, ttlNanos: 0n },
  });
  const response = await callFunction(run, request);
  const [explanation] = explanations;
  if (explanation === undefined)
    throw new Error("the request was not explained");
  return { response, explanation, calls: [...calls] };
}

/**
 * The names of what a response asks Crossplane for, and of which nobody knows what the cluster has.
 * @param completed the request with what was found in files: that they lack a thing says nothing
 */
export function unmetBy(
  request: RunFunctionRequest,
  { requirements }: RunFunctionResponse,
  completed = request,
): string[] {
  const missing = (
    given: object,
    asked: object = {},
    found: Record<
      string,
      Partial<Pick<Resources, "items"> & Pick<Schema, "openapiV3">>
    > = {},
  ) =>
    Object.keys(asked).filter(
      (name) =>
        !Object.hasOwn(given, name) &&
        !found[name]?.items?.length &&
        !found[name]?.openapiV3,
    );
  return [
    ...missing(
      request.requiredResources,
      requirements?.resources,
      completed.requiredResources,
    ),
    /* eslint-disable @typescript-eslint/no-deprecated -- functions still ask this way */
    ...missing(
      request.extraResources,
      requirements?.extraResources,
      completed.extraResources,
    ),
    /* eslint-enable @typescript-eslint/no-deprecated */
    ...missing(
      request.requiredSchemas,
      requirements?.schemas,
      completed.requiredSchemas,
    ),
  ];
}

/** The rules for a tenant's module also apply to the one that replaces it. */
function hasModuleFrom({ module }: JsonObject): boolean {
  return isJsonObject(module) && member(module, "from") !== null;
}

/** Notes whom a module wants to ask. */
function closedEgress(calls: Set<string>): RunEgress {
  return {
    ask({ url }) {
      const host = URL.canParse(url) ? new URL(url).host : "";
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
