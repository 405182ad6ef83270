import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import type { Digest, ModuleSource, Parsed } from "../../common/ports.js";
import { isJsonObject } from "../../util/json.js";

const KIND = "RecordedRequest";
const GAP_KIND = "UnrecordedRequest";
const VERSION = 1;

/** What stands in place of a value that was left out; the second one where base64 is expected. */
export const LEFT_OUT = "(left out)";
export const LEFT_OUT_BASE64 = Buffer.from(LEFT_OUT).toString("base64");

/** The annotation that repeats a whole object, and is left out of each. */
export const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** Which request a recording or a gap stands for. */
export interface RequestHeader {
  /** In UTC, as `Date.toISOString` has it. */
  readonly time: string;
  /** Kind, namespace and name of the composite resource; null for an Operation, which has none. */
  readonly resource: string | null;
  /** `metadata.generation` of the composite resource, if it has one. Older servers omit it. */
  readonly generation?: number;
  /** Tells the steps of one pipeline apart; a request has no step name. Older servers omit it. */
  readonly step?: string;
  readonly module: RecordedModule;
}

/** A request that a server ran a module with, without its secrets: one file of `--record-dir`. */
export interface RecordedRequest extends RequestHeader {
  readonly kind: typeof KIND;
  readonly version: typeof VERSION;
  readonly outcome: RecordedOutcome;
  /** Paths into `request` whose values were left out. */
  readonly leftOut: readonly string[];
  /** A RunFunctionRequest in protojson. */
  readonly request: JsonObject;
}

/** A request that ran a module and is not in `--record-dir`: one line of a server's gap file. */
export interface RecordingGap extends Omit<RequestHeader, "module"> {
  readonly kind: typeof GAP_KIND;
  readonly version: typeof VERSION;
  /** Null = unknown, so it concerns every module. */
  readonly module: RecordedModule | null;
  readonly reason: GapReason;
}

/** `unlisted` stands for more gaps than a gap file lists. */
export type GapReason = (typeof GAP_REASONS)[number];

const GAP_REASONS = [
  "pending",
  "dropped",
  "evicted",
  "refused",
  "error",
  "unlisted",
] as const;

/** The name of a gap file. An empty one means that the disk had no room for its content. */
export const GAP_FILE = /^gaps-[0-9a-f]{16}\.jsonl$/u;

/** Crossplane reconciles each XR at least hourly, so one without a request for this long is gone. */
export const GAP_LIFETIME_MS = 2 * 60 * 60 * 1_000;

export function gapOf(
  header: Omit<RecordingGap, "kind" | "version" | "reason">,
  reason: GapReason,
): RecordingGap {
  return { kind: GAP_KIND, version: VERSION, ...header, reason };
}

/** Only the header of a recorded request. */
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
  /** Without tag, digest, user info and query. */
  readonly location: string;
  /** Of the module's bytes. */
  readonly digest: Digest;
  /** Of the OCI manifest; null where there is none. */
  readonly artifact: Digest | null;
}

/** `fatal`: the module ended the pipeline; `failed`: it did not run to its end. */
export type RecordedOutcome = (typeof OUTCOMES)[number];

const OUTCOMES = ["ok", "fatal", "failed"] as const;
const TYPES = ["OCI", "HTTP", "Path"] as const;
const DIGEST = /^sha256:[0-9a-f]{64}$/u;

/** The file of a request that was recorded. */
export function recordedText(
  recorded: Omit<RecordedRequest, "kind" | "version">,
): string {
  const { outcome, leftOut, request } = recorded;
  const value: RecordedRequest = {
    ...{ kind: KIND, version: VERSION, ...headerOf(recorded) },
    ...{ outcome, leftOut, request },
  };
  return `${JSON.stringify(value)}\n`;
}

/** Whether a value says that it is a recorded request, of whatever version. */
export function isRecordedRequest(value: JsonValue | undefined): boolean {
  return isJsonObject(value) && value["kind"] === KIND;
}

/**
 * Holds a value to the format; fields that it does not have are ignored. The result is the value itself,
 * and its `request` is not looked into.
 */
export function parseRecordedRequest(
  value: JsonValue | undefined,
): Parsed<RecordedRequest> {
  if (!isJsonObject(value)) return wrong("", "a recorded request", value);
  const { kind, module, outcome, leftOut, request } = value;
  if (kind !== KIND) return wrong("kind", KIND, kind);
  const error = headerError(value) ?? moduleError(module);
  if (error !== null) return error;
  if (!isOneOf(OUTCOMES, outcome))
    return wrong("outcome", OUTCOMES.join(", "), outcome);
  if (!Array.isArray(leftOut) || !leftOut.every((at) => typeof at === "string"))
    return wrong("leftOut", "a list of texts", leftOut);
  if (!isJsonObject(request)) return wrong("request", "an object", request);
  return { kind: "ok", value: value as unknown as RecordedRequest };
}

/** As {@link parseRecordedRequest}, for a line that may also be a gap. */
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
    return wrong("reason", GAP_REASONS.join(", "), reason);
  return { kind: "ok", value: value as unknown as RecordingGap };
}

interface ValidationError {
  readonly kind: "error";
  readonly message: string;
}

function headerError(header: JsonObject): ValidationError | null {
  const { version, time, resource, generation = 0, step = "" } = header;
  if (version !== VERSION)
    return wrong("version", "1, which is all that this version reads", version);
  if (typeof time !== "string" || Number.isNaN(Date.parse(time)))
    return wrong("time", "a time such as 2026-12-24T10:11:12.345Z", time);
  if (resource !== null && typeof resource !== "string")
    return wrong("resource", "text or null", resource);
  if (typeof generation !== "number")
    return wrong("generation", "a number", generation);
  return typeof step === "string" ? null : wrong("step", "text", step);
}

function moduleError(module: JsonValue | undefined): ValidationError | null {
  if (!isJsonObject(module)) return wrong("module", "an object", module);
  const { type, location, digest, artifact = null } = module;
  if (!isOneOf(TYPES, type))
    return wrong("module.type", TYPES.join(", "), type);
  if (typeof location !== "string" || location === "")
    return wrong("module.location", "text", location);
  if (!isDigest(digest))
    return wrong("module.digest", "sha256: and 64 hex digits", digest);
  if (artifact !== null && !isDigest(artifact))
    return wrong("module.artifact", "a digest or null", artifact);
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

function wrong(
  field: string,
  expected: string,
  got: JsonValue | undefined,
): ValidationError {
  const at = field === "" ? "" : `${field}: `;
  return {
    kind: "error",
    message: `${at}expected ${expected}, got ${described(got)}`,
  };
}

function described(value: JsonValue | undefined): string {
  if (value === undefined) return "nothing";
  if (Array.isArray(value)) return "a list";
  if (isJsonObject(value)) return "an object";
  return typeof value === "string" ? quoted(value, 40) : String(value);
}
