import { create, toBinary } from "@bufbuild/protobuf";

import {
  RunFunctionResponseSchema,
  Severity,
  Target,
} from "../../gen/run_function_pb.js";
import { printable } from "../../common/errors.js";
import { FunctionError } from "../error.js";
import {
  maxReceivableBytes,
  responseTooLarge,
  stateTooLarge,
} from "./response-size.js";
import type { ScannedRequest } from "../request/request.js";
import { maxScannedFields, responseField } from "./response-fields.js";
import { hasUnmetRequirements } from "./response-requirements.js";
import {
  durationField,
  metaField,
  nanosPerSecond,
  readTtlNanos,
} from "./response-ttl.js";
import {
  bytesField,
  varintField,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";

/** The inputs for adding or adjusting the `meta` of a response. */
export interface MetaSource {
  readonly request: ScannedRequest;
  /** The TTL for a response without `meta`. A response with unmet requirements gets 0 instead. */
  readonly ttlNanos: bigint;
  /** The module's own TTL is raised to this unless it is 0. Default: no minimum. */
  readonly minTtlNanos?: bigint;
  /** The Input's `ttl`, which overrides both `ttlNanos` and `minTtlNanos`. */
  readonly stepTtlNanos?: bigint | undefined;
}

/**
 * Prepares a module's response for the caller. Keeps its bytes, appends a `meta` if it has none or
 * its TTL changes, and appends one result per warning. The engine has already checked that the
 * bytes are a RunFunctionResponse.
 * @throws FunctionError response-too-large, response-malformed
 */
export function finishResponse(
  bytes: Uint8Array,
  source: MetaSource,
  moduleDescription: string,
  warnings: readonly string[] = [],
): Uint8Array {
  try {
    if (bytes.length > maxReceivableBytes)
      throw responseTooLarge(bytes, moduleDescription);
    const found = findTopLevelFields(bytes);
    const response = found.meta
      ? withAdjustedTtl(bytes, source)
      : Buffer.concat([bytes, defaultMeta(bytes, found, source)]);
    if (response.length > maxReceivableBytes)
      throw responseTooLarge(response, moduleDescription);
    if (warnings.length === 0) return response;
    const results = Buffer.concat(
      warnings.map((text) => encodeResult(Severity.WARNING, text)),
    );
    // Drop the warnings if they would make the response too large.
    return response.length + results.length > maxReceivableBytes
      ? response
      : Buffer.concat([response, results]);
  } catch (thrown) {
    throw asMalformedResponse(thrown, moduleDescription);
  }
}

/**
 * Returns the message of a response's first fatal result for the log, escaped and truncated to
 * 1,000 characters. Returns null if there is none in the first {@link maxScannedFields} fields. The
 * engine has already validated the response.
 */
export function findFatalResult(bytes: Uint8Array): string | null {
  return scanResults(bytes).fatal;
}

/**
 * Like {@link findFatalResult}, but also reports whether the scan reached the end of the response.
 */
export function scanResults(bytes: Uint8Array): {
  readonly fatal: string | null;
  readonly isComplete: boolean;
} {
  let unscanned = maxScannedFields;
  const response = new WireReader(bytes);
  while (unscanned-- > 0 && response.next()) {
    if (response.fieldNumber !== responseField.results) continue;
    if (response.wireType !== wireType.bytes) continue;
    let isFatal = false;
    let message: WireRange = { start: 0, end: 0 };
    const result = new WireReader(bytes, response.value());
    while (unscanned-- > 0 && result.next()) {
      const { fieldNumber, wireType: type, valueStart } = result;
      if (fieldNumber === resultField.severity && type === wireType.varint)
        isFatal = bytes[valueStart] === Severity.FATAL;
      if (fieldNumber === resultField.message && type === wireType.bytes)
        message = result.value();
    }
    // If the scan limit interrupted this result, a later field could still override its severity.
    if (!isFatal || unscanned < 0) continue;
    // A UTF-8 character has at most 4 bytes.
    const end = Math.min(message.end, message.start + 4 * 1_001);
    const text = new TextDecoder().decode(bytes.subarray(message.start, end));
    return { fatal: printable(text, 1_000), isComplete: false };
  }
  return { fatal: null, isComplete: unscanned >= 0 };
}

/**
 * Builds a response with the fatal result `message`. It copies the request's desired state and
 * context, so that nothing is deleted. They are omitted only if they would make the response too
 * large, which is safe because Crossplane ignores both after a fatal result.
 */
export function fatalResponse(
  request: ScannedRequest,
  message: string,
  ttlNanos: bigint,
): Uint8Array {
  const result = encodeResult(Severity.FATAL, message);
  const meta = encodeMeta({ tag: request.tag, ttlNanos });
  const withoutState = Buffer.concat([meta, result]);
  const response = Buffer.concat([withoutState, ...copyState(request)]);
  return response.length > maxReceivableBytes ? withoutState : response;
}

/**
 * Puts a warning before a response's results. Crossplane stops at the first fatal result and turns
 * only the earlier ones into events.
 */
export function withLeadingWarning(
  response: Uint8Array,
  message: string,
  audience: "composite" | "claim",
): Uint8Array {
  const warning = encodeResult(
    Severity.WARNING,
    message,
    audience === "claim" ? Target.COMPOSITE_AND_CLAIM : undefined,
  );
  return warning.length + response.length > maxReceivableBytes
    ? response
    : Buffer.concat([warning, response]);
}

/**
 * Builds the response of a skipped step, which returns the request's desired state and context
 * unchanged.
 * @throws FunctionError response-too-large; wire-malformed if the oversized state is also malformed
 */
export function skippedResponse(
  request: ScannedRequest,
  ttlNanos: bigint,
): Uint8Array {
  const meta = encodeMeta({ tag: request.tag, ttlNanos });
  const response = Buffer.concat([meta, ...copyState(request)]);
  if (response.length > maxReceivableBytes) throw stateTooLarge(response);
  return response;
}

/** Field numbers of Result. */
export const resultField = {
  severity: 1,
  message: 2,
  reason: 3,
  target: 4,
} as const;

/** Which top-level fields a module's response has. */
interface TopLevelFields {
  readonly meta: boolean;
  /** Reliable only if `meta` is false, because the scan stops at `meta`. */
  readonly requirements: boolean;
}

function findTopLevelFields(bytes: Uint8Array): TopLevelFields {
  let requirements = false;
  const reader = new WireReader(bytes);
  for (let scanned = 0; reader.next(); scanned += 1) {
    if (reader.wireType === wireType.bytes) {
      if (reader.fieldNumber === responseField.meta)
        return { meta: true, requirements };
      requirements ||= reader.fieldNumber === responseField.requirements;
    }
    if (scanned === maxScannedFields) {
      throw new FunctionError(
        "wire-malformed",
        `it has more than ${maxScannedFields} fields`,
      );
    }
  }
  return { meta: false, requirements };
}

function defaultMeta(
  bytes: Uint8Array,
  { requirements }: TopLevelFields,
  { request, stepTtlNanos, ttlNanos }: MetaSource,
): Uint8Array {
  // With a non-zero TTL, some Crossplane versions would cache a response whose requirements are
  // unmet.
  const isUnmet = requirements && hasUnmetRequirements(bytes, request.bytes);
  return encodeMeta({
    tag: request.tag,
    ttlNanos: isUnmet ? 0n : (stepTtlNanos ?? ttlNanos),
  });
}

interface ResponseMetaValues {
  readonly tag: string;
  /** How long Crossplane may reuse this response for an identical request; 0 = never. */
  readonly ttlNanos: bigint;
}

/** Encodes `meta` by hand, because the generated encoder would add 20 µs to every request. */
export function encodeMeta({ tag, ttlNanos }: ResponseMetaValues): Uint8Array {
  const meta = Buffer.concat([
    bytesField(metaField.tag, Buffer.from(tag)),
    encodeTtl(ttlNanos),
  ]);
  return bytesField(responseField.meta, meta);
}

/** Writes zero values explicitly, so that merging overrides both fields of an existing TTL. */
function encodeTtl(ttlNanos: bigint): Uint8Array {
  const ttl = Buffer.concat([
    varintField(durationField.seconds, Number(ttlNanos / nanosPerSecond)),
    varintField(durationField.nanos, Number(ttlNanos % nanosPerSecond)),
  ]);
  return bytesField(metaField.ttl, ttl);
}

/** Replaces `meta.tag` of a response that has a `meta`, and keeps its TTL. */
export function withTag(bytes: Uint8Array, tag: string): Uint8Array {
  const meta = bytesField(metaField.tag, Buffer.from(tag));
  return Buffer.concat([bytes, bytesField(responseField.meta, meta)]);
}

/** Whether a response has a `meta`. @throws FunctionError wire-malformed */
export function hasMeta(bytes: Uint8Array): boolean {
  return findTopLevelFields(bytes).meta;
}

function withAdjustedTtl(
  bytes: Uint8Array,
  { minTtlNanos = 0n, request, stepTtlNanos }: MetaSource,
): Uint8Array {
  if (minTtlNanos === 0n && stepTtlNanos === undefined) return bytes;
  const withTtl = (nanos: bigint) =>
    Buffer.concat([bytes, bytesField(responseField.meta, encodeTtl(nanos))]);
  const ttlNanos = readTtlNanos(bytes);
  if (stepTtlNanos === undefined)
    // Crossplane requeues the composite resource when the TTL expires, so a short TTL causes a busy
    // loop.
    return ttlNanos === 0n || ttlNanos >= minTtlNanos
      ? bytes
      : withTtl(minTtlNanos);
  // A fatal result without a TTL is how a module reports a transient failure.
  if (ttlNanos === 0n && findFatalResult(bytes) !== null) return bytes;
  const isUnmet = hasUnmetRequirements(bytes, request.bytes);
  return withTtl(isUnmet ? 0n : stepTtlNanos);
}

/**
 * Encodes a response with a single result. Concatenating it with another response adds that result.
 */
function encodeResult(
  severity: Severity,
  message: string,
  target?: Target,
): Uint8Array {
  return toBinary(
    RunFunctionResponseSchema,
    create(RunFunctionResponseSchema, {
      results: [{ severity, message: sanitizeMessage(message), target }],
    }),
  );
}

/** Encodes the request's desired state and context as response fields. */
export function copyState({
  bytes,
  desired,
  context,
}: ScannedRequest): Uint8Array[] {
  const copy = (fieldNumber: number) => (value: WireRange) =>
    bytesField(fieldNumber, bytes.subarray(value.start, value.end));
  return [
    ...desired.map(copy(responseField.desired)),
    ...context.map(copy(responseField.context)),
  ];
}

/**
 * Converts a wire-malformed error from reading a module's response to response-malformed. Returns
 * other errors unchanged.
 */
export function asMalformedResponse(
  thrown: unknown,
  moduleDescription: string,
): unknown {
  if (!(thrown instanceof FunctionError) || thrown.code !== "wire-malformed")
    return thrown;
  return new FunctionError(
    "response-malformed",
    `module ${moduleDescription} returned an invalid RunFunctionResponse: ${thrown.message}`,
    { cause: thrown },
  );
}

const maxMessageBytes = 4096;

/** Reduces a result message to one line of valid UTF-8, at most 4 KiB. */
function sanitizeMessage(message: string): string {
  return truncateUtf8(
    message.replace(/[\p{Cc}\u2028\u2029]+/gu, " "),
    maxMessageBytes,
  );
}

/**
 * Truncates text to at most `maxBytes` of valid UTF-8, and ends it with `…` if it was truncated.
 */
export function truncateUtf8(text: string, maxBytes: number): string {
  const buffer = Buffer.allocUnsafe(maxBytes);
  // `encodeInto` never splits a character, and replaces lone surrogates.
  const { read, written } = new TextEncoder().encodeInto(text, buffer);
  if (read === text.length) return buffer.toString("utf8", 0, written);
  const shorter = new TextEncoder().encodeInto(
    text,
    buffer.subarray(0, maxBytes - 3),
  );
  return `${buffer.toString("utf8", 0, shorter.written)}…`;
}
