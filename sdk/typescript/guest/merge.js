/**
 * Replaces `ts-deepmerge` in the SDK's response helpers. `setDesiredComposedResources` and `setDesiredResources`
 * deep-copy all desired resources, which would decode each of them. This leaves the unread ones serialized.
 */
import { merge as deepMerge } from "ts-deepmerge";

import { copyIfUnread } from "./resource.js";

/** @import { Resource } from "@crossplane-org/function-sdk-typescript" */

/** ts-deepmerge does not look inside class instances. */
class Unread {
  resource;

  /** @param {Resource} resource */
  constructor(resource) {
    this.resource = resource;
  }
}

/**
 * @param {Record<string, unknown>[]} objects
 * @returns {Record<string, unknown>}
 */
export function merge(...objects) {
  const [target, source] = objects;
  if (objects.length !== 2 || !isPlain(target) || !isPlain(source)) {
    return deepMerge(...objects);
  }
  /** @type {Record<string, unknown>} */
  const merged = deepMerge(
    wrapUnread(target, source),
    wrapUnread(source, target),
  );
  for (const key of Object.keys(merged)) {
    const value = merged[key];
    if (value instanceof Unread) merged[key] = value.resource;
  }
  return merged;
}

/**
 * @param {Record<string, unknown>} object
 * @param {Record<string, unknown>} other
 * @returns {Record<string, unknown>} a copy that hides the unread resources that `other` does not change
 */
function wrapUnread(object, other) {
  const wrapped = { ...object };
  for (const key of Object.keys(wrapped)) {
    const value = wrapped[key];
    if (!value || (key in other && other[key] !== value)) continue;
    const copy = copyIfUnread(/** @type {Resource} */ (value));
    if (copy !== undefined) wrapped[key] = new Unread(copy);
  }
  return wrapped;
}

/**
 * @param {unknown} value
 * @returns {value is Record<string, unknown>}
 */
function isPlain(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
