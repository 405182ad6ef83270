import { createHash } from "node:crypto";

import type { JsonObject } from "@bufbuild/protobuf";

import type { Clock } from "../../../../common/ports.js";
import type { RunFunctionRequest } from "../../../../gen/run_function_pb.js";
import type {
  ReplayOptions,
  ReplayResult,
} from "../../../../runtime/replay.js";
import type { PipelineState } from "../../../pipeline/pipeline.js";
import type { CompareContext } from "../context.js";
import type { PipelineStep } from "../pipelines.js";
import type { ComparedResponse, Sample } from "../samples.js";
import type { Both } from "../sides.js";
import type { Unmet } from "./unmet.js";

/** The result of running one version on a request. */
export interface Run
  extends
    Unmet,
    Pick<ReplayResult, "calls" | "denials" | "egressFailures" | "requests"> {
  /** The last request of each step that ran, with the resources that it required. */
  readonly stepRequests: readonly RunFunctionRequest[];
  /** In the run of a pipeline, the steps that cannot run here. */
  readonly skipped?: readonly SkippedStep[];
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

export interface SkippedStep {
  readonly step: PipelineStep;
  /** For example `it needs the Secret "a/b"`. */
  readonly reason: string;
  /** The desired state and context that it would receive. */
  readonly given: PipelineState;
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

export interface RoundOptions extends Partial<
  Pick<ReplayOptions, "atUnixMs" | "isLive" | "skipsSnapshot">
> {
  /** Changes the sample's request, which is in protojson. */
  readonly edit?: (request: JsonObject) => JsonObject;
  /** By default, every second round of two offline modules gets the keys in reverse order. */
  readonly reversesKeys?: boolean;
}

/** What all calls of one round share. */
export interface CallOptions extends Omit<ReplayOptions, "module"> {
  readonly reversesKeys: boolean;
}

export function callOptionsOf(
  sample: Sample,
  seedIndex: number,
  options: RoundOptions,
  compareContext: CompareContext,
): CallOptions {
  const {
    atUnixMs = sample.atUnixMs,
    isLive = false,
    reversesKeys = !compareContext.isLive && seedIndex % 2 === 1,
    skipsSnapshot = false,
  } = options;
  const seed = createHash("sha256")
    .update(`${seedIndex} ${sample.name}`)
    .digest()
    .readUInt32BE();
  return {
    atUnixMs,
    isLive,
    keepsCrashText: true,
    reversesKeys,
    seed,
    skipsSnapshot,
  };
}

/** Adds the times that the function's clock can have shown during the run. */
export async function withCall(
  start: () => Promise<Omit<Run, "call">>,
  { atUnixMs, isLive, skipsSnapshot = false }: CallOptions,
  clock: Clock,
): Promise<Run> {
  const nowMs = () => (isLive ? clock.nowMs() : atUnixMs);
  const startUnixMs = nowMs();
  const run = await start();
  return {
    ...run,
    call: { startUnixMs, endUnixMs: nowMs(), isRestart: skipsSnapshot },
  };
}

export interface Call {
  /** The earliest and latest time that the function's clock can have shown. */
  readonly startUnixMs: number;
  readonly endUnixMs: number;
  /** Whether a module initialized again for this call, instead of using its snapshot. */
  readonly isRestart: boolean;
}
