import { LRUCache } from "lru-cache";

import { locationOf } from "../../common/describe-source.js";
import { errnoOf, errorText, quoted } from "../../common/errors.js";
import type {
  Clock,
  Digest,
  Logger,
  Metrics,
  ModuleSource,
} from "../../common/ports.js";
import type { Engine } from "../../engine/index.js";
import { FunctionError } from "../error.js";
import type { AdmittedStep } from "../request/input-cache.js";
import type { ScannedRequest } from "../request/request.js";
import { entryLimit } from "../../util/lru.js";
import { CpuBudget } from "./cpu-budget.js";
import {
  type GapReason,
  GAP_LIFETIME_MS,
  MAX_RECORDING_BYTES,
  type RecordedOutcome,
  type RequestHeader,
} from "./format.js";
import { createGapFile } from "./gap-file.js";
import {
  type Pending,
  PendingRequests,
  type Priority,
} from "./pending-requests.js";
import { openRecordDir, type RecordStoreOptions } from "./record-store.js";
import {
  createRecordProcess,
  type RecordReply,
  type RecordResult,
} from "./record-process.js";
import {
  hashInput,
  identify,
  type RequestIdentity,
} from "./request-identity.js";

/** A request that ran a module. */
export interface ExecutedRequest {
  readonly source: ModuleSource;
  readonly digest: Digest;
  /** The digest of the OCI manifest; null for other sources. */
  readonly imageDigest: Digest | null;
  readonly outcome: RecordedOutcome;
  readonly step: AdmittedStep;
  readonly request: ScannedRequest;
  /**
   * Encodes the unredacted request with its config at `input.config`. Called only when the request
   * is written.
   */
  readonly bytes: () => Uint8Array;
}

/** Keeps the newest request of each XR and step on disk, for `module compare`. */
export interface Recorder {
  /**
   * Queues the request for writing, or lists it in the gap file if the queue is full. Never throws.
   */
  record(request: ExecutedRequest): void;
  close(): Promise<void>;
}

export interface RecorderParts {
  readonly engine: Pick<Engine, "hashRequest">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

interface Queued {
  readonly executed: ExecutedRequest;
  readonly identity: RequestIdentity;
  readonly atMs: number;
}

const PRIORITIES = ["urgent", "refresh"] as const;
/**
 * The minimum size that a request counts for in the memory limit, because a small Buffer retains
 * its whole shared pool.
 */
const minRequestBytes = 8 * 1024;
/**
 * When a response requires resources, Crossplane immediately repeats the call with them. This delay
 * lets the repeated request replace the first.
 */
const debounceMs = 1_000;
const retryAfterMs = 10_000;
const maxKnownSteps = 20_000;
/** The reply for a request that is not sent to the child, because sending copies it. */
const TOO_LARGE: RecordReply = {
  result: {
    kind: "refused",
    reason: `it has more than ${MAX_RECORDING_BYTES} bytes`,
  },
  busyMs: 0,
  evicted: [],
};

/**
 * Writes requests to a directory, one at a time and off the event loop. A request is urgent if its
 * XR and step have no file, or a file of another generation, module version or outcome. Urgent
 * writes may use a full core for a minute, which is enough for a rollout. In the steady state,
 * writes only refresh existing files and are limited to 1% of a core.
 * @throws FunctionError start-refused when the directory cannot be created or is not writable
 */
export function createRecorder(
  options: RecordStoreOptions,
  { engine, clock, logger, metrics }: RecorderParts,
): Recorder {
  const { dir } = options;
  requireRecordDir(dir);
  const writer = createRecordProcess(options, clock);
  const gaps = createGapFile(dir, clock);
  const pending = new PendingRequests<Queued>(options.maxBytes / 2);
  const budgets = {
    urgent: new CpuBudget(0.05, 60_000, clock),
    refresh: new CpuBudget(0.01, 1_000, clock),
  };
  /** The version that was last sent to the child process, by key. */
  const versions = new LRUCache<string, Version>(entryLimit(maxKnownSteps));
  const countSkipped = (): void => metrics.requestRecorded("skipped");
  const logError = (err: unknown): void =>
    logger.error({ err }, "internal error");
  let timer: NodeJS.Timeout | undefined;
  let isBusy = false;
  let isClosed = false;
  /** When to retry after a write error; null = the last write succeeded. */
  let retryAtMs: number | null = null;

  function enqueue(queued: Queued): void {
    if (isClosed) return;
    const { identity, executed } = queued;
    const key = keyOf(identity, locationOf(executed.source));
    const priority = isSameVersion(versions.get(key), queued)
      ? "refresh"
      : "urgent";
    const bytes = Math.max(executed.request.bytes.length, minRequestBytes);
    const result = pending.put(
      priority,
      { key, queuedAtMs: clock.monotonicMs(), value: queued, bytes },
      countSkipped,
    );
    const isFull = result === "full";
    if (isFull)
      metrics.requestRecorded(priority === "urgent" ? "dropped" : "skipped");
    // If the request is already listed in the gap file, update its timestamp so that the entry does
    // not expire.
    let reason: GapReason | undefined = gaps.get(key)?.reason;
    if (priority === "urgent")
      reason = isFull ? "dropped" : retryAtMs === null ? "pending" : "error";
    if (reason !== undefined)
      gaps.set(key, { header: headerFor(queued), reason });
    if (result === "queued") advance();
  }

  /** Starts the next write, or sets the timer for it. */
  function advance(): void {
    if (isBusy || isClosed) return;
    clearTimeout(timer);
    const nowMs = clock.monotonicMs();
    let soonestMs = Infinity;
    for (const priority of PRIORITIES) {
      const next = pending.first(priority);
      if (next === undefined) continue;
      const waitMs = Math.max(
        next.queuedAtMs + debounceMs - nowMs,
        (retryAtMs ?? nowMs) - nowMs,
        budgets[priority].waitMs(),
      );
      if (waitMs <= 0) {
        write(priority, next).catch(logError);
        return;
      }
      soonestMs = Math.min(soonestMs, waitMs);
    }
    if (soonestMs < Infinity) timer = setTimeout(advance, soonestMs).unref();
  }

  async function write(
    priority: Priority,
    { key, value }: Pending<Queued>,
  ): Promise<void> {
    isBusy = true;
    try {
      pending.delete(priority, key);
      const header = headerFor(value);
      const { bytes, digest, outcome, request } = value.executed;
      versions.set(key, { digest, outcome, generation: header.generation });
      const reply =
        request.bytes.length > MAX_RECORDING_BYTES
          ? TOO_LARGE
          : await writer.write({ header, outcome, bytes: bytes() });
      const { kind } = reply.result;
      budgets[priority].spend(reply.busyMs);
      metrics.requestRecorded(kind);
      if (kind === "error") versions.delete(key);
      if (kind !== "written") gaps.set(key, { header, reason: kind });
      else if (gaps.get(key)?.header.generation === header.generation)
        gaps.delete(key);
      for (const evicted of reply.evicted) recordEviction(evicted);
      updateWriteStatus(reply.result);
    } finally {
      isBusy = false;
      advance();
    }
  }

  function recordEviction(header: RequestHeader): void {
    if (clock.nowMs() - Date.parse(header.time) > GAP_LIFETIME_MS) return;
    metrics.requestRecorded("evicted");
    const key = keyOf(header, header.module.location);
    if (gaps.get(key) === undefined)
      gaps.set(key, { header, reason: "evicted" });
  }

  function updateWriteStatus(result: RecordResult): void {
    if (result.kind === "refused") {
      logger.debug({ reason: result.reason }, "cannot record a request");
      return;
    }
    const wasWritable = retryAtMs === null;
    if (result.kind === "written") {
      retryAtMs = null;
      if (!wasWritable) logger.info({ dir }, "requests are recorded again");
      return;
    }
    retryAtMs = clock.monotonicMs() + retryAfterMs;
    const { reason } = result;
    if (wasWritable)
      logger.warn(
        { dir, reason },
        "cannot write to --record-dir: requests are not recorded",
      );
  }

  return {
    record(executed) {
      const atMs = clock.nowMs();
      hashInput(executed.step, executed.request, engine)
        .then((inputHash) =>
          enqueue({
            executed,
            atMs,
            identity: identify(executed.request, inputHash),
          }),
        )
        .catch((thrown: unknown) => {
          if (thrown instanceof FunctionError)
            metrics.requestRecorded("refused");
          else logError(thrown);
        });
    },
    async close() {
      isClosed = true;
      clearTimeout(timer);
      await writer.close();
      await gaps.close();
    },
  };
}

/** A request is urgent if any of these fields differs from its recorded file. */
interface Version {
  readonly digest: Digest;
  readonly outcome: RecordedOutcome;
  readonly generation: number | undefined;
}

function isSameVersion(version: Version | undefined, queued: Queued): boolean {
  return (
    version?.digest === queued.executed.digest &&
    version.outcome === queued.executed.outcome &&
    version.generation === queued.identity.generation
  );
}

function keyOf(
  { resource, step = "" }: Pick<RequestHeader, "resource" | "step">,
  location: string,
): string {
  return `${step}\n${resource ?? ""}\n${location}`;
}

function headerFor({ atMs, identity, executed }: Queued): RequestHeader {
  const { digest, imageDigest, source } = executed;
  const location = locationOf(source);
  return {
    time: new Date(atMs).toISOString(),
    ...identity,
    module: { location, type: source.type, digest, artifact: imageDigest },
  };
}

function requireRecordDir(dir: string): void {
  try {
    openRecordDir(dir);
  } catch (cause) {
    // A full disk must not prevent serving requests, and space may become available later.
    if (["EDQUOT", "ENOSPC"].includes(errnoOf(cause))) return;
    throw new FunctionError(
      "start-refused",
      `--record-dir ${quoted(dir, 4096)} cannot be used, expected a directory in which files can be written: ${errorText(cause)}`,
      { cause },
    );
  }
}
