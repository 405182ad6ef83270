import { quoted } from "../../../common/errors.js";
import type { Digest } from "../../../common/ports.js";
import { parseDigest } from "../../reference/digest.js";
import { type LoaderError, refuse } from "../../error.js";
import {
  isJsonObject,
  type JsonValue,
  member,
} from "../../../util/formats/json.js";

/**
 * An OCI content descriptor. `urls` and `data` are ignored, so that content comes only from the
 * registry.
 */
export interface Descriptor {
  readonly mediaType: string;
  readonly digest: Digest;
  readonly sizeBytes: number;
  readonly annotations: ReadonlyMap<string, string>;
}

/**
 * @param fieldPath the descriptor's path for error messages, such as `layers[0]`
 * @throws LoaderError artifact-invalid
 */
export function readDescriptor(
  value: JsonValue,
  fieldPath: string,
): Descriptor {
  if (!isJsonObject(value))
    throw invalidFieldError(fieldPath, "an object", value);
  const mediaType = member(value, "mediaType");
  if (typeof mediaType !== "string" || mediaType === "")
    throw invalidFieldError(
      `${fieldPath}.mediaType`,
      "a media type",
      mediaType,
    );
  const size = member(value, "size");
  if (typeof size !== "number" || !Number.isSafeInteger(size) || size < 0)
    throw invalidFieldError(`${fieldPath}.size`, "a number of bytes", size);
  const digestText = member(value, "digest");
  if (typeof digestText !== "string")
    throw invalidFieldError(`${fieldPath}.digest`, "a digest", digestText);
  const digest = parseDigest(digestText);
  if (digest.kind === "error")
    throw refuse("artifact-invalid", `${fieldPath}.digest: ${digest.message}`);
  return {
    mediaType,
    digest: digest.value,
    sizeBytes: size,
    annotations: readAnnotations(member(value, "annotations"), fieldPath),
  };
}

/**
 * @param value null if there are no annotations
 * @param fieldPath the parent object's path for error messages
 * @throws LoaderError artifact-invalid
 */
export function readAnnotations(
  value: JsonValue,
  fieldPath: string,
): ReadonlyMap<string, string> {
  const annotations = new Map<string, string>();
  if (value === null) return annotations;
  if (!isJsonObject(value))
    throw invalidFieldError(`${fieldPath}.annotations`, "an object", value);
  for (const [name, text] of Object.entries(value)) {
    if (typeof text !== "string")
      throw invalidFieldError(
        `${fieldPath}.annotations[${quoted(name)}]`,
        "text",
        text,
      );
    annotations.set(name, text);
  }
  return annotations;
}

/** The error for a field with an unexpected type or value. */
export function invalidFieldError(
  fieldPath: string,
  expected: string,
  got: JsonValue,
): LoaderError {
  return refuse(
    "artifact-invalid",
    `${fieldPath}: expected ${expected}, got ${describeValue(got)}`,
  );
}

function describeValue(value: JsonValue): string {
  if (typeof value === "string") return quoted(value);
  if (value === null) return "nothing";
  if (typeof value !== "object") return String(value);
  return Array.isArray(value) ? "a list" : "an object";
}
