import { describe, expect, it } from "vitest";

import { memoryBytesOf } from "../../../src/admission/manifest/manifest-cache.js";
import { readModuleManifest } from "../../../src/admission/manifest/read-manifest.js";
import { keptBytes } from "../../support/heap.js";

const times = (length, create) => Array.from({ length }, (_, at) => create(at));
const letter = (at) => String.fromCharCode(0x4e00 + at);
const patterns = (count, start) => ({
  propertyNames: {
    not: { anyOf: times(count, (at) => ({ pattern: start + letter(at) })) },
  },
});
const subschemas = (count, schema) => ({ allOf: times(count, () => schema) });

const SCHEMAS = {
  "short patterns": patterns(300, "ab"),
  "Unicode classes": patterns(110, String.raw`\pL\pL`),
  "patterns whose DFA grows with the config": patterns(110, "a.{8}"),
  "a pattern of many groups": patterns(1, "(a*)".repeat(270)),
  "empty subschemas": subschemas(20_000, {}),
  references: subschemas(4_000, { $ref: "#" }),
  "long pointers": {
    properties: { [letter(0).repeat(900)]: subschemas(5_000, {}) },
    not: { $ref: "#/properties/" + letter(0).repeat(900) },
  },
  "long addresses": {
    $id: `https://example.org/${"a".repeat(950)}/`,
    $defs: Object.fromEntries(times(1_000, (at) => [at, { $id: `d${at}` }])),
    allOf: times(1_000, (at) => ({ $ref: `d${at}` })),
  },
  "small enums": subschemas(4_000, { enum: [1] }),
  "one large enum": { enum: times(8_000, (at) => 10_000 + at) },
  dependencies: {
    $schema: "http://json-schema.org/draft-07/schema#",
    ...subschemas(2_000, { dependencies: { 1023: [] } }),
  },
};

/** Its key has many different sequences of a and b, each of which is a state of the DFA. */
const CONFIG = {
  [times(40, (at) => (at * 37 + 512).toString(2))
    .join("")
    .replace(/./gu, (bit) => "ab"[bit])]: true,
};

describe("a parsed module manifest", () => {
  it.each(Object.keys(SCHEMAS))("is charged for its %s", (name) => {
    const schema = SCHEMAS[name];
    const bytes = Buffer.from(JSON.stringify({ abi: 1, config: { schema } }));
    const use = () => {
      const parsed = readModuleManifest("layer", bytes);
      parsed.value.configSchema.check(CONFIG);
      return parsed;
    };
    const charged = memoryBytesOf(use(), bytes);

    expect(keptBytes(() => times(4, use))).toBeLessThan(4 * charged);
  });
});
