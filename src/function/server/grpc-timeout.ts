import type { IncomingHttpHeaders } from "node:http2";

import type { Metadata } from "@grpc/grpc-js";

const header = "grpc-timeout";

/** Milliseconds per `grpc-timeout` unit. */
const unitsMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** The longest delay that Node's timers and grpc-js's 32-bit arithmetic support: 24.8 days. */
const maxMs = 2 ** 31 - 1;

/** Prefix of the status details that grpc-js returns for {@link invalidTimeout}. */
export const invalidTimeoutDetails = "Invalid grpc-timeout value";

/** The status details that replace {@link invalidTimeoutDetails}. */
export const expectedTimeout =
  "grpc-timeout: expected up to 8 digits and one of H, M, S, m, u and n";

/** A value that grpc-js's parser refuses. */
const invalidTimeout = "invalid";

/** Internal header that carries the deadline. A value sent by a client is overwritten. */
const deadlineHeader = "function-wasm-deadline";

/** Upper bound on the time reserved for sending the response before the caller's deadline. */
const maxResponseMarginMs = 500;

/**
 * Records the call's deadline for {@link deadlineAtMs}. Work ends slightly before the caller's
 * timeout (10%, at most 500 ms), so that the caller still receives the error. The timeout starts
 * when the headers arrive, on the monotonic clock.
 *
 * Also rewrites `grpc-timeout` where grpc-js deviates from the gRPC specification. grpc-js accepts
 * a timeout anywhere in the value, so a malformed value is replaced with one that it refuses. A
 * timeout over 24.8 days would overflow and fail immediately with DEADLINE_EXCEEDED, so it is
 * removed.
 */
export function recordDeadline(
  headers: IncomingHttpHeaders,
  nowMs: number,
): void {
  const givenMs = normalizeTimeout(headers);
  const workMs = givenMs - Math.min(maxResponseMarginMs, givenMs / 10);
  headers[deadlineHeader] = String(nowMs + workMs);
}

/** The deadline that {@link recordDeadline} stored for a call, on the monotonic clock. */
export function deadlineAtMs(metadata: Metadata): number {
  return Number(metadata.get(deadlineHeader)[0]);
}

/** Returns Infinity if the timeout is absent, too long or malformed. */
function normalizeTimeout(headers: IncomingHttpHeaders): number {
  const text = headers[header];
  if (text === undefined) return Infinity;
  const timeoutMs = parseTimeoutMs(String(text));
  if (timeoutMs !== null && timeoutMs <= maxMs) return timeoutMs;
  headers[header] = timeoutMs === null ? invalidTimeout : undefined;
  return Infinity;
}

function parseTimeoutMs(text: string): number | null {
  const unitMs = unitsMs[text.slice(-1)];
  const value = text.slice(0, -1);
  if (unitMs === undefined || !/^[0-9]{1,8}$/.test(value)) return null;
  return Number(value) * unitMs;
}
