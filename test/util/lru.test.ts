import * as fc from "fast-check";
import { LRUCache } from "lru-cache";
import { describe, expect, it } from "vitest";

import { entryLimit } from "../../src/util/lru.js";

describe("util/lru entryLimit", () => {
  it("keeps the same entries as the `max` option", async () => {
    const operation = fc.tuple(
      fc.constantFrom(
        (cache, key, value) => cache.set(key, value),
        (cache, key) => cache.get(key),
        (cache, key) => cache.memo(key),
        (cache, key) => cache.delete(key),
      ),
      fc.nat(7),
      fc.boolean(),
    );
    const operations = fc.array(operation, { maxLength: 100, size: "max" });

    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 5 }), operations, (max, steps) => {
        const growing = new LRUCache({
          ...entryLimit(max),
          memoMethod: String,
        });
        const preallocated = new LRUCache({ max, memoMethod: String });
        for (const [apply, key, value] of steps) {
          apply(growing, key, value);
          apply(preallocated, key, value);
          expect([...growing]).toEqual([...preallocated]);
        }
      }),
    );
  });
});
