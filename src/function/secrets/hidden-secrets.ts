/**
 * Removes the Secrets inside a decoded object, and restores them in the version that a restricted module
 * returns.
 */
import { isDeepStrictEqual } from "node:util";

import {
  emptyObject,
  isJsonObject,
  type JsonObject,
  type JsonValue,
  objectFrom,
  setMember,
} from "../../util/formats/json.js";
import {
  createSecretFilter,
  embedsSecret,
  isSecretObject,
} from "./secret-fields.js";
import { encodeStruct } from "../protobuf/encode-struct.js";
import { decodePart, type Part } from "../protobuf/same-struct.js";

/**
 * A fast prefilter without decoding. False guarantees that the Struct is not a Secret and contains
 * none.
 */
export function mayHaveSecrets({ bytes, pieces }: Part): boolean {
  return pieces.some((piece) => createSecretFilter(bytes, piece)(piece));
}

/**
 * Returns a Struct without the Secrets inside it, or null if it contains none.
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function hideInStruct(struct: Part): JsonObject | null {
  if (!mayHaveSecrets(struct)) return null;
  const original = decodePart(struct, "the request");
  const visible = withoutSecrets(original);
  return visible === original ? null : visible;
}

/**
 * Returns a Struct as a restricted module receives it, which is the Struct itself if nothing is hidden.
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function visibleStruct(struct: Part): Part {
  const visible = hideInStruct(struct);
  if (visible === null) return struct;
  const bytes = encodeStruct(visible);
  return { bytes, pieces: [{ start: 0, end: bytes.length }] };
}

/**
 * Restores the hidden Secrets of `original` into the module's version. Returns null if the module
 * wrote to a hidden path, or removed or replaced the enclosing object or list.
 */
export function restoreSecrets(
  original: JsonObject,
  returned: JsonObject,
): JsonObject | null {
  return mergeObject(original, withoutSecrets(original), returned);
}

/** Returns the object itself if nothing in it is hidden. */
function withoutSecrets(object: JsonObject): JsonObject {
  const visible = emptyObject();
  let isChanged = false;
  for (const [key, value] of Object.entries(object)) {
    const rest = visibleValue(value);
    if (rest !== undefined) setMember(visible, key, rest);
    isChanged ||= rest !== value;
  }
  return isChanged ? visible : object;
}

/** Undefined = the whole value is hidden. */
function visibleValue(value: JsonValue): JsonValue | undefined {
  if (typeof value === "string") return embedsSecret(value) ? undefined : value;
  if (typeof value !== "object" || value === null) return value;
  if (isJsonObject(value))
    return isSecretObject(value) ? undefined : withoutSecrets(value);
  const items = value.map(visibleValue);
  return items.every((item, at) => item === value[at])
    ? value
    : items.filter((item) => item !== undefined);
}

function mergeObject(
  original: JsonObject,
  visible: JsonObject,
  returned: JsonObject,
): JsonObject | null {
  if (visible === original) return returned;
  const merged = objectFrom(Object.entries(returned));
  for (const [key, value] of Object.entries(original)) {
    const [shown, got] = [visible[key], returned[key]];
    if (shown === value) continue;
    let restored: JsonValue | null;
    if (isJsonObject(value) && isJsonObject(shown) && isJsonObject(got))
      restored = mergeObject(value, shown, got);
    // A hidden list item has no stable position, so the module must return the list unchanged.
    else restored = isDeepStrictEqual(shown, got) ? value : null;
    if (restored === null) return null;
    setMember(merged, key, restored);
  }
  return merged;
}
