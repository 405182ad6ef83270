import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import type { Digest, ModuleSource, Parsed } from "../../common/ports.js";
import { isJsonObject } from "../../util/json.js";

const KIND = "RecordedRequest";
const VERSION = 1;

/** What stands in place of a value that was left out; the second one where base64 is expected. */
export const LEFT_OUT = "(left out)";
export const LEFT_OUT_BASE64 = Buffer.from(LEFT_OUT).toString("base64");

/** The annotation that repeats a whole object, and is left out of each. */
export const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** The path of a member or item, as `leftOut` has it: `observed.resources.db` or `context["a.b"][0]`. */
export function pathBelow(path: string, name: string | number): string {
  if (typeof name === "number" || !/^[A-Za-z_][\w-]*$/u.test(name))
    return `${path}[${JSON.stringify(name)}]`;
  return path === "" ? name : `${path}.${name}`;
}

/** A request that a server ran a module with, without its secrets: one file of `--record-dir`. */
export interface RecordedRequest {
  readonly kind: typeof KIND;
  readonly version: typeof VERSION;
  /** In UTC, as `Date.toISOString` has it. */
  readonly time: string;
  /** Kind, namespace and name of the composite resource; null for an Operation, which has none. */
  readonly resource: string | null;
  readonly module: RecordedModule;
  readonly outcome: RecordedOutcome;
  /** Paths into `request` whose values were left out. */
  readonly leftOut: readonly string[];
  /** A RunFunctionRequest in protojson. */
  readonly request: JsonObject;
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
  const { time, resource, module, outcome, leftOut, request } = recorded;
  const { location, type, digest, artifact } = module;
  const value: RecordedRequest = {
    ...{ kind: KIND, version: VERSION, time, resource },
    module: { location, type, digest, artifact },
    ...{ outcome, leftOut, request },
  };
  return `${JSON.stringify(value, null, 2)}\n`;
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
  const { kind, version, time, resource, module, outcome, leftOut, request } =
    value;
  if (kind !== KIND) return wrong("kind", KIND, kind);
  if (version !== VERSION)
    return wrong("version", "1, which is all that this version reads", version);
  if (typeof time !== "string" || Number.isNaN(Date.parse(time)))
    return wrong("time", "a time such as 2026-12-24T10:11:12.345Z", time);
  if (resource !== null && typeof resource !== "string")
    return wrong("resource", "text or null", resource);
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
  if (!isOneOf(OUTCOMES, outcome))
    return wrong("outcome", OUTCOMES.join(", "), outcome);
  if (!Array.isArray(leftOut) || !leftOut.every((at) => typeof at === "string"))
    return wrong("leftOut", "a list of texts", leftOut);
  if (!isJsonObject(request)) return wrong("request", "an object", request);
  return { kind: "ok", value: value as unknown as RecordedRequest };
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
): { kind: "error"; message: string } {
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
