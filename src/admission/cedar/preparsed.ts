import type { StaticPolicySet } from "@cedar-policy/cedar-wasm";

import type { Cedar } from "./cedar.js";

/** An LRU cache of policy sets parsed inside Cedar. */
export interface PreparsedPolicies {
  /** Returns Cedar's ID for the policy with this hash; undefined if it is not cached. */
  idOf(hash: string): string | undefined;
  /** Parses and caches an already validated policy. Returns Cedar's ID for it. */
  keep(hash: string, policies: StaticPolicySet): string;
}

const maxPolicies = 16;

/**
 * Holds at most 16 policies. Cedar cannot delete a preparsed policy set, so a new policy reuses the
 * ID of the least recently used one.
 */
export function createPreparsedPolicies(cedar: Cedar): PreparsedPolicies {
  // Ordered from least to most recently used.
  const ids = new Map<string, string>();
  return {
    idOf(hash) {
      const id = ids.get(hash);
      if (id === undefined) return undefined;
      ids.delete(hash);
      ids.set(hash, id);
      return id;
    },
    keep(hash, policies) {
      const id = ids.get(hash) ?? freeId(ids);
      ids.delete(hash);
      const result = cedar.preparsePolicySet(id, { staticPolicies: policies });
      if (result.type === "failure")
        throw new Error("a validated policy failed to parse");
      ids.set(hash, id);
      return id;
    },
  };
}

function freeId(ids: Map<string, string>): string {
  if (ids.size < maxPolicies) return String(ids.size);
  const [[hash, id] = ["", "0"]] = ids;
  ids.delete(hash);
  return id;
}
