import {
  create,
  toBinary,
  type JsonObject,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

import {
  createAdmission,
  type Admission,
  type AdmissionOptions,
} from "../../src/admission/index.js";
import { createEgress } from "../../src/egress/index.js";
import type { Engine, RunRequest } from "../../src/engine/index.js";
import {
  createRunFunction,
  type RunFunctionOptions,
} from "../../src/function/run-function.js";
import { bytesField } from "../../src/function/protobuf/wire.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../src/gen/run_function_pb.js";
import { type Loader } from "../../src/loader/index.js";
import { localModule } from "../support/engine.js";
import { recordingLogger } from "../support/output/recorded-log.js";
import { sourceParsers } from "../support/source-parsers.js";
import type {
  Clock,
  ModuleManifestBytes,
  Metrics,
  ModuleFile,
  RequestScope,
} from "../../src/common/ports.js";
import { createRequestScope } from "../../src/common/request-scope.js";
import { fakePolicyEngine } from "../admission/policy/fixtures.js";

export {
  recordingLogger,
  type LogLine,
} from "../support/output/recorded-log.js";

/** The lines that a server logs without `--debug`. */
export const withoutDebug = (lines) =>
  lines.filter(({ level }) => level !== "debug");

export const realClock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

const greeter: ModuleFile = {
  digest: `sha256:${"0".repeat(64)}`,
  filePath: "/modules/greeter.wasm",
  sizeBytes: 1,
  description: "Path greeter.wasm",
};

export interface FakeEngine extends Engine {
  readonly runs: RunRequest[];
  /** The `maySnapshot` argument of each load. */
  readonly snapshots: (boolean | undefined)[];
  readonly released: () => number;
}

/** An engine that delegates runs to `run` and records its calls. */
export function fakeEngine(
  run: (request: RunRequest, scope: RequestScope) => Promise<Uint8Array>,
): FakeEngine {
  const runs: RunRequest[] = [];
  const snapshots: (boolean | undefined)[] = [];
  let released = 0;
  return {
    runs,
    snapshots,
    released: () => released,
    load(module, _scope, maySnapshot) {
      snapshots.push(maySnapshot);
      return Promise.resolve({
        digest: module.digest,
        description: module.description,
        abi: 1,
        release() {
          released++;
        },
      });
    },
    run(_lease, request, scope) {
      runs.push(request);
      return run(request, scope);
    },
    admitCheck: () => Promise.resolve(),
    hashRequest: () => Promise.resolve(null),
    whyNoSnapshot: () => Promise.resolve(null),
    buffersFreed: () => undefined,
    compiledDir: "/cache/compiled/0",
    trustsCacheDir: false,
    snapshotsSettled: () => Promise.resolve(),
    forgetUntrustedCode: () => Promise.resolve(),
    close: () => Promise.resolve(),
  };
}

/** A scope without deadline or cancellation. */
export function openScope(): RequestScope {
  return createRequestScope({ deadlineAtMs: Infinity });
}

/** A loader that resolves every source to the greeter module, with an optional manifest. */
export function fakeLoader(
  manifest: ModuleManifestBytes | null = null,
): Loader {
  return {
    resolve: () =>
      Promise.resolve({
        module: localModule(greeter),
        imageDigest: null,
        warning: null,
        readModuleManifest: () => Promise.resolve(manifest),
      }),
    usesSince: () => [],
    directories: () => [],
    close: () => Promise.resolve(),
  };
}

/** The real admission, with a policy engine that permits everything. */
export function testAdmission(
  overrides: Partial<AdmissionOptions> = {},
): Admission {
  return createAdmission({
    ceilings: {
      timeoutMs: 1000,
      timeoutText: "1s",
      memoryBytes: 65536,
      memoryText: "64Ki",
      moduleDirSet: true,
      allowUnpinnedTags: false,
    },
    parsers: sourceParsers,
    engine: fakePolicyEngine(),
    operatorPolicy: () => null,
    gate: null,
    ...overrides,
  });
}

/** Metrics that record each call in `counted`. */
export function recordingMetrics(): Metrics & { readonly counted: string[] } {
  const counted: string[] = [];
  return {
    counted,
    requestEnded: (outcome) => counted.push(outcome),
    trustReloaded: () => undefined,
    policyReloaded: (result) => counted.push(`reload ${result}`),
    certificatesReloaded: (result) => counted.push(`certificates ${result}`),
    compiledLookedUp: (event) => counted.push(`compiled ${event}`),
    artifactLookedUp: (event) => counted.push(`artifact ${event}`),
    compileEnded: (seconds) => counted.push(`compile ${seconds}`),
    codeObtained: (outcome) => counted.push(`code ${outcome}`),
    moduleLoaded: (abi) => counted.push(`loaded ${abi}`),
    runQueued: (seconds) => counted.push(`queued ${seconds}`),
    runsInFlight: (count) => counted.push(`running ${count}`),
    runEnded: (outcome, seconds) => counted.push(`run ${outcome} ${seconds}`),
    waitedFor: () => undefined,
    memoryDenied: (reason, count) => counted.push(`denied ${reason} ${count}`),
    egressEnded: (outcome) => counted.push(`egress ${outcome}`),
    moduleFetched: (source) => counted.push(`fetched ${source}`),
    registryFallbackUsed: (cached) => counted.push(`fallback ${cached}`),
    tagResolved: (source) => counted.push(`tag ${source}`),
    blobLookedUp: (event) => counted.push(`blob ${event}`),
    cacheSwept: (cache) => counted.push(`swept ${cache}`),
    presenceDecided: (presence) => counted.push(`presence ${presence}`),
    signedManifests: (state, count) => counted.push(`signed ${state} ${count}`),
    clientRefused: (refusal) => counted.push(`client ${refusal}`),
    requestRecorded: (outcome) => counted.push(`recorded ${outcome}`),
    responseLookedUp: (result) => counted.push(`response ${result}`),
    responseNotCached: (reason) => counted.push(`uncacheable ${reason}`),
    responseCacheBytes: () => undefined,
    tenantThrottled: (reason) => counted.push(`throttled ${reason}`),
  };
}

const testEgress = createEgress({
  clock: realClock,
  metrics: recordingMetrics(),
  maxRequests: 100,
  ratePerMinute: 0,
  rateBurst: 0,
});

/** The request pipeline around `engine`, with working defaults for every other dependency. */
export function pipelineAround(
  engine: Engine,
  overrides: Partial<RunFunctionOptions> = {},
): ReturnType<typeof createRunFunction> {
  return createRunFunction({
    admission: testAdmission(),
    loader: fakeLoader(),
    engine,
    egress: testEgress,
    recorder: null,
    ttlNanos: 60_500_000_000n,
    clock: realClock,
    logger: recordingLogger().logger,
    metrics: recordingMetrics(),
    ...overrides,
  });
}

export const greeterInput: JsonObject = {
  apiVersion: "wasm.fn.crossplane.io/v1",
  kind: "Input",
  module: { type: "Path", path: "greeter.wasm" },
};

/** Encodes a RunFunctionRequest. */
export function requestBytes(
  init: MessageInitShape<typeof RunFunctionRequestSchema> = {
    meta: { tag: "a-tag" },
    input: greeterInput,
  },
): Uint8Array {
  return toBinary(
    RunFunctionRequestSchema,
    create(RunFunctionRequestSchema, init),
  );
}

/** Encodes a RunFunctionResponse. */
export function responseBytes(
  init: MessageInitShape<typeof RunFunctionResponseSchema>,
): Uint8Array {
  return toBinary(
    RunFunctionResponseSchema,
    create(RunFunctionResponseSchema, init),
  );
}

export function concat(...parts: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(parts));
}

/**
 * Encodes the Struct `{"a": {"a": …}}` nested `levels` deep, which may exceed any decoder's limit.
 */
export function deepStruct(levels: number): Uint8Array {
  const key = bytesField(1, new TextEncoder().encode("a"));
  // Build from the inside out and track only sizes, so that the bytes are copied once.
  const chunks: Uint8Array[] = [];
  let length = 0;
  for (let level = 0; level < levels; level++) {
    const inner = length;
    const structTag = head(5, inner);
    const valueTag = head(2, structTag.length + inner);
    const entryTag = head(
      1,
      key.length + valueTag.length + structTag.length + inner,
    );
    const prefix = concat(entryTag, key, valueTag, structTag);
    chunks.push(prefix);
    length += prefix.length;
  }
  return concat(...chunks.reverse());
}

function head(fieldNumber: number, length: number): Uint8Array {
  return new BinaryWriter()
    .tag(fieldNumber, WireType.LengthDelimited)
    .uint32(length)
    .finish();
}

/** Replaces a module's fatal message in the claim's warning when the request has secrets. */
export const MESSAGE_WITHHELD = "its message is on the composite resource";
