import type { PolicyJson } from "@cedar-policy/cedar-wasm";

import type { Cedar } from "../cedar.js";
import { cedarMessage } from "../cedar-message.js";

/** Converts one rule to Cedar's JSON format. */
export function jsonOf(cedar: Cedar, rule: string): PolicyJson {
  const result = cedar.policyToJson(rule);
  if (result.type === "success") return result.json;
  throw new Error(cedarMessage(result.errors, null));
}

/** Yields `whole` and every object nested in it. Iterative, because rules can nest deeply. */
export function* objectsIn(whole: unknown): Generator<object> {
  const unread = [whole];
  while (unread.length > 0) {
    const value = unread.pop();
    if (typeof value !== "object" || value === null) continue;
    yield value;
    // Push one at a time: spreading a large set could exceed the argument limit.
    for (const part of Object.values(value) as unknown[]) unread.push(part);
  }
}
