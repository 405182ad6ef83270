import type { FieldLookup, PathSegment } from "./composite.js";
import { AdmissionError } from "./error.js";
import { formatFieldPath, missingText, readFieldPath } from "./field-path.js";
import { type Fields, invalid } from "./fields.js";
import { isJsonObject, type JsonValue } from "../util/formats/json.js";

/** The XR field that holds the module's configuration. */
export interface ConfigFrom {
  /** Begins with `spec` or `status`. */
  readonly path: readonly PathSegment[];
  /** `path` formatted for messages, on one line. */
  readonly pathText: string;
}

/**
 * Reads the Input's `configFrom`; null when it has none.
 * @throws AdmissionError input-invalid
 */
export function readConfigFrom(fields: Fields): ConfigFrom | null {
  if (!fields.has("configFrom")) return null;
  if (fields.has("config"))
    throw invalid(
      "config and configFrom are both set, expected one of them",
      "configFrom",
    );
  const path = readFieldPath(fields, "configFrom");
  return { path, pathText: formatFieldPath(path) };
}

/**
 * Checks that the XR has an object at the `configFrom` path.
 * @param found null = there is no XR. The contents of an object or list are not read.
 * @throws AdmissionError config-unset, config-invalid
 */
export function requireConfig(
  { path, pathText }: ConfigFrom,
  found: FieldLookup | null,
): void {
  const unreadable = `configFrom: cannot read ${pathText} from the composite resource`;
  if (found === null) {
    throw new AdmissionError(
      "config-unset",
      `${unreadable}: an Operation has no XR; use config`,
    );
  }
  if (found.kind === "missing" || found.value === null) {
    throw new AdmissionError(
      "config-unset",
      `${unreadable}: ${missingText(path, found)}: set it, or give it a default in the XRD`,
    );
  }
  if (isJsonObject(found.value)) return;
  throw new AdmissionError(
    "config-invalid",
    `configFrom: ${pathText} of the composite resource is not an object: got ${kindOf(found.value)}`,
  );
}

/** Describes only a value's type, because a configuration may contain secrets. */
function kindOf(value: JsonValue): string {
  return Array.isArray(value) ? "a list" : `a ${typeof value}`;
}
