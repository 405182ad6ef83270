import { locationOf } from "../../common/describe-source.js";
import { errnoOf, errorText, quoted } from "../../common/errors.js";
import type {
  Clock,
  Digest,
  Logger,
  Metrics,
  ModuleSource,
} from "../../common/ports.js";
import type { RecordedOutcome } from "./format.js";
import { FunctionError } from "../error.js";
import { openRecordDir } from "./record-store.js";
import {
  createRecordThread,
  type RecordJob,
  type RecordResult,
} from "./record-thread.js";

/** A request that ran a module. */
export interface RanRequest {
  readonly source: ModuleSource;
  readonly digest: Digest;
  /** Of the OCI manifest; null for other sources. */
  readonly imageDigest: Digest | null;
  readonly outcome: RecordedOutcome;
  readonly sizeBytes: number;
  /** The request with its config where the module finds it, and with all its secrets. Called later, if at all. */
  readonly bytes: () => Uint8Array;
}

/** Keeps requests for those who want to know what another module would make of them. */
export interface Recorder {
  /** Takes the request if there is time and memory for one more. Never throws. */
  record(request: RanRequest): void;
  close(): Promise<void>;
}

export interface RecorderOptions {
  /** Absolute. */
  readonly dir: string;
  /** Composite resources of one module. */
  readonly maxPerModule: number;
}

const mebibyte = 1024 * 1024;
const maxDirBytes = 100 * mebibyte;
const maxWaiting = 250;
const maxWaitingBytes = 16 * mebibyte;
/** A small request keeps a piece of memory that it shared with others. */
const minRequestBytes = 8 * 1024;

/** Of one core, in the long run. */
const share = 0.01;
/** What may be worked off at once after a quiet time. */
const maxCreditMs = 250;
/** Half a minute of others' recordings are enough for one request of megabytes. */
const maxDebtMs = 300;
const retryAfterMs = 10_000;

/**
 * Has requests written to a directory, one at a time and beside the event loop.
 * @throws FunctionError start-refused when the directory cannot be made, or is not to be written to
 */
export function createRecorder(
  { dir, maxPerModule }: RecorderOptions,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): Recorder {
  requireRecordDir(dir);
  const thread = createRecordThread(
    { dir, maxPerModule, maxBytes: maxDirBytes },
    clock,
  );
  const waiting: WaitingRequest[] = [];
  let waitingBytes = 0;
  let isBusy = false;
  let creditMs = maxCreditMs;
  let creditedAtMs = clock.monotonicMs();
  /** null = the disk took the last one. */
  let retryAtMs: number | null = null;

  /** Has the next one written as soon as there is time for it. */
  function advance(): void {
    if (isBusy || waiting.length === 0) return;
    isBusy = true;
    const nowMs = clock.monotonicMs();
    const earnedMs = (nowMs - creditedAtMs) * share;
    creditMs = Math.min(maxCreditMs, creditMs + earnedMs);
    creditedAtMs = nowMs;
    const next = (): void => {
      writeNext().catch((err: unknown) => {
        logger.error({ err }, "internal error");
      });
    };
    setTimeout(next, Math.max(0, -creditMs / share)).unref();
  }

  async function writeNext(): Promise<void> {
    const next = waiting.shift();
    try {
      if (next === undefined) return;
      waitingBytes -= heldBytes(next.request);
      const { busyMs, result } = await thread.write(jobOf(next));
      creditMs = Math.max(creditMs - busyMs, -maxDebtMs);
      metrics.requestRecorded(result.kind);
      follow(result);
    } finally {
      isBusy = false;
      advance();
    }
  }

  function follow(result: RecordResult): void {
    if (result.kind === "refused") {
      logger.debug({ reason: result.reason }, "a request is not recorded");
      return;
    }
    const hadWorked = retryAtMs === null;
    if (result.kind === "written") {
      retryAtMs = null;
      if (!hadWorked) logger.info({ dir }, "requests are recorded again");
      return;
    }
    retryAtMs = clock.monotonicMs() + retryAfterMs;
    waiting.length = 0;
    waitingBytes = 0;
    const { reason } = result;
    if (hadWorked)
      logger.warn(
        { dir, reason },
        "cannot write to --record-dir: requests are not recorded",
      );
  }

  function hasRoomFor(bytes: number): boolean {
    if (retryAtMs !== null && clock.monotonicMs() < retryAtMs) return false;
    return (
      waiting.length < maxWaiting && waitingBytes + bytes <= maxWaitingBytes
    );
  }

  return {
    record(request) {
      const bytes = heldBytes(request);
      if (!hasRoomFor(bytes)) {
        metrics.requestRecorded("dropped");
        return;
      }
      waiting.push({ request, atMs: clock.nowMs() });
      waitingBytes += bytes;
      advance();
    },
    async close() {
      waiting.length = 0;
      await thread.close();
    },
  };
}

interface WaitingRequest {
  readonly request: RanRequest;
  readonly atMs: number;
}

function heldBytes({ sizeBytes }: RanRequest): number {
  return Math.max(sizeBytes, minRequestBytes);
}

function jobOf({ atMs, request }: WaitingRequest): RecordJob {
  const { digest, imageDigest, outcome, source } = request;
  const location = locationOf(source);
  return {
    about: {
      time: new Date(atMs).toISOString(),
      module: { type: source.type, location, digest, artifact: imageDigest },
      outcome,
    },
    // A copy of its own, which goes to the thread as it is.
    bytes: new Uint8Array(request.bytes()),
  };
}

function requireRecordDir(dir: string): void {
  try {
    openRecordDir(dir);
  } catch (cause) {
    // There may be room later, and a full disk is no reason not to answer.
    if (["EDQUOT", "ENOSPC"].includes(errnoOf(cause))) return;
    throw new FunctionError(
      "start-refused",
      `--record-dir ${quoted(dir, 4096)} cannot be used, expected a directory in which files can be written: ${errorText(cause)}`,
      { cause },
    );
  }
}
