import { availableParallelism } from "node:os";

import { fromBinary } from "@bufbuild/protobuf";

import type { Admission, PolicyEngine } from "../admission/index.js";
import type { Environment } from "../config/config.js";
import type { createEgress } from "../egress/index.js";
import type { createEngine, Engine, EngineOptions } from "../engine/index.js";
import { createRunFunction, type RunFunction } from "../function/index.js";
import {
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../gen/run_function_pb.js";
import { createLoader, fingerprintsOf, type Loader } from "../loader/index.js";
import type { Clock, Logger } from "../common/ports.js";
import { createRequestScope } from "../common/request-scope.js";
import { openLocalAdmission } from "./admission.js";
import {
  engineOptions,
  loaderOptions,
  schemeOptions,
  type Settings,
} from "./settings.js";
import { noMetrics } from "./noop.js";
import type { CommandCache } from "./user-cache.js";

/** What requests are answered with. */
export interface FunctionParts {
  readonly admission: Admission;
  readonly loader: Loader;
  readonly engine: Engine;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The function as a server has it, in this process and without one. */
export interface LocalFunction extends FunctionParts {
  /** @param request RunFunctionRequest bytes */
  call(request: Uint8Array): Promise<RunFunctionResponse>;
  close(): Promise<void>;
}

/** The outside world, as far as a function needs it. */
export interface LocalHost {
  readonly env: Environment;
  readonly clock: Clock;
  readonly createEngine: typeof createEngine;
  readonly createEgress: typeof createEgress;
  readonly createPolicyEngine: () => PolicyEngine;
}

/** What a function is started for. */
export interface LocalUse {
  readonly isForManyRuns?: boolean;
  /** As of {@link openLocalAdmission}. */
  readonly grantsAll?: boolean;
}

/** Whoever waits at a command line wants an answer, and runs it a few times. */
const FOR_FEW_RUNS = {
  fastFirstCompile: true,
  quickCodeOnDisk: "enough",
  snapshots: false,
  engineWorkers: 1,
  maxConcurrentRuns: 1,
} satisfies Partial<EngineOptions>;

/** Hundreds of runs pay for good code and a snapshot. */
const FOR_MANY_RUNS = {
  fastFirstCompile: false,
  snapshots: true,
  engineWorkers: Math.min(availableParallelism(), 8),
  maxConcurrentRuns: 8,
} satisfies Partial<EngineOptions>;

/**
 * Starts a function.
 * @param moduleDir where Path modules lie; null = they are refused
 * @throws AdmissionError operator-policy-invalid; what keeps the sandbox from starting
 */
export async function openLocalFunction(
  moduleDir: string | null,
  config: Settings,
  cache: CommandCache,
  host: LocalHost,
  logger: Logger,
  use: LocalUse = {},
): Promise<LocalFunction> {
  const { clock, env } = host;
  const { artifactKey, cacheDir } = cache;
  const settings = { ...config, cacheDir, moduleDir };
  const scheme = schemeOptions(settings);
  const policies = host.createPolicyEngine();
  const { admission, codeKeys, trust } = await openLocalAdmission(
    settings,
    scheme,
    policies,
    use.grantsAll,
  );
  const engine = host.createEngine(
    {
      ...engineOptions(settings),
      artifactKey,
      trustedCodeKeys: codeKeys && (() => fingerprintsOf(codeKeys)),
      ...(use.isForManyRuns ? FOR_MANY_RUNS : FOR_FEW_RUNS),
    },
    ...([clock, logger, noMetrics] as const),
  );
  const serving = loaderOptions(settings, scheme, env);
  const loader = createLoader(
    {
      ...serving,
      // It is a flag of serve alone.
      tags: { ...serving.tags, isStalenessFlag: false },
      fileDigestKey: artifactKey,
    },
    {
      ...{ clock, logger, metrics: noMetrics },
      trust: trust && { current: () => trust },
      codeKeys: codeKeys && { current: () => codeKeys },
    },
  );
  const egress = host.createEgress({
    ...{ clock, metrics: noMetrics, ratePerMinute: 0, rateBurst: 0 },
  });
  const run = createRunFunction({
    admission,
    ...{ loader, engine, egress, clock, logger, metrics: noMetrics },
    ...{ recorder: null, ttlNanos: 0n },
  });
  return {
    ...{ admission, loader, engine, clock, logger },
    call: (request) => answerOf(run, request),
    async close() {
      await policies.close();
      // A load that the sandbox drops half done would keep the process alive.
      await engine.snapshotsSettled();
      await engine.close();
      await egress.close();
      await loader.close();
      await cache.close({
        compiledDir: engine.compiledDir,
        directories: () => loader.directories(),
        usedSince: (atMs) => loader.usedSince(atMs),
      });
    },
  };
}

/** What a function answers to RunFunctionRequest bytes, however long that takes. */
export async function answerOf(
  run: RunFunction,
  request: Uint8Array,
): Promise<RunFunctionResponse> {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  const outcome = await run(request, scope);
  if (outcome.kind === "response")
    return fromBinary(RunFunctionResponseSchema, outcome.bytes);
  throw new Error(
    outcome.kind === "malformed" ? outcome.message : "it was cancelled",
  );
}
