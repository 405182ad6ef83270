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
import { member, objectAt, objectFrom } from "../../util/formats/json.js";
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
 * Limits the data that the module adds, both in this response and together with its existing
 * objects. A module that is already over the limit may still shrink or drop its objects.
 *
 * A response is decoded only if it is within the limit, or no larger than the observed objects.
 * @throws AdmissionError profile-refused; FunctionError wire-malformed
 */
export function limitAddedData(
  parts: readonly PlannedPart[],
  call: LimitedCall,
): void {
  const added = addedDataOf(parts, call);
  if (added.bytes > call.profile.limits.addedBytes)
    refuseUnlessShrinking(added, call);
  else limitWithExistingObjects(added, call);
}

/** Checks a response that exceeds the limit by itself. It must make progress towards the limit. */
function refuseUnlessShrinking(added: AddedData, call: LimitedCall): void {
  const limit = call.profile.limits.addedBytes;
  if (isShrinking(added, call)) return;
  throw profileRefusal(call.module, {
    rule: "limits.addedData",
    what: `added ${added.bytes} bytes of data`,
    fix: `add at most ${limit} bytes`,
  });
}

/** Whether the response drops or shrinks at least one object, and nothing can grow. */
function isShrinking(added: AddedData, call: LimitedCall): boolean {
  const limit = call.profile.limits.addedBytes;
  // These two checks come first, because they need no decoding.
  if (added.otherBytes > limit) return false;
  if (added.updates.some(exceedsStoredObject)) return false;

  const usage = measureUsage(added);
  if (canGrow(added, usage, limit)) return false;
  return dropsObject(call) || usage.sizes.some((size) => size.isSmaller);
}

/**
 * Checks a response that is within the limit by itself. The objects that remain after rejected
 * updates may still take it over the limit, and then nothing may grow.
 */
function limitWithExistingObjects(added: AddedData, call: LimitedCall): void {
  const limit = call.profile.limits.addedBytes;
  // This upper bound accepts most responses without decoding.
  if (added.bytes + sum(added.updates, maxStoredBytes) <= limit) return;

  const usage = measureUsage(added);
  if (usage.totalBytes <= limit) return;
  if (!canGrow(added, usage, limit)) return;
  throw profileRefusal(call.module, {
    rule: "limits.addedData",
    what: `would have ${usage.totalBytes} bytes of data with its existing objects`,
    fix: `keep at most ${limit} bytes: first shrink or drop resources, and enlarge none`,
  });
}

/**
 * Whether a module that is over the limit could store more data through this response. It cannot if
 * it creates no object, and each update either fits in the stored object or shrinks that object to
 * its proportional share of the limit.
 *
 * A smaller size alone is no proof of shrinking: the stored size includes defaults, so a module
 * could gain their size in every reconcile.
 */
function canGrow(added: AddedData, usage: Usage, limit: number): boolean {
  if (added.createsObject) return true;
  const isWithinShare = (size: Size): boolean =>
    size.desired <= (size.stored * limit) / usage.totalBytes;
  return !usage.sizes.every((size) => size.fits || isWithinShare(size));
}

/** What a response adds, as far as that is known without decoding it. */
interface AddedData {
  /** All bytes that the module added to the response. */
  readonly bytes: number;
  readonly updates: readonly Update[];
  /** The part of `bytes` outside the updates, such as new objects, the context and conditions. */
  readonly otherBytes: number;
  /** Whether the module added or modified a resource whose object does not exist yet. */
  readonly createsObject: boolean;
}

/** The module's data after the response, whichever updates the API server accepts. */
interface Usage {
  /** One size for each update. */
  readonly sizes: readonly Size[];
  /** The worst case, in which each object has the larger of its desired and stored size. */
  readonly totalBytes: number;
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

function addedDataOf(
  parts: readonly PlannedPart[],
  call: LimitedCall,
): AddedData {
  const bytes = sum(parts, (part) => part.addedBytes);
  const updates = parts.flatMap((part) => updateOf(part, call) ?? []);
  return {
    bytes,
    updates,
    otherBytes: bytes - sum(updates, (update) => update.addedBytes),
    createsObject: parts.some(
      ({ resourceName: name }) =>
        name !== undefined && !call.observed.resources.has(name),
    ),
  };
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

function exceedsStoredObject(update: Update): boolean {
  return update.addedBytes > maxStoredBytes(update);
}

/** Decodes the desired and the stored object of each update. */
function measureUsage({ updates, otherBytes }: AddedData): Usage {
  const sizes = updates.map(measure);
  const objectBytes = sum(sizes, (size) => Math.max(size.desired, size.stored));
  return { sizes, totalBytes: otherBytes + objectBytes };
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
    objectFrom(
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
  const data = objectFrom([
    ...Object.entries(objectAt(stored, "data")),
    ...Object.entries(objectAt(desired, "data")),
    ...encoded,
  ]);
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
