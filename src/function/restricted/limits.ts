/**
 * Enforces `limits.resources` and `limits.addedData` on the objects that will exist after a
 * response. Crossplane keeps an object whose update the API server rejects, so each changed resource
 * counts with the larger of its desired and observed size.
 */
import {
  isJsonObject,
  isReservedKey,
  type JsonObject,
  type JsonValue,
  profileRefusal,
  type RestrictedProfile,
} from "../../admission/index.js";
import { member, objectAt } from "../../util/formats/json.js";
import { encodeStruct } from "../protobuf/encode-struct.js";
import { decodePart, type Part, sizeOf } from "../protobuf/same-struct.js";
import { bodyOf } from "../state/resource.js";
import type { State } from "../state/state.js";
import { decodeReturned, type PlannedPart } from "./restore-state.js";

/** The states that determine what exists after a response. */
export interface LimitedCall {
  readonly observed: State;
  /** The desired state of earlier steps. */
  readonly original: State;
  readonly returned: State;
  readonly profile: RestrictedProfile;
  /** The module's name in error messages. */
  readonly module: string;
}

/**
 * The size by which an earlier step's object may exceed its desired state, for its status and
 * defaults, before the excess counts against a module that modifies it.
 */
const PLATFORM_ALLOWANCE_BYTES = 16 * 1024;

/** @throws AdmissionError profile-refused */
export function limitResources(call: LimitedCall): void {
  const { observed, original, returned, module, profile } = call;
  const added = [...returned.resources.keys()].filter(
    (name) => !original.resources.has(name),
  );
  if (added.length <= profile.limits.resources) return;
  if (dropsObject(call) && added.every((name) => observed.resources.has(name)))
    return;
  throw profileRefusal(module, {
    rule: "limits.resources",
    what: `added ${added.length} composed resources`,
    fix: `add at most ${profile.limits.resources}`,
  });
}

/**
 * A module that is over the limit may still shrink or drop its objects. A response is decoded only
 * if it is within the limit, or no larger than the observed objects.
 * @throws AdmissionError profile-refused; FunctionError wire-malformed
 */
export function limitAddedData(
  parts: readonly PlannedPart[],
  call: LimitedCall,
): void {
  const limit = call.profile.limits.addedBytes;
  const refusal = (what: string, fix: string) =>
    profileRefusal(call.module, { rule: "limits.addedData", what, fix });
  const updates = parts.flatMap((part) => updateOf(part, call) ?? []);
  const addedBytes = sum(parts, (part) => part.addedBytes);
  if (addedBytes + sum(updates, maxStoredBytes) <= limit) return;

  const tooLarge = () =>
    refusal(`added ${addedBytes} bytes of data`, `add at most ${limit} bytes`);
  const otherBytes = addedBytes - sum(updates, (update) => update.addedBytes);
  const isTooLarge = addedBytes > limit;
  const grows = (update: Update) => update.addedBytes > maxStoredBytes(update);
  if (isTooLarge && (otherBytes > limit || updates.some(grows)))
    throw tooLarge();

  const sizes = updates.map(measure);
  const totalBytes =
    otherBytes + sum(sizes, (size) => Math.max(size.desired, size.stored));
  if (totalBytes <= limit) return;
  // A smaller size alone is no proof of shrinking: the stored size includes defaults, so a module
  // could gain their size in every reconcile.
  const cannotGrow = ({ desired, stored, fits }: Size) =>
    fits || desired <= (stored * limit) / totalBytes;
  const addsObject = parts.some(
    ({ resourceName: name }) =>
      name !== undefined && !call.observed.resources.has(name),
  );
  const mayPass = !addsObject && sizes.every(cannotGrow);
  if (!isTooLarge) {
    if (mayPass) return;
    throw refusal(
      `would have ${totalBytes} bytes of data with its existing objects`,
      `keep at most ${limit} bytes: first shrink or drop resources, and enlarge none`,
    );
  }
  const shrinks = dropsObject(call) || sizes.some(({ isSmaller }) => isSmaller);
  if (!mayPass || !shrinks) throw tooLarge();
}

/** A resource that the module added or modified, and whose object exists. */
interface Update {
  readonly addedBytes: number;
  /** The bytes that are not attributed to the module. */
  readonly platformBytes: number;
  readonly desired: Part;
  readonly stored: Part;
}

/** The module's share of an object, in bytes. */
interface Size {
  /** If the API server accepts the update. */
  readonly desired: number;
  /** If it does not. */
  readonly stored: number;
  /** Whether the update adds no field and lengthens no value. */
  readonly fits: boolean;
  readonly isSmaller: boolean;
}

function updateOf(
  { addedBytes, resourceName: name }: PlannedPart,
  { observed, original, returned }: LimitedCall,
): Update | undefined {
  if (name === undefined) return undefined;
  const [earlier, desired, stored] = [original, returned, observed].map(
    ({ resources }) => resources.get(name),
  );
  if (desired === undefined || stored === undefined) return undefined;
  return {
    addedBytes,
    platformBytes: earlier ? sizeOf(earlier) + PLATFORM_ALLOWANCE_BYTES : 0,
    desired: bodyOf(desired),
    stored: bodyOf(stored),
  };
}

/** An upper bound of {@link Size.stored} that needs no decoding. */
function maxStoredBytes({ stored, platformBytes }: Update): number {
  return Math.max(0, sizeOf(stored) - platformBytes);
}

function measure(update: Update): Size {
  const stored = contentOf(decodePart(update.stored, "an observed resource"));
  const returned = decodeReturned(update.desired, "a desired resource");
  const desired = contentOf(withStringData(returned, stored));
  const desiredBytes = encodeStruct(desired).length;
  const storedBytes = encodeStruct(stored).length;
  return {
    desired: Math.max(update.addedBytes, desiredBytes - update.platformBytes),
    stored: Math.max(0, storedBytes - update.platformBytes),
    fits: fitsIn(desired, stored),
    isSmaller: desiredBytes < storedBytes,
  };
}

/** An object without the metadata that Kubernetes and Crossplane write. */
function contentOf(object: JsonObject): JsonObject {
  const unreserved = (field: string) =>
    Object.fromEntries(
      Object.entries(objectAt(objectAt(object, "metadata"), field)).filter(
        ([key]) => !isReservedKey(key),
      ),
    );
  const metadata = {
    labels: unreserved("labels"),
    annotations: unreserved("annotations"),
  };
  return { ...object, metadata };
}

/**
 * Merges a Secret's `stringData` into `data`, as the API server does. Server-side apply never
 * removes the keys that were written this way, so the stored keys remain.
 */
function withStringData(desired: JsonObject, stored: JsonObject): JsonObject {
  const { stringData, ...rest } = desired;
  if (desired["kind"] !== "Secret" || !isJsonObject(stringData)) return desired;
  const encoded = Object.entries(stringData).map(
    ([key, value]): [string, JsonValue] => [
      key,
      typeof value === "string" ? Buffer.from(value).toString("base64") : value,
    ],
  );
  const data = {
    ...objectAt(stored, "data"),
    ...objectAt(desired, "data"),
    ...Object.fromEntries(encoded),
  };
  return { ...rest, data };
}

function fitsIn(desired: JsonValue, stored: JsonValue): boolean {
  if (typeof desired === "string")
    return (
      typeof stored === "string" &&
      Buffer.byteLength(desired) <= Buffer.byteLength(stored)
    );
  if (typeof stored !== typeof desired) return false;
  if (typeof desired !== "object" || desired === null) return true;
  // A list is read as an object with its indexes as keys.
  const fields = (stored ?? {}) as JsonObject;
  return Object.entries(desired).every(
    ([key, value]: [string, JsonValue]) =>
      Object.hasOwn(fields, key) && fitsIn(value, member(fields, key)),
  );
}

/** Whether the response omits one of the module's objects, which Crossplane then deletes. */
function dropsObject({ observed, returned, profile }: LimitedCall): boolean {
  return [...observed.resources.keys()].some(
    (name) =>
      name.startsWith(profile.namePrefix) && !returned.resources.has(name),
  );
}

function sum<T>(items: readonly T[], bytesOf: (item: T) => number): number {
  return items.reduce((total, item) => total + bytesOf(item), 0);
}
