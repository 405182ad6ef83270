import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import type { Digest, ModuleSource, Parsed } from "../../common/ports.js";
import { isJsonObject } from "../../util/formats/json.js";

const KIND = "RecordedRequest";
const GAP_KIND = "UnrecordedRequest";
const VERSION = 1;

/** `module run --request` reads files of up to 16 MiB. */
export const MAX_RECORDING_BYTES = 16 * 1024 * 1024;

/** Identifies a recorded request, or an unrecorded one (a {@link RecordingGap}). */
export interface RequestHeader {
  /** UTC, in the format of `Date.toISOString`. */
  readonly time: string;
  /** Kind, namespace and name of the composite resource; null for an Operation, which has none. */
  readonly resource: string | null;
  /** `metadata.generation` of the composite resource, if it has one. Older servers omit it. */
  readonly generation?: number;
  /**
   * Distinguishes the steps of one pipeline, because a request has no step name. Older servers omit
   * it.
   */
  readonly step?: string;
  readonly module: RecordedModule;
}

/** One file in `--record-dir`: a request that ran a module, with its secrets redacted. */
export interface RecordedRequest extends RequestHeader {
  readonly kind: typeof KIND;
  readonly version: typeof VERSION;
  readonly outcome: RecordedOutcome;
  /** The field paths in `request` whose values were redacted. */
  readonly leftOut: readonly string[];
  /** A RunFunctionRequest in protojson. */
  readonly request: JsonObject;
}

/** A request that ran a module and is not in `--record-dir`: one line of a server's gap file. */
export interface RecordingGap extends Omit<RequestHeader, "module"> {
  readonly kind: typeof GAP_KIND;
  readonly version: typeof VERSION;
  /** Null = unknown, so the gap applies to every module. */
  readonly module: RecordedModule | null;
  readonly reason: GapReason;
}

/**
 * Why a request was not recorded. `unlisted` summarizes the requests beyond a gap file's line
 * limit.
 */
export type GapReason = (typeof GAP_REASONS)[number];

const GAP_REASONS = [
  "pending",
  "dropped",
  "evicted",
  "refused",
  "error",
  "unlisted",
] as const;

/** Matches the name of a gap file. An empty gap file means that the disk was full. */
export const GAP_FILE = /^gaps-[0-9a-f]{16}\.jsonl$/u;

/**
 * Crossplane reconciles each XR at least hourly, so an XR that is idle this long is presumed
 * deleted.
 */
export const GAP_LIFETIME_MS = 2 * 60 * 60 * 1_000;

export function gapOf(
  header: Omit<RecordingGap, "kind" | "version" | "reason">,
  reason: GapReason,
): RecordingGap {
  return { kind: GAP_KIND, version: VERSION, ...header, reason };
}

/** Copies only the header fields of a recorded request. */
export function headerOf(recorded: RequestHeader): RequestHeader {
  const { time, resource, generation, step, module } = recorded;
  const { location, type, digest, artifact } = module;
  return {
    time,
    resource,
    ...(generation !== undefined && { generation }),
    ...(step !== undefined && { step }),
    module: { location, type, digest, artifact },
  };
}

/** The module that a recorded request ran. */
export interface RecordedModule {
  readonly type: ModuleSource["type"];
  /** The module's location without tag, digest, userinfo and query. */
  readonly location: string;
  /** The digest of the module's bytes. */
  readonly digest: Digest;
  /** The digest of the OCI manifest; null for other sources. */
  readonly artifact: Digest | null;
}

/** `fatal`: the module returned a fatal result. `failed`: it did not run to completion. */
export type RecordedOutcome = (typeof OUTCOMES)[number];

const OUTCOMES = ["ok", "fatal", "failed"] as const;
const TYPES = ["OCI", "HTTP", "Path"] as const;
const DIGEST = /^sha256:[0-9a-f]{64}$/u;

/** Serializes a recorded request as file content. */
export function serializeRecording(
  recorded: Omit<RecordedRequest, "kind" | "version">,
): string {
  const { outcome, leftOut, request } = recorded;
  const value: RecordedRequest = {
    kind: KIND,
    version: VERSION,
    ...headerOf(recorded),
    outcome,
    leftOut,
    request,
  };
  return `${JSON.stringify(value)}\n`;
}

/** Whether a value has the `kind` of a recorded request, in any format version. */
export function isRecordedRequest(value: JsonValue | undefined): boolean {
  return isJsonObject(value) && value["kind"] === KIND;
}

/**
 * Validates a recorded request and returns the same value. Ignores unknown fields and the content
 * of `request`.
 */
export function parseRecordedRequest(
  value: JsonValue | undefined,
): Parsed<RecordedRequest> {
  if (!isJsonObject(value)) return fieldError("", "a recorded request", value);
  const { kind, module, outcome, leftOut, request } = value;
  if (kind !== KIND) return fieldError("kind", KIND, kind);
  const error = headerError(value) ?? moduleError(module);
  if (error !== null) return error;
  if (!isOneOf(OUTCOMES, outcome))
    return fieldError("outcome", OUTCOMES.join(", "), outcome);
  if (!Array.isArray(leftOut) || !leftOut.every((at) => typeof at === "string"))
    return fieldError("leftOut", "a list of strings", leftOut);
  if (!isJsonObject(request))
    return fieldError("request", "an object", request);
  return { kind: "ok", value: value as unknown as RecordedRequest };
}

/** Like {@link parseRecordedRequest}, but also accepts a {@link RecordingGap}. */
export function parseRecordingLine(
  value: JsonValue | undefined,
): Parsed<RecordedRequest | RecordingGap> {
  if (!isJsonObject(value) || value["kind"] !== GAP_KIND)
    return parseRecordedRequest(value);
  const { module, reason } = value;
  const error =
    headerError(value) ?? (module === null ? null : moduleError(module));
  if (error !== null) return error;
  if (!isOneOf(GAP_REASONS, reason))
    return fieldError("reason", GAP_REASONS.join(", "), reason);
  return { kind: "ok", value: value as unknown as RecordingGap };
}

interface ValidationError {
  readonly kind: "error";
  readonly message: string;
}

function headerError(header: JsonObject): ValidationError | null {
  const { version, time, resource, generation = 0, step = "" } = header;
  if (version !== VERSION)
    return fieldError(
      "version",
      "1, which is all that this version reads",
      version,
    );
  if (typeof time !== "string" || Number.isNaN(Date.parse(time)))
    return fieldError("time", "a time such as 2026-12-24T10:11:12.345Z", time);
  if (resource !== null && typeof resource !== "string")
    return fieldError("resource", "a string or null", resource);
  if (typeof generation !== "number")
    return fieldError("generation", "a number", generation);
  return typeof step === "string" ? null : fieldError("step", "a string", step);
}

function moduleError(module: JsonValue | undefined): ValidationError | null {
  if (!isJsonObject(module)) return fieldError("module", "an object", module);
  const { type, location, digest, artifact = null } = module;
  if (!isOneOf(TYPES, type))
    return fieldError("module.type", TYPES.join(", "), type);
  if (typeof location !== "string" || location === "")
    return fieldError("module.location", "a non-empty string", location);
  if (!isDigest(digest))
    return fieldError("module.digest", "sha256: and 64 hex digits", digest);
  if (artifact !== null && !isDigest(artifact))
    return fieldError("module.artifact", "a digest or null", artifact);
  return null;
}

function isOneOf(
  values: readonly string[],
  value: JsonValue | undefined,
): boolean {
  return typeof value === "string" && values.includes(value);
}

function isDigest(value: JsonValue | undefined): boolean {
  return typeof value === "string" && DIGEST.test(value);
}

function fieldError(
  field: string,
  expected: string,
  got: JsonValue | undefined,
): ValidationError {
  const at = field === "" ? "" : `${field}: `;
  return {
    kind: "error",
    message: `${at}expected ${expected}, got ${describeValue(got)}`,
  };
}

function describeValue(value: JsonValue | undefined): string {
  if (value === undefined) return "nothing";
  if (Array.isArray(value)) return "a list";
  if (isJsonObject(value)) return "an object";
  return typeof value === "string" ? quoted(value, 40) : String(value);
}
