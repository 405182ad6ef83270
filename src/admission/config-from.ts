import type { FieldLookup, PathSegment } from "./composite.js";
import { AdmissionError } from "./error.js";
import { formatFieldPath, missingText, readFieldPath } from "./field-path.js";
import { type Fields, invalid } from "./fields.js";
import { isJsonObject, type JsonValue } from "../util/json.js";

/** Where in the XR the module's configuration is. */
export interface ConfigFrom {
  /** Begins with `spec` or `status`. */
  readonly path: readonly PathSegment[];
  /** `path` as messages show it, on one line. */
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
 * Holds the XR to having an object where `configFrom` says.
 * @param found null = there is no XR. What is in an object or list does not matter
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
      `${unreadable}: there is none, as in every Operation: write the configuration as config`,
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

/** Never the value itself: a configuration may hold secrets. */
function kindOf(value: JsonValue): string {
  return Array.isArray(value) ? "a list" : `a ${typeof value}`;
}
