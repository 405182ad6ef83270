import { isDeepStrictEqual } from "node:util";

import type { DesiredChange, ObjectIdentity } from "../../admission/index.js";
import type { Part } from "../protobuf/same-struct.js";
import type { IdentityResolver } from "../state/identity.js";
import type { State } from "../state/state.js";
import { aliasedChanges, type NamedObject } from "./aliases.js";
import type { ComparisonOf } from "../state/resource-comparison.js";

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
  comparisonOf: ComparisonOf,
  identities: IdentityResolver,
): DesiredChange[] {
  const changes: DesiredChange[] = [];
  if (!comparisonOf(null)?.isUnchanged())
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
    if (old && comparisonOf(name)?.isUnchanged()) unchanged.push([name, old]);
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
