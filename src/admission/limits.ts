import { escaped } from "../common/errors.js";
import type { LimitSources, RunLimits } from "../common/ports.js";
import { AdmissionError } from "./error.js";
import {
  describe,
  durationField,
  type Fields,
  invalidAt,
  namesIn,
  objectField,
  readFields,
} from "./fields.js";
import type { JsonValue } from "../util/formats/json.js";
import { parseQuantity } from "../util/formats/quantity.js";

/** The operator's ceilings. The `…Text` fields hold the flag values as written, for messages. */
export interface LimitCeilings {
  readonly timeoutMs: number;
  readonly timeoutText: string;
  readonly memoryBytes: number;
  readonly memoryText: string;
}

/** The limits on a module's response under the restricted profile. */
export interface ResponseLimits {
  readonly resources: number;
  readonly addedBytes: number;
  /** The maximum number of resource and schema selectors combined. */
  readonly selectors: number;
}

const RUN_FIELDS = ["timeout", "memory", "concurrency"];
export const RESPONSE_FIELDS = ["resources", "addedData", "selectors"];

/** The defaults of the restricted profile. */
const RESTRICTED = {
  timeoutMs: 5_000,
  memoryBytes: 128 * 1024 * 1024,
  resources: 20,
  addedBytes: 256 * 1024,
  selectors: 10,
};

/** @throws AdmissionError input-invalid, field-unknown */
export function limitFields(value: JsonValue | undefined): Fields {
  return readFields(objectField(value, "limits") ?? {}, "limits", {
    supported: [...RUN_FIELDS, ...RESPONSE_FIELDS],
  });
}

/**
 * Reads the limits of a run. Time and memory default to the operator's ceilings, or to the restricted
 * profile's values where those are lower.
 * @throws AdmissionError input-invalid, limit-exceeded
 */
export function readRunLimits(
  limits: Fields,
  ceilings: LimitCeilings,
  isRestricted: boolean,
): RunLimits {
  const defaults = isRestricted ? RESTRICTED : ceilings;
  return {
    timeoutMs:
      readTimeoutMs(limits.get("timeout"), ceilings) ??
      Math.min(defaults.timeoutMs, ceilings.timeoutMs),
    memoryBytes:
      readMemoryBytes(limits.get("memory"), ceilings) ??
      Math.min(defaults.memoryBytes, ceilings.memoryBytes),
    concurrency: readCount(limits, "concurrency", 1),
  };
}

/** Names what set each of the limits that {@link readRunLimits} returned. */
export function limitSourcesOf(
  fields: Fields,
  { memoryBytes, timeoutMs }: RunLimits,
  ceilings: LimitCeilings,
): LimitSources {
  const sourceOf = (
    field: string,
    flag: string,
    isCeiling: boolean,
  ): string => {
    if (fields.get(field) !== undefined) return `limits.${field}`;
    return isCeiling
      ? flag
      : `the restricted profile's default limits.${field}`;
  };
  return {
    timeout: sourceOf(
      "timeout",
      "--module-timeout",
      timeoutMs === ceilings.timeoutMs,
    ),
    memory: sourceOf(
      "memory",
      "--module-memory-limit",
      memoryBytes === ceilings.memoryBytes,
    ),
  };
}

/** @throws AdmissionError input-invalid */
export function readResponseLimits(limits: Fields): ResponseLimits {
  const addedData = limits.get("addedData");
  return {
    resources: readCount(limits, "resources", 0) ?? RESTRICTED.resources,
    addedBytes:
      addedData === undefined
        ? RESTRICTED.addedBytes
        : Number(readBytes(addedData, "limits.addedData", "256Ki")),
    selectors: readCount(limits, "selectors", 0) ?? RESTRICTED.selectors,
  };
}

/** Rounds up to whole milliseconds, so that a timeout of 1us does not become 0. */
function readTimeoutMs(
  value: JsonValue | undefined,
  ceilings: LimitCeilings,
): number | null {
  if (value === undefined) return null;
  const duration = durationField(value, "limits.timeout", "5s");
  if (duration.nanos > ceilings.timeoutMs * 1e6) {
    throw limitExceededError(
      "limits.timeout",
      duration.text,
      `--module-timeout of ${ceilings.timeoutText}`,
    );
  }
  return Math.min(duration.ms, ceilings.timeoutMs);
}

function readMemoryBytes(
  value: JsonValue | undefined,
  ceilings: LimitCeilings,
): number | null {
  if (value === undefined) return null;
  const bytes = readBytes(value, "limits.memory", "128Mi");
  if (bytes > ceilings.memoryBytes) {
    const limit = `--module-memory-limit of ${ceilings.memoryText}`;
    throw limitExceededError(
      "limits.memory",
      typeof value === "string" ? value : describe(value),
      limit,
    );
  }
  return Number(bytes);
}

/** Reads a positive quantity. */
function readBytes(value: JsonValue, path: string, example: string): bigint {
  const bytes = readQuantity(value, path, example);
  if (bytes > 0n) return bytes;
  throw invalidAt(path, `expected more than 0, got ${describe(value)}`);
}

function readQuantity(value: JsonValue, path: string, example: string): bigint {
  if (typeof value === "number" && Number.isInteger(value))
    return BigInt(value);
  if (typeof value !== "string") {
    throw invalidAt(
      path,
      `expected a Kubernetes quantity such as "${example}" or an integer number of bytes, got ${describe(value)}`,
    );
  }
  const quantity = parseQuantity(value);
  if (quantity.kind === "error") throw invalidAt(path, quantity.message);
  return quantity.value;
}

function readCount(limits: Fields, name: string, min: number): number | null {
  const value = limits.get(name);
  if (value === undefined) return null;
  if (typeof value === "number" && Number.isSafeInteger(value) && value >= min)
    return value;
  // A double above MAX_SAFE_INTEGER may differ from the number as written, so do not print it.
  const found =
    typeof value === "number" && value > Number.MAX_SAFE_INTEGER
      ? "more"
      : describe(value);
  throw invalidAt(
    `limits.${name}`,
    `expected an integer from ${min} to ${Number.MAX_SAFE_INTEGER}, got ${found}`,
  );
}

function limitExceededError(
  field: string,
  found: string,
  ceiling: string,
): AdmissionError {
  return new AdmissionError(
    "limit-exceeded",
    `${field} ${escaped(found)} exceeds the runtime's ${ceiling}`,
    { field: namesIn(field) },
  );
}
