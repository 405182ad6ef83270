import { Ajv } from "ajv";
import { Ajv2020 } from "ajv/dist/2020.js";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import type { JsonValue } from "../../../src/util/formats/json.js";
import { compileConfigSchema } from "../../../src/admission/manifest/config-schema.js";

const LIMIT_EXCEEDED =
  "/: validation exceeds the step or depth limit for a module's schema";

describe("admission/manifest/config-schema", () => {
  it("charges each sort of a config's keys for their length", () => {
    const schema = compileConfigSchema({
      allOf: Array(20).fill({ patternProperties: {} }),
    });
    const withKeys = (prefix: string) =>
      Object.fromEntries(
        Array.from({ length: 90 }, (_, at) => [prefix + at, 1]),
      );

    expect(schema.check(withKeys("k".repeat(253)))).toBeNull();
    expect(schema.check(withKeys("k".repeat(15_000)))).toBe(LIMIT_EXCEEDED);
  });

  describe("invalid configs", () => {
    it.each<{
      name: string;
      schema: JsonValue;
      config: JsonValue;
      want: string;
    }>([
      {
        name: "a wrong type",
        schema: { properties: { greeting: { type: "string" } } },
        config: { greeting: 1 },
        want: "/greeting: got number, want string",
      },
      {
        name: "a value that matches none of several types",
        schema: { properties: { greeting: { type: ["string", "null"] } } },
        config: { greeting: true },
        want: "/greeting: got boolean, want string or null",
      },
      {
        name: "a fraction where an integer is expected",
        schema: { properties: { n: { type: "integer" } } },
        config: { n: 1.5 },
        want: "/n: got number, want integer",
      },
      {
        name: "a wrong root type",
        schema: { type: "array" },
        config: {},
        want: "/: got object, want array",
      },
      {
        name: "null where an object is expected",
        schema: { properties: { a: { type: "object" } } },
        config: { a: null },
        want: "/a: got null, want object",
      },
      {
        name: "a wrong type in a nested list",
        schema: { properties: { a: { items: { items: { type: "string" } } } } },
        config: { a: [[], ["x", []]] },
        want: "/a/1/1: got array, want string",
      },
      {
        name: "a missing property",
        schema: { required: ["a", "name"] },
        config: { a: 1 },
        want: '/: missing property "name"',
      },
      {
        name: "an additional property, at its parent object",
        schema: {
          properties: { greeting: { additionalProperties: false } },
        },
        config: { greeting: { greting: 1 } },
        want: '/greeting: additional property "greting" is not allowed',
      },
      {
        name: "an unevaluated property",
        schema: {
          allOf: [{ properties: { a: true } }],
          unevaluatedProperties: false,
        },
        config: { a: 1, b: 2 },
        want: '/: additional property "b" is not allowed',
      },
      {
        name: "an unevaluated item",
        schema: {
          properties: {
            a: { prefixItems: [true], unevaluatedItems: { type: "string" } },
          },
        },
        config: { a: [1, "x", 2] },
        want: "/a/2: got number, want string",
      },
      {
        name: "additional properties of a wrong type",
        schema: { additionalProperties: { type: "string" } },
        config: { a: "x", b: 1 },
        want: "/b: got number, want string",
      },
      {
        name: "a value outside an enum",
        schema: { properties: { a: { enum: ["a", "b", 1, null] } } },
        config: { a: "c" },
        want: '/a: value must be one of "a", "b", 1, null',
      },
      {
        name: "a value outside a long enum, listing the first 8",
        schema: { enum: [1, 2, 3, 4, 5, 6, 7, 8, { a: 1 }] },
        config: {},
        want: "/: value must be one of 1, 2, 3, 4, 5, 6, 7, 8, …",
      },
      {
        name: "a value outside a one-value enum",
        schema: { properties: { a: { enum: [true] } } },
        config: { a: "true" },
        want: "/a: value must be true",
      },
      {
        name: "a const mismatch",
        schema: { properties: { a: { const: "x" } } },
        config: { a: "y" },
        want: '/a: value must be "x"',
      },
      {
        name: "a mismatch with an object const",
        schema: { properties: { a: { const: { x: 1 } } } },
        config: { a: { x: 2 } },
        want: "/a: value must be an object",
      },
      {
        name: "a string that is too short",
        schema: { properties: { a: { minLength: 3 } } },
        config: { a: "😀a" },
        want: "/a: expected at least 3 characters, got 2",
      },
      {
        name: "a string that is too long",
        schema: { properties: { a: { maxLength: 1 } } },
        config: { a: "ab" },
        want: "/a: expected at most 1 character, got 2",
      },
      {
        name: "a pattern mismatch",
        schema: { properties: { a: { pattern: "^[a-z]+$" } } },
        config: { a: "A" },
        want: '/a: does not match pattern "^[a-z]+$"',
      },
      {
        name: "too few items",
        schema: { properties: { a: { minItems: 1 } } },
        config: { a: [] },
        want: "/a: expected at least 1 item, got 0",
      },
      {
        name: "too many items",
        schema: { properties: { a: { maxItems: 2 } } },
        config: { a: [1, 2, 3] },
        want: "/a: expected at most 2 items, got 3",
      },
      {
        name: "too few properties",
        schema: { minProperties: 1 },
        config: {},
        want: "/: expected at least 1 property, got 0",
      },
      {
        name: "too many properties",
        schema: { maxProperties: 0 },
        config: { a: 1 },
        want: "/: expected at most 0 properties, got 1",
      },
      {
        name: "duplicate items",
        schema: { properties: { a: { uniqueItems: true } } },
        config: { a: [{ x: 1, y: [2] }, 1, { y: [2], x: 1 }] },
        want: "/a: items 0 and 2 are equal",
      },
      {
        name: "a number too small",
        schema: { properties: { a: { minimum: 1 } } },
        config: { a: 0.5 },
        want: "/a: expected at least 1, got 0.5",
      },
      {
        name: "a number too large",
        schema: { properties: { a: { maximum: 1 } } },
        config: { a: 2 },
        want: "/a: expected at most 1, got 2",
      },
      {
        name: "a number equal to exclusiveMinimum",
        schema: { properties: { a: { exclusiveMinimum: 1 } } },
        config: { a: 1 },
        want: "/a: expected more than 1, got 1",
      },
      {
        name: "a number equal to exclusiveMaximum",
        schema: { properties: { a: { exclusiveMaximum: 1 } } },
        config: { a: 1 },
        want: "/a: expected less than 1, got 1",
      },
      {
        name: "a multipleOf violation",
        schema: { properties: { a: { multipleOf: 0.1 } } },
        config: { a: 0.35 },
        want: "/a: expected a multiple of 0.1, got 0.35",
      },
      {
        name: "an integer above 2^53 with the exact digits of its double",
        schema: { properties: { a: { maximum: 10 } } },
        config: { a: Number("9123456789012345678") },
        want: "/a: expected at most 10, got 9123456789012345856",
      },
      {
        name: "a missing dependentRequired property",
        schema: { dependentRequired: { a: ["b"] } },
        config: { a: 1 },
        want: '/: missing property "b", which "a" needs',
      },
      {
        name: "an invalid property name",
        schema: { propertyNames: { pattern: "^[a-z]$" } },
        config: { a: 1, B: 2 },
        want: '/: property name "B": does not match pattern "^[a-z]$"',
      },
      {
        name: 'no item that matches "contains"',
        schema: { properties: { a: { contains: { type: "string" } } } },
        config: { a: [1] },
        want: "/a: expected at least 1 item matching contains, got 0",
      },
      {
        name: 'too many items that match "contains"',
        schema: {
          properties: { a: { contains: { type: "string" }, maxContains: 1 } },
        },
        config: { a: ["a", "b"] },
        want: "/a: expected at most 1 item matching contains, got 2",
      },
      {
        name: "an anyOf failure with its closest alternative",
        schema: {
          properties: {
            a: {
              anyOf: [
                { type: "string" },
                { properties: { b: { type: "string" } } },
                { properties: { b: { type: "null" } } },
              ],
            },
          },
        },
        config: { a: { b: 1 } },
        want: "/a: no schema of anyOf matches: /a/b: got number, want string",
      },
      {
        name: "a oneOf without a match",
        schema: { properties: { a: { oneOf: [{ type: "string" }] } } },
        config: { a: 1 },
        want: "/a: no schema of oneOf matches: /a: got number, want string",
      },
      {
        name: "a oneOf with two matches",
        schema: { properties: { a: { oneOf: [false, true, {}] } } },
        config: { a: 1 },
        want: "/a: schemas 1 and 2 of oneOf both match",
      },
      {
        name: 'a value that matches "not"',
        schema: { properties: { a: { not: { type: "string" } } } },
        config: { a: "x" },
        want: "/a: matches the schema of not",
      },
      {
        name: "a failure in the else branch",
        schema: {
          if: { properties: { kind: { const: "a" } } },
          then: { required: ["x"] },
          else: { required: ["y"] },
        },
        config: { kind: "b" },
        want: '/: missing property "y"',
      },
      {
        name: "a property whose schema is false",
        schema: { properties: { a: false } },
        config: { a: 1 },
        want: "/a: no value is allowed here",
      },
      {
        name: "a JSON pointer with escapes",
        schema: { additionalProperties: { type: "string" } },
        config: { "a/b~c": 1 },
        want: "/a~1b~0c: got number, want string",
      },
    ])("reports $name", ({ schema, config, want }) => {
      expect(compileConfigSchema(schema).check(config)).toBe(want);
    });

    it("reports a failure on one line of at most 300 characters, without config values", () => {
      const name = `\n\u001b[31m\u202e"${"😀\u0000".repeat(1000)}`;
      const value = "secret ".repeat(10_000);
      const schemas = [
        { additionalProperties: false },
        { additionalProperties: { type: "number" } },
        { additionalProperties: { pattern: "^x" } },
        { additionalProperties: { maxLength: 1 } },
        { propertyNames: { maxLength: 1 } },
        { required: [`${name}x`] },
        { const: name },
        { anyOf: [{ anyOf: [{ const: name }, { maxProperties: 0 }] }] },
        { additionalProperties: { enum: [name, name, name, name, name] } },
      ];

      for (const schema of schemas) {
        const message = compileConfigSchema(schema).check({ [name]: value });
        expect(message).toMatch(/^[\x20-\x7e\u{1f600}…]{1,300}$/u);
        expect(message).not.toContain("secret");
      }
    });

    it("reports the same failure regardless of the config's field order", async () => {
      const check = checkerOf({
        patternProperties: { "^p": { type: "string" } },
        propertyNames: { maxLength: 3 },
        additionalProperties: { enum: [1] },
      });
      const fields = fc.uniqueArray(
        fc.tuple(fc.constantFrom("p", "pa", "a", "b", "long"), fc.nat(2)),
        { selector: ([name]) => name },
      );

      await fc.assert(
        fc.property(fields, (entries) => {
          const forward = check(Object.fromEntries(entries));
          const backward = check(Object.fromEntries(entries.toReversed()));
          expect(backward).toBe(forward);
        }),
      );
    });
  });

  describe("valid configs", () => {
    it.each<{ name: string; schema: JsonValue; config: JsonValue }>([
      {
        name: "any config when the schema is true",
        schema: true,
        config: { a: 1 },
      },
      {
        name: "any config when the schema is {}",
        schema: {},
        config: { a: 1 },
      },
      {
        name: "an integer written with a decimal point",
        schema: { type: "integer" },
        config: 1.0,
      },
      {
        name: "null where a property may be null",
        schema: { properties: { a: { type: ["string", "null"] } } },
        config: { a: null },
      },
      {
        name: "an integer above 2^53",
        schema: { properties: { id: { type: "integer", maximum: 2 ** 63 } } },
        config: { id: Number("9007199254740993") },
      },
      {
        name: "0.3 as a multiple of 0.1",
        schema: { multipleOf: 0.1 },
        config: 0.3,
      },
      {
        name: "-0 as 0",
        schema: { const: 0 },
        config: -0,
      },
      {
        name: "a string that does not match its format",
        schema: { properties: { a: { format: "uri" }, b: { format: "own" } } },
        config: { a: "no uri", b: "x" },
      },
      {
        name: "annotations",
        schema: {
          $schema: "https://json-schema.org/draft/2020-12/schema",
          $id: "https://example.com/config",
          $comment: "x",
          title: "Config",
          description: "What it is for",
          default: {},
          examples: [{}],
          deprecated: true,
          readOnly: true,
          writeOnly: false,
          contentEncoding: "base64",
          contentMediaType: "text/plain",
          contentSchema: { anything: "goes" },
        },
        config: {},
      },
      {
        name: "then and else without if",
        schema: { then: false, else: false },
        config: {},
      },
      {
        name: "minContains 0",
        schema: { contains: { type: "string" }, minContains: 0 },
        config: [1],
      },
      {
        name: "items of another type after prefixItems",
        schema: { prefixItems: [{ type: "string" }], items: { type: "null" } },
        config: ["x", null],
      },
      {
        name: "properties that any matching anyOf alternative evaluated",
        schema: {
          anyOf: [{ properties: { a: true } }, { properties: { b: true } }],
          unevaluatedProperties: false,
        },
        config: { a: 1, b: 2 },
      },
      {
        name: 'items evaluated by the "contains" keyword',
        schema: { contains: { type: "string" }, unevaluatedItems: false },
        config: ["a", "b"],
      },
      {
        name: "a config without own properties named like those of Object.prototype",
        schema: {
          properties: { constructor: { type: "string" }, toString: false },
          dependentRequired: { valueOf: ["x"] },
        },
        config: {},
      },
    ])("accepts $name", ({ schema, config }) => {
      expect(compileConfigSchema(schema).check(config)).toBeNull();
    });

    it("accepts an object without prototype", () => {
      const config = Object.assign(Object.create(null) as object, { a: "x" });

      const check = checkerOf({
        type: "object",
        properties: { a: { type: "string" } },
        additionalProperties: false,
      });

      expect(check(config as JsonValue)).toBeNull();
    });
  });

  it.each(["__proto__", "constructor", "toString", "hasOwnProperty"])(
    "treats %s as an ordinary property name",
    (name) => {
      const json = (text: string) =>
        JSON.parse(text.replaceAll("NAME", name)) as JsonValue;
      const check = checkerOf(
        json(
          '{"properties": {"NAME": {"type": "string"}}, "required": ["NAME"], "additionalProperties": false}',
        ),
      );

      expect(check({})).toBe(`/: missing property "${name}"`);
      expect(check(json('{"NAME": 1}'))).toBe(
        `/${name}: got number, want string`,
      );
      expect(check(json('{"NAME": "x"}'))).toBeNull();
      expect(
        compileConfigSchema({ additionalProperties: false }).check(
          json('{"NAME": 1}'),
        ),
      ).toBe(`/: additional property "${name}" is not allowed`);
    },
  );

  it("applies each of several patterns to its own property", () => {
    const check = checkerOf({
      properties: { a: { pattern: "^a+$" }, b: { pattern: "^b+$" } },
      patternProperties: { "^x": { type: "string" }, "^y": { type: "number" } },
    });

    expect(check({ a: "aa", b: "bb", x1: "x", y1: 1 })).toBeNull();
    expect(check({ a: "bb" })).toBe('/a: does not match pattern "^a+$"');
    expect(check({ b: "aa" })).toBe('/b: does not match pattern "^b+$"');
    expect(check({ x1: 1 })).toBe("/x1: got number, want string");
    expect(check({ y1: "x" })).toBe("/y1: got string, want number");
  });

  describe("format warnings", () => {
    const text = (format: string) => ({ type: "string", format });

    it("are reported for mismatching strings, which remain valid", () => {
      const schema = compileConfigSchema({
        properties: { homepage: text("uri"), host: text("hostname") },
        additionalProperties: text("of my own"),
      });
      const config = { homepage: "example", host: "a.example", other: "x" };

      expect(schema.check(config)).toBeNull();
      expect(schema.warnings(config)).toEqual([
        '/homepage: does not match format "uri"',
      ]);
      expect(schema.warnings({ homepage: "https://example.com" })).toEqual([]);
    });

    it.each<{ name: string; schema: JsonValue; config: JsonValue }>([
      {
        name: "another alternative matches",
        schema: { anyOf: [text("ipv4"), text("ipv6")] },
        config: "::1",
      },
      {
        name: "another alternative matches and unevaluatedProperties evaluates them all",
        schema: {
          anyOf: [text("ipv4"), text("ipv6")],
          unevaluatedProperties: false,
        },
        config: "::1",
      },
      {
        name: "the format is in an alternative that does not match",
        schema: { anyOf: [{ ...text("uri"), maxLength: 1 }, text("ipv6")] },
        config: "::1",
      },
      {
        name: 'the format is in an "if" condition',
        schema: { if: text("uri"), then: { minLength: 1 } },
        config: "x",
      },
      {
        name: 'the format is in "contains"',
        schema: { contains: text("uri") },
        config: ["x", "https://example.com"],
      },
      {
        name: 'the format is in "propertyNames"',
        schema: { propertyNames: text("uri") },
        config: { a: 1 },
      },
      {
        name: "the value is not a string",
        schema: { format: "uri" },
        config: 1,
      },
    ])("are not reported when $name", ({ schema, config }) => {
      expect(compileConfigSchema(schema).warnings(config)).toEqual([]);
    });

    it("are limited to ten", () => {
      const { warnings } = compileConfigSchema({ items: text("uuid") });

      expect(warnings(Array<string>(50).fill("x"))).toHaveLength(10);
    });

    it("are skipped when collecting them exceeds the step limit", () => {
      const schema = compileConfigSchema({ items: text("uri") });
      const config = Array<string>(1000).fill("x".repeat(10_000));

      expect(schema.check(config)).toBeNull();
      expect(schema.warnings(config)).toEqual([]);
    });
  });

  describe("$ref", () => {
    it("resolves to any subschema in the document", () => {
      const check = checkerOf({
        $defs: { "a/b c": { type: "string" } },
        definitions: { old: { type: "null" } },
        properties: {
          a: { $ref: "#/$defs/a~1b%20c" },
          b: { $ref: "#/properties/a" },
          c: { $ref: "#/definitions/old" },
          d: { $ref: "#/allOf/0/then" },
          e: { $ref: "#" },
        },
        allOf: [{ then: { type: "number" } }],
      });

      expect(
        check({ a: "x", b: "x", c: null, d: 1, e: { a: "x" } }),
      ).toBeNull();
      expect(check({ a: 1 })).toBe("/a: got number, want string");
      expect(check({ b: 1 })).toBe("/b: got number, want string");
      expect(check({ c: 1 })).toBe("/c: got number, want null");
      expect(check({ d: "x" })).toBe("/d: got string, want number");
      expect(check({ e: { e: { a: 1 } } })).toBe(
        "/e/e/a: got number, want string",
      );
    });

    it("applies together with its sibling keywords", () => {
      const check = checkerOf({
        $defs: { text: { type: "string" } },
        properties: { a: { $ref: "#/$defs/text", minLength: 2 } },
      });

      expect(check({ a: "x" })).toBe(
        "/a: expected at least 2 characters, got 1",
      );
      expect(check({ a: 1 })).toBe("/a: got number, want string");
    });

    it.each([
      { ref: "https://example.com/schema.json" },
      { ref: "other.json#/$defs/a" },
      { ref: "#name" },
      { ref: "#/%zz" },
      { ref: "" },
    ])("is refused for $ref", ({ ref }) => {
      expect(() =>
        compileConfigSchema({ properties: { a: { $ref: ref } } }),
      ).toThrow(
        `config.schema/properties/a/$ref: expected a reference within this schema, such as "#/$defs/name", got "${ref}"`,
      );
    });

    it.each([
      "#/$defs/none",
      "#/properties",
      "#/properties/a/enum/0",
      "#/properties/a/contentSchema",
      "#/__proto__",
      "#/",
    ])("is refused for %s, which is not a schema", (ref) => {
      const schema = {
        properties: { a: { enum: [{}], contentSchema: {} }, b: { $ref: ref } },
      };

      expect(() => compileConfigSchema(schema)).toThrow(
        `config.schema/properties/b/$ref: there is no schema at "${ref}"`,
      );
    });
  });

  describe("invalid schemas", () => {
    it.each<{ name: string; schema: JsonValue; want: string | RegExp }>([
      {
        name: "a list as its root",
        schema: [],
        want: "config.schema: expected a schema, got a list",
      },
      {
        name: "a misspelled keyword",
        schema: { properties: { a: { tipe: "string" } } },
        want: 'config.schema/properties/a: unknown keyword "tipe", did you mean "type"',
      },
      {
        name: "an unknown keyword",
        schema: { "x-own": 1 },
        want: 'config.schema: unknown keyword "x-own"',
      },
      {
        name: "__proto__ as keyword",
        schema: JSON.parse('{"__proto__": {"type": "string"}}') as JsonValue,
        want: 'config.schema: unknown keyword "__proto__"',
      },
      {
        name: "nullable",
        schema: { properties: { a: { type: "string", nullable: true } } },
        want: 'config.schema/properties/a: keyword "nullable" is not supported: add "null" to type',
      },
      {
        name: "an anchor",
        schema: { $defs: { a: { $anchor: "a" } } },
        want: 'config.schema/$defs/a: keyword "$anchor" is not supported: name the schema by its JSON pointer',
      },
      {
        name: "a dynamic reference",
        schema: { $dynamicRef: "#a" },
        want: 'config.schema: keyword "$dynamicRef" is not supported: use $ref',
      },
      {
        name: "a draft other than 2020-12",
        schema: { $schema: "http://json-schema.org/draft-07/schema#" },
        want: 'config.schema/$schema: expected "https://json-schema.org/draft/2020-12/schema", got "http://json-schema.org/draft-07/schema#"',
      },
      {
        name: "a nested $schema",
        schema: { items: { $schema: "x" } },
        want: "config.schema/items: $schema is supported at the root only",
      },
      {
        name: "a nested $id, which would change how references resolve",
        schema: { items: { $id: "https://example.com/x" } },
        want: /^config\.schema\/items: \$id .* root only$/,
      },
      {
        name: "an $id that is not a string",
        schema: { $id: 1 },
        want: "config.schema/$id: expected a string, got 1",
      },
      {
        name: "an unknown type",
        schema: { type: ["string", "text"] },
        want: "config.schema/type: expected one or more of null, boolean, object, array, number, integer, string, got a list",
      },
      {
        name: "an empty type list",
        schema: { type: [] },
        want: "config.schema/type: expected one or more of null, boolean, object, array, number, integer, string, got a list",
      },
      {
        name: "a type that is not a string",
        schema: { type: 1 },
        want: "config.schema/type: expected a list of strings, got 1",
      },
      {
        name: "an enum that is not a list",
        schema: { enum: "a" },
        want: 'config.schema/enum: expected a list, got "a"',
      },
      {
        name: "a negative count",
        schema: { minLength: -1 },
        want: "config.schema/minLength: expected a non-negative integer, got -1",
      },
      {
        name: "a fractional count",
        schema: { maxItems: 0.5 },
        want: "config.schema/maxItems: expected a non-negative integer",
      },
      {
        name: "a minimum that is a string",
        schema: { minimum: "1" },
        want: 'config.schema/minimum: expected a number, got "1"',
      },
      {
        name: "multipleOf 0",
        schema: { multipleOf: 0 },
        want: "config.schema/multipleOf: expected a number above 0, got 0",
      },
      {
        name: "uniqueItems that is not a boolean",
        schema: { uniqueItems: 1 },
        want: "config.schema/uniqueItems: expected true or false, got 1",
      },
      {
        name: "required that is a boolean",
        schema: { properties: { a: { required: true } } },
        want: "config.schema/properties/a/required: expected a list of strings, got true",
      },
      {
        name: "required with a non-string item",
        schema: { required: [1] },
        want: "config.schema/required: expected a list of strings, got a list",
      },
      {
        name: "properties that are a list",
        schema: { properties: [] },
        want: "config.schema/properties: expected an object, got a list",
      },
      {
        name: "a property that is not a schema",
        schema: { properties: { "a/b": "string" } },
        want: 'config.schema/properties/a~1b: expected a schema, got "string"',
      },
      {
        name: "the list form of items from earlier drafts",
        schema: { items: [{}] },
        want: "config.schema/items: expected a schema, got a list",
      },
      {
        name: "an empty anyOf",
        schema: { anyOf: [] },
        want: "config.schema/anyOf: expected a list of at least one schema, got a list",
      },
      {
        name: '"then" that is not a schema',
        schema: { then: 1 },
        want: "config.schema/then: expected a schema, got 1",
      },
      {
        name: "minContains that is not an integer",
        schema: { minContains: "1" },
        want: "config.schema/minContains: expected a non-negative integer",
      },
      {
        name: "dependentRequired that is not a list",
        schema: { dependentRequired: { a: "b" } },
        want: 'config.schema/dependentRequired/a: expected a list of strings, got "b"',
      },
      {
        name: "a pattern with lookahead",
        schema: { properties: { a: { pattern: "^(?!x)" } } },
        want: 'config.schema/properties/a/pattern: cannot compile the pattern "^(?!x)": invalid or unsupported',
      },
      {
        name: "a pattern that is not a string",
        schema: { pattern: 1 },
        want: "config.schema/pattern: expected a string, got 1",
      },
      {
        name: "an invalid pattern in patternProperties",
        schema: { patternProperties: { "(": true } },
        want: 'config.schema/patternProperties/(: cannot compile the pattern "(": ',
      },
      {
        name: "a $ref that is not a string",
        schema: { $ref: 1 },
        want: "config.schema/$ref: expected a string, got 1",
      },
    ])("refuses to publish a schema with $name", ({ schema, want }) => {
      expect(() => compileConfigSchema(schema, "publish")).toThrow(want);
    });
  });

  describe("for the schema of an already published module", () => {
    it("ignores unknown keywords", () => {
      const check = checkerOf({
        "x-own": { type: "nothing" },
        properties: {
          a: {
            type: "string",
            example: "x",
            nullable: true,
            xml: {},
            id: "a",
            $async: true,
            $vocabulary: {},
            additionalItems: false,
          },
        },
      });

      expect(check({ a: "x" })).toBeNull();
      expect(check({ a: null })).toBe("/a: got null, want string");
    });

    it("supports draft-07 and its keyword semantics", () => {
      const check = checkerOf({
        $schema: "http://json-schema.org/draft-07/schema#",
        $ref: "#/definitions/config",
        required: ["ignored, as all beside $ref"],
        definitions: {
          config: {
            properties: {
              pair: {
                items: [{ type: "string" }, { type: "number" }],
                additionalItems: false,
              },
              list: { items: { type: "string" }, additionalItems: false },
            },
            dependencies: { a: ["b"], b: { required: ["c"] } },
            dependentRequired: { pair: ["unknown to draft-07"] },
          },
        },
      });

      expect(check({ pair: ["x", 1], list: ["x", "y"] })).toBeNull();
      expect(check({ pair: [1] })).toBe("/pair/0: got number, want string");
      expect(check({ pair: ["x", 1, 2] })).toBe(
        "/pair/2: no value is allowed here",
      );
      expect(check({ a: 1 })).toBe('/: missing property "b", which "a" needs');
      expect(check({ a: 1, b: 1 })).toBe('/: missing property "c"');
    });

    it.each([
      "http://json-schema.org/draft-06/schema#",
      "http://json-schema.org/draft-07/schema",
      "https://json-schema.org/draft/2019-09/schema",
      "https://json-schema.org/draft/2020-12/schema",
    ])("accepts the draft %s, also in a subschema", ($schema) => {
      const check = checkerOf({
        $schema,
        properties: { a: { $schema, type: "string" } },
      });

      expect(check({ a: 1 })).toBe("/a: got number, want string");
    });

    it("supports $id and $anchor", () => {
      const check = checkerOf({
        $id: "https://example.com/config",
        $defs: {
          text: { $anchor: "text", type: "string" },
          size: {
            $id: "sizes/size.json",
            $defs: { unit: { $anchor: "text", enum: ["MB"] } },
            properties: {
              unit: { $ref: "#text" },
              same: { $ref: "#/$defs/unit" },
              next: { $ref: "#" },
            },
          },
        },
        properties: {
          a: { $ref: "#text" },
          b: { $ref: "sizes/size.json" },
          c: { $ref: "https://example.com/sizes/size.json#text" },
          d: { $ref: "config#/$defs/text" },
        },
      });

      expect(
        check({ a: "x", b: { next: { unit: "MB" } }, c: "MB", d: "x" }),
      ).toBeNull();
      expect(check({ a: 1 })).toBe("/a: got number, want string");
      expect(check({ b: { unit: "x" } })).toBe('/b/unit: value must be "MB"');
      expect(check({ b: { same: "x" } })).toBe('/b/same: value must be "MB"');
      expect(check({ b: { next: { unit: "x" } } })).toBe(
        '/b/next/unit: value must be "MB"',
      );
      expect(check({ c: "x" })).toBe('/c: value must be "MB"');
      expect(check({ d: 1 })).toBe("/d: got number, want string");
    });

    it("accepts a draft-07 anchor or a JSON pointer as $id", () => {
      const check = checkerOf({
        $schema: "http://json-schema.org/draft-07/schema#",
        definitions: { text: { $id: "#text", type: "string" } },
        properties: {
          a: { $ref: "#text" },
          b: { $id: "#/properties/b", type: "string" },
          c: { $id: "#/properties/b", type: "string" },
        },
      });

      expect(check({ a: "x", b: "x" })).toBeNull();
      expect(check({ a: 1 })).toBe("/a: got number, want string");
    });

    it.each<{ name: string; schema: JsonValue; want: string | RegExp }>([
      {
        name: "an unknown draft",
        schema: { $schema: "http://json-schema.org/draft-04/schema#" },
        want: 'config.schema/$schema: expected draft 2020-12, 2019-09, 07 or 06 of JSON Schema, got "http://json-schema.org/draft-04/schema#"',
      },
      {
        name: "two different drafts in one document",
        schema: {
          items: { $schema: "http://json-schema.org/draft-07/schema#" },
        },
        want: "config.schema/items/$schema: expected the draft of the schema around it",
      },
      {
        name: "a dynamic reference",
        schema: { $dynamicRef: "#a" },
        want: 'config.schema: keyword "$dynamicRef" is not supported: use $ref',
      },
      {
        name: "the list form of items in draft 2020-12",
        schema: { items: [{}] },
        want: "config.schema/items: expected a schema, got a list",
      },
      {
        name: "additionalItems next to prefixItems",
        schema: { prefixItems: [{}], additionalItems: false },
        want: "config.schema/additionalItems: use items beside prefixItems",
      },
      {
        name: "a duplicate $anchor",
        schema: { $anchor: "a", items: { $anchor: "a" } },
        want: "config.schema/items/$anchor: another schema has the same name",
      },
      {
        name: "a nested $id that is not a URL",
        schema: { items: { $id: "https://[" } },
        want: 'config.schema/items/$id: expected a URL without fragment, got "https://["',
      },
      {
        name: "an $id that is too long",
        schema: { $id: `https://a.example/${"s".repeat(1007)}` },
        want: "config.schema/$id: it resolves to a URL of 1025 characters, expected at most 1024",
      },
      {
        name: "an $id that is too long with its base",
        schema: {
          $id: `https://a.example/${"s".repeat(1000)}/`,
          items: { $id: "nested.json" },
        },
        want: "config.schema/items/$id: it resolves to a URL of 1030 characters, expected at most 1024",
      },
      {
        name: "a duplicate $id",
        schema: { $id: "https://a.example/", items: { $id: "/" } },
        want: "config.schema/items/$id: another schema has the same $id",
      },
      {
        name: "a $ref to an anchor that is out of scope",
        schema: { $ref: "#a", $defs: { a: { $id: "b", $anchor: "a" } } },
        want: /^config\.schema\/\$ref: expected a reference .*, got "#a"$/,
      },
      {
        name: "a $ref to another document",
        schema: { $id: "https://a.example/b", $ref: "c" },
        want: /^config\.schema\/\$ref: expected a reference .*, got "c"$/,
      },
    ])("refuses $name", ({ schema, want }) => {
      expect(() => compileConfigSchema(schema)).toThrow(want);
    });
  });

  it("compares a large list with a scalar enum without serializing it", () => {
    const config = Array<number>(200_000).fill(1);

    expect(checkerOf({ enum: ["a", 1] })(config)).toBe(
      '/: value must be one of "a", 1',
    );
  });

  it("compiles const and enum values as large as a manifest", () => {
    const value = nested(60, Array<JsonValue>(20_000).fill({}));

    expect(checkerOf({ const: value, enum: [value] })(1)).toBe(
      "/: value must be an object",
    );
  });

  it("refuses a pointer longer than 1024 characters", () => {
    const named = (name: string): JsonValue => ({ $defs: { [name]: {} } });

    expect(checkerOf(named("n".repeat(1017)))({})).toBeNull();
    expect(() => compileConfigSchema(named("n".repeat(1018)))).toThrow(
      /^config\.schema\/\$defs\/n{100,200}…: its JSON pointer is longer than 1024 characters$/,
    );
  });

  describe("the step and depth limits", () => {
    const twice = (schema: JsonValue) => ({ anyOf: [schema, schema] });
    const doubling = Object.fromEntries(
      Array.from({ length: 40 }, (_, n) => [
        `a${String(n)}`,
        { allOf: Array(2).fill({ $ref: `#/$defs/a${String(n + 1)}` }) },
      ]),
    );

    it.each<{ name: string; schema: JsonValue; config: JsonValue }>([
      {
        name: "a schema that refers to itself",
        schema: { $ref: "#" },
        config: {},
      },
      {
        name: "a schema that refers to itself twice",
        schema: twice({ $ref: "#" }),
        config: {},
      },
      {
        name: "a schema that negates itself",
        schema: { not: { $ref: "#" } },
        config: {},
      },
      {
        name: "self-reference through propertyNames and if",
        schema: {
          propertyNames: { $ref: "#" },
          dependentSchemas: {},
          if: { $ref: "#" },
        },
        config: { a: 1 },
      },
      {
        name: "branching at every level of the config",
        schema: twice({
          required: ["a"],
          properties: { a: { $ref: "#" }, b: false },
        }),
        config: nested(30, { b: 1 }),
      },
      {
        name: "branching at every level of the schema",
        schema: {
          $ref: "#/$defs/a0",
          $defs: { ...doubling, a40: { type: "object" } },
        },
        config: {},
      },
      {
        name: "branching with unevaluatedProperties",
        schema: {
          $ref: "#/$defs/a0",
          $defs: { ...doubling, a40: { properties: { a: true } } },
          unevaluatedProperties: false,
        },
        config: { a: 1 },
      },
      {
        name: "a deeply nested config",
        schema: { properties: { a: { $ref: "#" } } },
        config: nested(10_000, {}),
      },
      {
        name: "a deeply nested item under uniqueItems",
        schema: { properties: { a: { uniqueItems: true } } },
        config: { a: [nested(10_000, {})] },
      },
      {
        name: "a deeply nested config under const",
        schema: { const: { a: {} } },
        config: nested(10_000, {}),
      },
      {
        name: "too many items",
        schema: { items: { type: "number" } },
        config: Array<number>(200_000).fill(1),
      },
      {
        name: "too many properties",
        schema: {
          additionalProperties: false,
          patternProperties: { "": true },
        },
        config: Object.fromEntries(
          Array.from({ length: 100_000 }, (_, n) => [`a${String(n)}`, 1]),
        ),
      },
      {
        name: "too many items under uniqueItems",
        schema: { uniqueItems: true },
        config: Array.from({ length: 200_000 }, (_, n) => n),
      },
      {
        name: "too many strings under maxLength",
        schema: { items: { maxLength: 1000 } },
        config: Array<string>(10_000).fill("x".repeat(1000)),
      },
      {
        name: "a large pattern on a long string",
        schema: { pattern: "[ab]*a[ab]{900}$" },
        config: "ab".repeat(50_000),
      },
    ])("stop validation for $name", ({ schema, config }) => {
      expect(compileConfigSchema(schema).check(config)).toBe(LIMIT_EXCEEDED);
    });

    it("allow realistic large configs", () => {
      const check = checkerOf({
        type: "object",
        additionalProperties: {
          type: "object",
          required: ["name"],
          properties: {
            name: {
              type: "string",
              minLength: 1,
              pattern: "^[a-z0-9-]{1,63}$",
            },
            size: { type: "integer", minimum: 1 },
            tags: {
              type: "array",
              items: { type: "string" },
              uniqueItems: true,
            },
          },
          additionalProperties: false,
        },
      });
      const field = { name: "database-1", size: 3, tags: ["a", "b"] };

      expect(
        check(
          Object.fromEntries(
            Array.from({ length: 1000 }, (_, n) => [`f${String(n)}`, field]),
          ),
        ),
      ).toBeNull();
      expect(
        compileConfigSchema({ properties: { a: { $ref: "#" } } }).check(
          nested(100, {}),
        ),
      ).toBeNull();
    });
  });

  it.each<{
    name: string;
    schema: JsonValue;
    config: JsonValue;
    isRefused: boolean;
  }>([
    {
      name: 'refuses a property that only a failed "if" evaluates',
      schema: {
        if: { properties: { a: { const: 1 } } },
        then: { minProperties: 1 },
        else: { minProperties: 1 },
        unevaluatedProperties: false,
      },
      config: { a: 2 },
      isRefused: true,
    },
    {
      name: "refuses a property that only a failed anyOf alternative evaluates",
      schema: {
        items: {
          anyOf: [
            {
              properties: { a: { const: 1 }, k: true },
              required: ["a"],
            },
            { properties: { k: true } },
          ],
          unevaluatedProperties: false,
        },
      },
      config: [
        { a: 1, k: 1 },
        { a: 2, k: 1 },
      ],
      isRefused: true,
    },
    {
      name: "refuses an item that only a failed oneOf alternative evaluates",
      schema: {
        oneOf: [{ maxItems: 1 }, { prefixItems: [{ type: "string" }] }],
        unevaluatedItems: { type: "null" },
      },
      config: [1],
      isRefused: true,
    },
    {
      name: 'refuses an unevaluated item that does not match "contains"',
      schema: { contains: { type: "string" }, unevaluatedItems: false },
      config: ["a", 1],
      isRefused: true,
    },
    {
      name: 'accepts a property that an "if" without "then" evaluates',
      schema: {
        if: { additionalProperties: true },
        unevaluatedProperties: false,
      },
      config: { a: 1 },
      isRefused: false,
    },
  ])("$name, unlike ajv", ({ schema, config, isRefused }) => {
    expect(checkerOf(schema)(config) !== null).toBe(isRefused);
  });

  it("agrees with ajv", async () => {
    await fc.assert(
      fc.property(
        arbitrarySchema(),
        fc.array(arbitraryConfig(), { minLength: 10, maxLength: 10 }),
        (schema, configs) => {
          const check = checkerOf(schema);
          const ajv = new Ajv2020({
            strict: false,
            ownProperties: true,
            validateFormats: false,
          });
          // ajv tracks evaluated properties even when no keyword needs them, and that tracking has
          // bugs.
          ajv.opts.unevaluated = false;
          const validate = ajv.compile(schema as object);

          for (const config of configs) {
            const message = check(config);
            expect({
              schema,
              config,
              message,
              valid: message === null,
            }).toEqual({
              schema,
              config,
              message,
              valid: validate(config),
            });
          }
        },
      ),
      { numRuns: 100 },
    );
  });

  it("agrees with ajv on draft-07", async () => {
    const $schema = "http://json-schema.org/draft-07/schema#";
    const schemas = arbitrarySchema().map(toDraft07);

    await fc.assert(
      fc.property(
        schemas,
        fc.array(arbitraryConfig(), { minLength: 10, maxLength: 10 }),
        (inner, configs) => {
          const schema = { $schema, allOf: [inner] };
          const check = checkerOf(schema);
          const ajv = new Ajv({
            strict: false,
            ownProperties: true,
            validateFormats: false,
          });
          const validate = ajv.compile(schema);

          for (const config of configs) {
            const message = check(config);
            const valid = message === null;
            expect({ schema, config, message, valid }).toEqual({
              schema,
              config,
              message,
              valid: validate(config),
            });
          }
        },
      ),
      { numRuns: 30 },
    );
  });
});

/** Rewrites a draft 2020-12 schema with draft-07 keywords. */
function toDraft07(schema: JsonValue): JsonValue {
  if (Array.isArray(schema)) return (schema as JsonValue[]).map(toDraft07);
  if (typeof schema !== "object" || schema === null) return schema;
  const names = new Map([
    ["prefixItems", "items"],
    ["items", "additionalItems"],
    ["dependentRequired", "dependencies"],
    ["dependentSchemas", "dependencies"],
  ]);
  const isTuple = Object.hasOwn(schema, "prefixItems");
  return Object.fromEntries(
    Object.entries(schema).map(([name, value]) => [
      (name === "items" && !isTuple ? undefined : names.get(name)) ?? name,
      name === "const" || name === "enum" ? value : toDraft07(value),
    ]),
  );
}

function checkerOf(schema: JsonValue): (config: JsonValue) => string | null {
  const compiled = compileConfigSchema(schema);
  return (config) => compiled.check(config);
}

function nested(levels: number, inner: JsonValue): JsonValue {
  let value = inner;
  for (let level = 0; level < levels; level++) value = { a: value };
  return value;
}

/** Avoids Object.prototype names and null-prototype objects, which ajv handles incorrectly. */
const NAMES = ["a", "b", "c", "d"];
const SCALARS: JsonValue[] = [
  null,
  true,
  false,
  0,
  1,
  1.5,
  4,
  "",
  "a",
  "ab",
  "b",
];

function arbitraryConfig(): fc.Arbitrary<JsonValue> {
  return fc.letrec<{ value: JsonValue }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 3, withCrossShrink: true },
      fc.constantFrom(...SCALARS),
      fc.array(tie("value"), { maxLength: 4 }),
      dictionary(tie("value")),
      dictionary(tie("value")),
    ),
  })).value;
}

function arbitrarySchema(): fc.Arbitrary<JsonValue> {
  const count = fc.nat(3);
  const limit = fc.constantFrom(0, 1, 1.5, 4);
  const names = fc.subarray(NAMES);
  const type = fc.constantFrom(
    "null",
    "boolean",
    "object",
    "array",
    "number",
    "integer",
    "string",
  );
  const pattern = fc.constantFrom("^a", "b$", "^[ab]+$", "^$");
  return fc.letrec<{ schema: JsonValue }>((tie) => {
    const schema = tie("schema");
    const schemas = fc.array(schema, { minLength: 1, maxLength: 3 });
    const keywords: Record<string, fc.Arbitrary<JsonValue>> = {
      type: fc.oneof(
        type,
        fc.uniqueArray(type, { minLength: 1, maxLength: 3 }),
      ),
      const: fc.constantFrom(...SCALARS, [], { a: 1 }),
      enum: fc.uniqueArray(
        fc.constantFrom<JsonValue>(...SCALARS, [1], { a: 1 }),
        { minLength: 1, maxLength: 4 },
      ),
      multipleOf: fc.constantFrom(1, 1.5, 2),
      minimum: limit,
      maximum: limit,
      exclusiveMinimum: limit,
      exclusiveMaximum: limit,
      minLength: count,
      maxLength: count,
      pattern,
      minItems: count,
      maxItems: count,
      uniqueItems: fc.boolean(),
      minProperties: count,
      maxProperties: count,
      required: names,
      dependentRequired: dictionary(names),
      propertyNames: schema,
      properties: dictionary(schema),
      patternProperties: fc.dictionary(pattern, schema, { maxKeys: 2 }),
      additionalProperties: schema,
      prefixItems: schemas,
      items: schema,
      dependentSchemas: dictionary(schema),
      allOf: schemas,
      anyOf: schemas,
      oneOf: schemas,
      not: schema,
      if: schema,
      then: schema,
      else: schema,
    };
    const keyword = fc.constantFrom(...Object.keys(keywords)).chain((name) =>
      (keywords[name] ?? fc.constant(null)).map((value) => ({
        [name]: value,
      })),
    );
    return {
      schema: fc.oneof(
        { maxDepth: 4, withCrossShrink: true },
        fc.boolean(),
        keyword,
        fc
          .array(keyword, { minLength: 2, maxLength: 4 })
          .map((parts) => Object.assign({}, ...parts) as JsonValue),
      ),
    };
  }).schema;
}

function dictionary<T extends JsonValue>(
  value: fc.Arbitrary<T>,
): fc.Arbitrary<JsonValue> {
  return fc.dictionary(fc.constantFrom(...NAMES), value, {
    maxKeys: 3,
    noNullPrototype: true,
  });
}
