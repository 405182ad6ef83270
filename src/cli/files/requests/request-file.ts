/** Reads a file with one request: a recording, a Pipeline Inspector line or a plain RunFunctionRequest. */
import { fromJson, type JsonObject, type JsonValue } from "@bufbuild/protobuf";

import { errorText, escaped, listed, quoted } from "../../../common/errors.js";
import {
  isRecordedRequest,
  parseRecordedRequest,
  REDACTED_MARKER,
  REDACTED_MARKER_BASE64,
} from "../../../function/recording/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { DEEP_NESTING } from "../../../util/formats/protobuf-decode.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import { FileError } from "../error.js";
import { textOrEmpty } from "../objects/fields.js";
import { withFlagPrefix } from "../flag-prefix.js";
import { requestOf } from "./recorded-requests.js";
import { readFileText } from "../text.js";
import { readYaml } from "../yaml/yaml.js";
import { fileLabel, nameOfFile } from "../stdin.js";

const INSPECTOR_MARKER = "**REDACTED**";
/** The placeholders for secrets, each with its base64 form. */
const MARKERS = [
  [REDACTED_MARKER, REDACTED_MARKER_BASE64],
  [INSPECTOR_MARKER, Buffer.from(INSPECTOR_MARKER).toString("base64")],
] as const;

export interface GivenRequest {
  readonly request: RunFunctionRequest;
  /** Whether Crossplane sent it: it is a recording or a Pipeline Inspector line. */
  readonly isFromCluster: boolean;
}

/**
 * Reads the file of `--request`.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRequestFile(
  file: string,
  diagnostics: Diagnostics,
): Promise<GivenRequest> {
  const text = await withFlagPrefix("--request", () => readFileText(file));
  const value = requestIn(text, file);
  const where = fileLabel(file);
  if (!isRecordedRequest(value)) {
    const request = plainRequest(value, where, diagnostics);
    return { request, isFromCluster: isInspectorLine(value) };
  }
  const parsed = parseRecordedRequest(value);
  if (parsed.kind === "error")
    throw new FileError(
      "file-invalid",
      `--request: ${where}: ${parsed.message}`,
    );
  const { leftOut, request } = parsed.value;
  if (leftOut.length > 0)
    diagnostics.note(
      `the recording has ${REDACTED_MARKER} in place of the redacted secrets in ${listed(leftOut.map((path) => escaped(path)))}`,
    );
  return { request: requestOf(request, where), isFromCluster: true };
}

function isInspectorLine({ payload, type }: JsonObject): boolean {
  return payload !== undefined && typeof type === "string";
}

/**
 * Parses a RunFunctionRequest in protojson, or the Pipeline Inspector line that contains one.
 * @throws FileError file-invalid
 */
export function plainRequest(
  value: JsonObject,
  where: string,
  { note, warn }: Diagnostics,
): RunFunctionRequest {
  const refuse = (found: string): FileError =>
    new FileError(
      "file-invalid",
      `${where}: expected a RunFunctionRequest, a recorded request or a Pipeline Inspector line of type REQUEST, got ${found}`,
    );
  const { kind, payload, type } = value;
  const isInspected = isInspectorLine(value);
  if (isInspected && type !== "REQUEST")
    throw refuse(`a line of type ${quoted(textOrEmpty(type))}`);
  const json = isInspected ? payload : value;
  if (!isJsonObject(json)) throw refuse("a line without a payload");
  if (kind !== undefined)
    throw refuse(`an object of kind ${quoted(textOrEmpty(kind))}`);
  if (Object.keys(json).length === 0) throw refuse("an empty object");

  const request = requestOf(json, where);
  const unknown = unknownFieldError(json);
  // A newer Crossplane may send more fields, but always sends an XR or its capabilities.
  const isComplete =
    request.observed?.composite?.resource !== undefined ||
    (request.meta?.capabilities.length ?? 0) > 0;
  if (unknown !== null && !isComplete)
    throw refuse(`another object: ${unknown}`);
  if (unknown !== null)
    warn({
      code: "request-invalid",
      message: `${where}: ignoring unknown fields: ${unknown}`,
    });
  if (!isComplete)
    warn({
      code: "request-invalid",
      message: `${where}: the request has no observed.composite.resource, as only an Operation's does`,
    });
  for (const marker of markersIn(json))
    note(
      `the request has ${marker} in place of its secrets; --function-credentials supplies real credentials`,
    );
  return request;
}

/** The placeholders for secrets that a request contains. */
export function markersIn(request: JsonObject): string[] {
  const text = JSON.stringify(request);
  return MARKERS.filter((forms) => forms.some((one) => text.includes(one))).map(
    ([marker]) => marker,
  );
}

/** @param json a request that is valid, apart from unknown fields */
function unknownFieldError(json: JsonObject): string | null {
  try {
    fromJson(RunFunctionRequestSchema, json, DEEP_NESTING);
    return null;
  } catch (thrown) {
    return escaped(errorText(thrown).replaceAll('"', ""), 500);
  }
}

/**
 * Parses a request file, which must hold exactly one object.
 * @throws FileError file-invalid
 */
export function requestIn(text: string, file: string): JsonObject {
  const whole = asJson(text);
  if (whole !== null) return whole;
  const lines = text.split("\n").filter((line) => asJson(line) !== null);
  if (lines.length > 1 && text.startsWith("{"))
    throw new FileError(
      "file-invalid",
      `${fileLabel(file)}: expected one request, got ${lines.length} lines of JSON: copy one line into a file`,
    );
  return onlyObject(text, file);
}

/**
 * Fast path for JSON: a recorded request can have megabytes, which takes seconds to parse as YAML.
 * Returns null if the text is not a JSON object.
 */
function asJson(text: string): JsonObject | null {
  if (!text.trimStart().startsWith("{")) return null;
  try {
    const value = JSON.parse(text) as JsonValue;
    return isJsonObject(value) ? value : null;
  } catch {
    return null;
  }
}

/** @throws FileError file-invalid */
export function onlyObject(yaml: string, source: string): JsonObject {
  const documents = readYaml(yaml, nameOfFile(source));
  const [only] = documents;
  if (documents.length === 1 && isJsonObject(only?.value)) return only.value;
  throw new FileError(
    "file-invalid",
    `${fileLabel(source)}: expected one YAML object`,
  );
}
