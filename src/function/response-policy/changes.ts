import { isDeepStrictEqual } from "node:util";

import type { DesiredChange, ObjectIdentity } from "../../admission/index.js";
import { FunctionError } from "../error.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import {
  piecesOf,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import type { ScannedRequest } from "../request.js";
import { aliasedChanges, type NamedObject } from "./aliases.js";
import type { IdentityResolver } from "./identity.js";
import { QuickCompare } from "./quick-compare.js";
import { sameResource } from "./resource.js";
import type { Part } from "./same-struct.js";

/** Field numbers of State. */
export const stateField = { composite: 1, resources: 2 } as const;

/** A desired or observed state with only its resource names decoded. */
export interface State {
  readonly composite: Part;
  readonly resources: ReadonlyMap<string, StateResource>;
}

export interface StateResource extends Part {
  /**
   * The resource's whole map entry, including tag and key. Copying it is faster than encoding it
   * again.
   */
  readonly field: WireRange;
}

/** The bytes of {@link StateResource.field}. */
export function entryBytesOf({ bytes, field }: StateResource): Uint8Array {
  return bytes.subarray(field.start, field.end);
}

/**
 * Locates the resources of a state. For duplicate names, the last entry wins without merging.
 * @param state the byte ranges of the State message
 * @throws FunctionError wire-malformed, also when there are more than `maxResources`
 */
export function readState(
  { bytes, pieces: state }: Part,
  maxResources = Infinity,
): State {
  const resources = new Map<string, StateResource>();
  let count = 0;
  for (const piece of state) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (
        reader.fieldNumber !== stateField.resources ||
        reader.wireType !== wireType.bytes
      )
        continue;
      if (++count > maxResources) {
        throw new FunctionError(
          "wire-malformed",
          `it has more than ${maxResources} desired resources`,
        );
      }
      const { key, values } = readMapEntry(bytes, reader.value());
      const field = { start: reader.start, end: reader.end };
      resources.set(key, { bytes, pieces: values, field });
    }
  }
  const composite = piecesOf(
    bytes,
    state,
    stateField.composite,
    "desired.composite",
  );
  return { composite: { bytes, pieces: composite }, resources };
}

const requestStates = new WeakMap<
  ScannedRequest,
  { observed?: State; desired?: State }
>();

/**
 * Reads a request's desired or observed state once, for both the restricted profile and the
 * response policy.
 * @throws FunctionError wire-malformed
 */
export function stateOf(
  request: ScannedRequest,
  name: "desired" | "observed",
): State {
  const states = requestStates.get(request) ?? {};
  requestStates.set(request, states);
  return (states[name] ??= readState({
    bytes: request.bytes,
    pieces: request[name],
  }));
}

/**
 * Compares two desired states by value, not by encoding. Returns the composite resource's change
 * first, then composed resources sorted by name, then changes to the same objects under other
 * names. Any difference in the composite resource is a `modify`, because it cannot be added or
 * removed.
 * @throws FunctionError wire-malformed
 */
export function changesBetween(
  before: State,
  after: State,
  identities: IdentityResolver,
): DesiredChange[] {
  const quick = new QuickCompare();
  const changes: DesiredChange[] = [];
  if (!sameResource(before.composite, after.composite, quick))
    changes.push({
      change: "modify",
      name: null,
      object: identities.composite,
    });
  const unchanged: [string, Part][] = [];
  const names = [...after.resources.keys()];
  for (const name of before.resources.keys())
    if (!after.resources.has(name)) names.push(name);
  for (const name of names.sort()) {
    const old = before.resources.get(name);
    const now = after.resources.get(name);
    if (old && now && sameResource(old, now, quick))
      unchanged.push([name, old]);
    else
      changes.push(
        ...changesOf(
          name,
          old && identities.desired(name, old),
          now && identities.desired(name, now),
          identities.observed(name),
        ),
      );
  }
  if (changes.length === 0) return changes;
  // Resolving an identity computes a hash, so resolve only the resources that may alias a changed
  // object.
  const observed = identities.observedNamed(
    new Set(changes.map(({ object }) => object.name)),
  );
  const objects: NamedObject[] = [
    { name: null, object: identities.composite },
    ...Array.from(observed, ([name, object]) => ({ name, object })),
    ...unchanged
      .filter(([name]) => observed.has(name) || !identities.isObserved(name))
      .map(([name, part]) => ({
        name,
        object: identities.desired(name, part),
      })),
    ...changes,
  ];
  return [...changes, ...aliasedChanges(changes, objects)];
}

/**
 * Lists the changes for one composition resource name whose resource differs between the two
 * states.
 */
function changesOf(
  name: string,
  old: ObjectIdentity | undefined,
  now: ObjectIdentity | undefined,
  observed: ObjectIdentity | undefined,
): DesiredChange[] {
  if (now === undefined)
    return old ? [{ change: "remove", name, object: old }] : [];
  if (old?.kind !== now.kind) {
    const changes: DesiredChange[] = [];
    // An old resource without a kind was never created, so there is nothing to remove.
    if (old && old.kind !== null)
      changes.push({ change: "remove", name, object: old });
    changes.push({ change: "add", name, object: now });
    // Crossplane tracks resources by composition resource name, so a kind change orphans the
    // observed object without deleting it.
    if (
      observed &&
      now.kind !== null &&
      observed.kind !== now.kind &&
      observed.kind !== old?.kind
    )
      changes.push({
        change: "remove",
        name,
        object: observed,
        replacedBy: now.kind,
      });
    return changes;
  }
  // Renaming a resource that has not been created yet modifies both the old and the new object.
  const objects = isDeepStrictEqual(old, now) ? [now] : [old, now];
  return objects.map((object) => ({ change: "modify", name, object }));
}
