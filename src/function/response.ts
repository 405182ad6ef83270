import { create, toBinary } from "@bufbuild/protobuf";

import {
  RunFunctionResponseSchema,
  Severity,
  Target,
} from "../gen/run_function_pb.js";
import { printable } from "../common/errors.js";
import { FunctionError } from "./error.js";
import {
  maxReceivableBytes,
  responseTooLarge,
  stateTooLarge,
} from "./response-size.js";
import type { ScannedRequest } from "./request.js";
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
} from "./protobuf/wire.js";

/** What the `meta` of a response is made from that has none. */
export interface MetaSource {
  readonly request: ScannedRequest;
  /** Of a response whose requirements the request meets; another one has none. */
  readonly ttlNanos: bigint;
  /** The module's own TTL is raised to this unless it is 0. Default: no minimum. */
  readonly minTtlNanos?: bigint;
  /** The Input's `ttl`, which replaces both. */
  readonly stepTtlNanos?: bigint | undefined;
}

/**
 * A module's response as the caller gets it: its own bytes, with a `meta` behind them when it has
 * none or its TTL changes, and a warning result for each thing there is to say. The engine has already checked that
 * they are a RunFunctionResponse.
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
    const found = lookThrough(bytes);
    const response = found.meta
      ? withAdjustedTtl(bytes, source)
      : Buffer.concat([bytes, missingMeta(bytes, found, source)]);
    if (response.length > maxReceivableBytes)
      throw responseTooLarge(response, moduleDescription);
    if (warnings.length === 0) return response;
    const results = Buffer.concat(
      warnings.map((text) => encodeResult(Severity.WARNING, text)),
    );
    // What is said beside a response must not cost the response.
    return response.length + results.length > maxReceivableBytes
      ? response
      : Buffer.concat([response, results]);
  } catch (thrown) {
    throw asNoResponse(thrown, moduleDescription);
  }
}

/**
 * What the first fatal result of a module's response says, for the log: printable, 1,000 characters at
 * most; null when there is none among the first {@link maxScannedFields} fields. The engine has
 * already checked the response.
 */
export function findFatalResult(bytes: Uint8Array): string | null {
  return scanResults(bytes).fatal;
}

/** As {@link findFatalResult}, and whether the scan reached the end of the response. */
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
    // Cut short, it may go on to say that it is none.
    if (!isFatal || unscanned < 0) continue;
    // A character has 4 bytes at most.
    const end = Math.min(message.end, message.start + 4 * 1_001);
    const text = new TextDecoder().decode(bytes.subarray(message.start, end));
    return { fatal: printable(text, 1_000), isComplete: false };
  }
  return { fatal: null, isComplete: unscanned >= 0 };
}

/**
 * A response that ends the pipeline with `message`. Desired state and context are the caller's
 * own bytes, so that nothing is deleted. Only where they would make the response too large to be
 * received are they left out: Crossplane looks at neither after a fatal result.
 */
export function fatalResponse(
  request: ScannedRequest,
  message: string,
  ttlNanos: bigint,
): Uint8Array {
  const result = encodeResult(Severity.FATAL, message);
  const meta = encodeMeta({ tag: request.tag, ttlNanos });
  const verdict = Buffer.concat([meta, result]);
  const response = Buffer.concat([verdict, ...copyState(request)]);
  return response.length > maxReceivableBytes ? verdict : response;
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
 * A response that changes nothing, for a step that runs nothing: desired state and context are the
 * caller's own bytes.
 * @throws FunctionError response-too-large; wire-malformed when what is too large is no message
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

/** Numbers of the fields of Result. */
export const resultField = {
  severity: 1,
  message: 2,
  reason: 3,
  target: 4,
} as const;

/** What a module's response has. */
interface Found {
  readonly meta: boolean;
  /** Only looked for where there is no meta. */
  readonly requirements: boolean;
}

function lookThrough(bytes: Uint8Array): Found {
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

function missingMeta(
  bytes: Uint8Array,
  { requirements }: Found,
  { request, stepTtlNanos, ttlNanos }: MetaSource,
): Uint8Array {
  // Some Crossplanes would keep a response that a module gave before it saw what it asked for.
  const unfinished = requirements && hasUnmetRequirements(bytes, request.bytes);
  return encodeMeta({
    tag: request.tag,
    ttlNanos: unfinished ? 0n : (stepTtlNanos ?? ttlNanos),
  });
}

/** The `meta` of a response. */
interface ResponseMetaValues {
  readonly tag: string;
  /** How long Crossplane may use this response for an equal request; 0 = not at all. */
  readonly ttlNanos: bigint;
}

/** By hand: on the path of every request the generated encoder takes 20 µs. */
export function encodeMeta({ tag, ttlNanos }: ResponseMetaValues): Uint8Array {
  const meta = Buffer.concat([
    bytesField(metaField.tag, Buffer.from(tag)),
    encodeTtl(ttlNanos),
  ]);
  return bytesField(responseField.meta, meta);
}

/** Writes zeros too, so that it replaces both fields of a TTL that it is merged with. */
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
  return lookThrough(bytes).meta;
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
    // Crossplane requeues the composite resource when the TTL expires, so a short one is a busy loop.
    return ttlNanos === 0n || ttlNanos >= minTtlNanos
      ? bytes
      : withTtl(minTtlNanos);
  // A fatal result without a TTL is how a module reports a transient failure.
  if (ttlNanos === 0n && findFatalResult(bytes) !== null) return bytes;
  const unfinished = hasUnmetRequirements(bytes, request.bytes);
  return withTtl(unfinished ? 0n : stepTtlNanos);
}

/** A response that has one result and nothing else: merged with another it adds to its results. */
function encodeResult(
  severity: Severity,
  message: string,
  target?: Target,
): Uint8Array {
  return toBinary(
    RunFunctionResponseSchema,
    create(RunFunctionResponseSchema, {
      results: [{ severity, message: shownMessage(message), target }],
    }),
  );
}

/** Desired state and context of the request as fields of a response. */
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

/** What is thrown when a module's response cannot be read; anything but `wire-malformed` as it is. */
export function asNoResponse(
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

/** One line of valid UTF-8, at most 4 KiB. */
function shownMessage(message: string): string {
  return truncateUtf8(
    message.replace(/[\p{Cc}\u2028\u2029]+/gu, " "),
    maxMessageBytes,
  );
}

/** Valid UTF-8 of at most `maxBytes`, which ends in `…` if it was truncated. */
export function truncateUtf8(text: string, maxBytes: number): string {
  const buffer = Buffer.allocUnsafe(maxBytes);
  // Never cuts a character in two, and replaces what is no character.
  const { read, written } = new TextEncoder().encodeInto(text, buffer);
  if (read === text.length) return buffer.toString("utf8", 0, written);
  const shorter = new TextEncoder().encodeInto(
    text,
    buffer.subarray(0, maxBytes - 3),
  );
  return `${buffer.toString("utf8", 0, shorter.written)}…`;
}
