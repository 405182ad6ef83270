import * as fc from "fast-check";
import { stringify } from "yaml";
import { describe, expect, it } from "vitest";

import type { JsonValue } from "../../../src/util/formats/json.js";
import { readModuleManifest } from "../../../src/admission/manifest/read-manifest.js";
import { manifestWith, readLayer, refusalOf, utf8 } from "./fixtures.js";

const NO_REQUIREMENTS = {
  egress: [],
  privateTmp: false,
  env: [],
  credentials: [],
};

const FULL = `
name: greeter
version: 1.2.3
description: |
  Greets.
  In every language.
abi: 2
source: https://example.com/greeter
minRuntime: v0.3.0
requires:
  egress:
    http:
      - host: API.example.com.
        methods: [GET, POST]
        pathPrefix: /v1/
      - hostPattern: "*.example.com"
        methods: [GET]
        scheme: http
        port: 8080
  filesystem:
    privateTmp: true
  env:
    - name: DB_PASSWORD
      fromCredential: {name: db, key: password}
  credentials: [cmdb]
fallbacks: [http, threads]
snapshot: off
config:
  schema:
    type: object
    properties:
      greeting: {type: string}
`;

describe("admission/manifest/read-manifest", () => {
  it("reads every field of a wasmfn.yaml", () => {
    const result = readModuleManifest("file", utf8(FULL));

    expect(result).toEqual({
      kind: "ok",
      value: {
        name: "greeter",
        version: "1.2.3",
        abi: 2,
        isForGuestfn: false,
        source: "https://example.com/greeter",
        minRuntime: "0.3.0",
        requires: {
          egress: [
            {
              host: "api.example.com",
              methods: ["GET", "POST"],
              pathPrefix: "/v1/",
              scheme: "https",
              port: 443,
            },
            {
              host: "*.example.com",
              methods: ["GET"],
              pathPrefix: "",
              scheme: "http",
              port: 8080,
            },
          ],
          privateTmp: true,
          env: [{ name: "DB_PASSWORD", credential: "db", key: "password" }],
          credentials: ["cmdb"],
        },
        declares: { composes: [], resources: [] },
        fallbacks: ["http", "threads"],
        snapshot: false,
        configSchema: {
          memoryBytes: expect.any(Number) as unknown,
          check: expect.any(Function) as unknown,
          warnings: expect.any(Function) as unknown,
        },
      },
    });
  });

  it("compiles the schema", () => {
    const result = readModuleManifest("file", utf8(FULL));

    if (result.kind === "error") throw new Error(result.message);
    const { configSchema } = result.value;
    expect(configSchema?.check({ greeting: "hi" })).toBeNull();
    expect(configSchema?.check({ greeting: 1 })).toBe(
      "/greeting: got number, want string",
    );
  });

  it("reads a minimal manifest, which requires nothing", () => {
    expect(readModuleManifest("file", utf8("abi: 1"))).toEqual({
      kind: "ok",
      value: {
        name: null,
        version: null,
        abi: 1,
        isForGuestfn: false,
        source: null,
        minRuntime: null,
        requires: NO_REQUIREMENTS,
        declares: { composes: [], resources: [] },
        fallbacks: [],
        snapshot: true,
        configSchema: null,
      },
    });
  });

  it("treats null as absent", () => {
    const nulls = {
      name: null,
      version: null,
      description: null,
      source: null,
      minRuntime: null,
      requires: null,
      config: null,
    };

    expect(manifestWith(nulls)).toEqual(manifestWith({}));
    expect(
      manifestWith({
        requires: {
          egress: null,
          filesystem: null,
          env: null,
          credentials: null,
        },
        config: { schema: null },
      }),
    ).toEqual(manifestWith({}));
    expect(
      manifestWith({
        requires: { egress: { http: null }, filesystem: { privateTmp: null } },
      }),
    ).toEqual(manifestWith({}));
  });

  it("deep-freezes the result", () => {
    const result = readModuleManifest("file", utf8(FULL));

    if (result.kind === "error") throw new Error(result.message);
    const { value } = result;
    expect(value).toSatisfy(Object.isFrozen);
    expect(value.configSchema).toSatisfy(Object.isFrozen);
    expect(value.requires).toSatisfy(Object.isFrozen);
    expect(value.requires.egress[0]).toSatisfy(Object.isFrozen);
    expect(value.requires.egress[0]?.methods).toSatisfy(Object.isFrozen);
    expect(value.requires.env[0]).toSatisfy(Object.isFrozen);
  });

  it.each([
    ["an empty description", ""],
    ["a one-line description", "one line"],
    ["a 512-line description", "l\n".repeat(512)],
  ])("accepts and discards %s", (_name, description) => {
    expect(manifestWith({ description })).toEqual(manifestWith({}));
  });

  describe("unknown fields", () => {
    it.each([
      {
        name: "at the top level",
        text: "abi: 2\nminRuntme: 1.0.0",
        want: "unknown field minRuntme, did you mean minRuntime",
      },
      {
        name: "with the value null",
        text: "abi: 2\nextra: null",
        want: "unknown field extra, expected one of name, version, description, abi, contract, source, minRuntime, requires, composes, fallbacks, snapshot, config",
      },
      {
        name: "in requires",
        text: "abi: 2\nrequires: {egres: {}}",
        want: "unknown field requires.egres, did you mean requires.egress",
      },
      {
        name: "in a rule",
        text: "abi: 2\nrequires: {egress: {http: [{method: [GET]}]}}",
        want: "unknown field requires.egress.http[0].method, did you mean requires.egress.http[0].methods",
      },
      {
        name: "in config",
        text: "abi: 2\nconfig: {schemas: {}}",
        want: "unknown field config.schemas, did you mean config.schema",
      },
      {
        name: "__proto__",
        text: "abi: 2\n__proto__: {name: x}",
        want: "unknown field __proto__, expected one of name, version, description, abi, contract, source, minRuntime, requires, composes, fallbacks, snapshot, config",
      },
    ])(
      "refuses a manifest file with an unknown field $name",
      ({ text, want }) => {
        expect(readModuleManifest("file", utf8(text))).toEqual({
          kind: "error",
          message: want,
        });
      },
    );

    it("ignores an unknown top-level field of a layer, which a newer tool may have written", () => {
      expect(manifestWith({ later: { any: 1 } })).toEqual(manifestWith({}));
      expect(
        readModuleManifest("layer", utf8('{"abi":2,"__proto__":{"name":"x"}}')),
      ).toEqual({ kind: "ok", value: manifestWith({}) });
    });

    it.each([
      {
        name: "requires",
        fields: { requires: { sockets: true } },
        want: "unknown field requires.sockets, expected one of egress, filesystem, env, credentials, resources",
      },
      {
        name: "requires.egress",
        fields: { requires: { egress: { tcp: [] } } },
        want: "unknown field requires.egress.tcp, expected one of http",
      },
      {
        name: "requires.filesystem",
        fields: { requires: { filesystem: { privateTemp: true } } },
        want: "unknown field requires.filesystem.privateTemp, did you mean requires.filesystem.privateTmp",
      },
      {
        name: "requires.env[0]",
        fields: { requires: { env: [{ name: "A", value: "x" }] } },
        want: "unknown field requires.env[0].value, expected one of name, fromCredential",
      },
      {
        name: "config",
        fields: { config: { schema: true, defaults: {} } },
        want: "unknown field config.defaults, expected one of schema",
      },
    ])(
      "refuses an OCI layer manifest with an unknown field in $name",
      ({ fields, want }) => {
        expect(refusalOf(fields)).toBe(want);
      },
    );
  });

  describe("invalid manifests", () => {
    it.each([
      { name: "no abi", manifest: {}, want: "abi is required" },
      {
        name: "an unsupported abi",
        manifest: { abi: 3 },
        want: "abi: expected 1 or 2, got 3",
      },
      {
        name: "an unknown contract",
        manifest: { contract: "wasm@2.0" },
        want: 'contract: expected wasm@1.0, got "wasm@2.0"',
      },
      {
        name: "both contract and abi",
        manifest: { abi: 2, contract: "wasm@1.0" },
        want: "abi and contract are both set, expected one of them",
      },
      {
        name: "an abi in quotes",
        manifest: { abi: "2" },
        want: 'abi: expected 1 or 2, got "2"',
      },
      {
        name: "a list as the document root",
        manifest: [],
        want: "expected an object, got a list",
      },
      {
        name: "null as the document root",
        manifest: null,
        want: "expected an object, got null",
      },
      {
        name: "an empty name",
        manifest: { abi: 2, name: "" },
        want: "name is empty",
      },
      {
        name: "a long name",
        manifest: { abi: 2, name: "n".repeat(129) },
        want: "name is 129 characters long, expected at most 128",
      },
      {
        name: "a name of two lines",
        manifest: { abi: 2, name: "a\nb" },
        want: 'name: expected one line without control characters, got "a\\u000ab"',
      },
      {
        name: "a name with a bidirectional override",
        manifest: { abi: 2, name: "a\u202eb" },
        want: expect.stringMatching(
          /^name: expected one line .* got "a\\u202eb"$/,
        ) as string,
      },
      {
        name: "a long description",
        manifest: { abi: 2, description: "d".repeat(1025) },
        want: "description is 1025 characters long, expected at most 1024",
      },
      {
        name: "a description that is a number",
        manifest: { abi: 2, description: 7 },
        want: "description: expected a string, got 7",
      },
      {
        name: "a long source",
        manifest: { abi: 2, source: "s".repeat(2049) },
        want: "source is 2049 characters long, expected at most 2048",
      },
      {
        name: "a version that is a number",
        manifest: { abi: 2, version: 1.5 },
        want: "version: expected a string, got 1.5: put it in quotes",
      },
      {
        name: "a version with only two components",
        manifest: { abi: 2, version: "1.0" },
        want: expect.stringMatching(
          /^version: .* semantic version .* got "1\.0"$/,
        ) as string,
      },
      {
        name: "a minRuntime that is a range",
        manifest: { abi: 2, minRuntime: ">=1.0.0" },
        want: expect.stringMatching(
          /^minRuntime: .* semantic version .* got ">=1\.0\.0"$/,
        ) as string,
      },
      {
        name: "requires that is a list",
        manifest: { abi: 2, requires: [] },
        want: "requires: expected an object, got a list",
      },
      {
        name: "config that is a string",
        manifest: { abi: 2, config: "x" },
        want: 'config: expected an object, got "x"',
      },
      {
        name: "a schema that does not compile",
        manifest: { abi: 2, config: { schema: { tipe: "object" } } },
        want: 'config.schema: unknown keyword "tipe", did you mean "type"',
      },
    ])("refuses to publish a manifest with $name", ({ manifest, want }) => {
      expect(readLayer(manifest, "publish")).toEqual({
        kind: "error",
        message: want,
      });
    });
  });

  describe("informational fields of a published module", () => {
    it.each([
      { name: "a short version", fields: { version: "1.0" }, want: "1.0" },
      { name: "a word as version", fields: { version: "latest" } },
      { name: "a date as version", fields: { version: "2024.08.01" } },
      {
        name: "a version that is a number",
        fields: { version: 1.5 },
        want: "1.5",
      },
      {
        name: "a version that is a list",
        fields: { version: [1] },
        want: null,
      },
      { name: "an empty version", fields: { version: "" }, want: null },
      {
        name: "a semantic version, whose v is stripped",
        fields: { version: "v1.2.3" },
        want: "1.2.3",
      },
    ])("tolerates $name", ({ fields, want = fields.version }) => {
      expect(manifestWith(fields).version).toBe(want);
    });

    it.each([
      { name: "a long description", fields: { description: "d".repeat(5000) } },
      { name: "a description that is a list", fields: { description: ["a"] } },
      { name: "an empty name", fields: { name: "" } },
      { name: "a source that is an object", fields: { source: { git: "x" } } },
    ])("tolerates $name", ({ fields }) => {
      expect(manifestWith(fields)).toEqual(manifestWith({}));
    });

    it("tolerates long or unprintable values, which are truncated and escaped", () => {
      expect(
        manifestWith({ name: "n".repeat(200), source: "a\nb\tc\u202e" }),
      ).toMatchObject({
        name: `${"n".repeat(128)}…`,
        source: "a\\u{a}b c\\u{202e}",
      });
    });

    it("tolerates non-string version and description values in a wasmfn.yaml", () => {
      const text = "abi: 2\nversion: 1.10\ndescription: 7";

      expect(readModuleManifest("file", utf8(text))).toEqual({
        kind: "ok",
        value: manifestWith({ version: "1.1" }),
      });
    });
  });

  describe("minRuntime", () => {
    it.each([
      { minRuntime: "v0.2", want: "0.2.0" },
      { minRuntime: "v1", want: "1.0.0" },
      { minRuntime: "2", want: "2.0.0" },
      { minRuntime: "v1.2.3-rc.1", want: "1.2.3-rc.1" },
    ])("accepts $minRuntime", ({ minRuntime, want }) => {
      expect(manifestWith({ minRuntime }).minRuntime).toBe(want);
    });

    it.each(["latest", ">=1.0.0", "1.x", "01", "1.2.3.4", "v", "2024.08.01"])(
      "refuses %s",
      (minRuntime) => {
        const refusal = refusalOf({ minRuntime });

        expect(refusal).toMatch(/^minRuntime: .* semantic version /);
        expect(refusal).toContain(`got "${minRuntime}"`);
      },
    );

    it("must be a full version when publishing", () => {
      expect(readLayer({ abi: 2, minRuntime: "v1" }, "publish").kind).toBe(
        "error",
      );
    });
  });

  describe("YAML scalars", () => {
    it.each([
      {
        name: "version: 1.0",
        text: "abi: 2\nversion: 1.0",
        want: "version: expected a string, got 1: put it in quotes",
      },
      {
        name: "name: 0o17",
        text: "abi: 2\nname: 0o17",
        want: "name: expected a string, got 15: put it in quotes",
      },
      {
        name: "name: true",
        text: "abi: 2\nname: true",
        want: "name: expected a string, got true: put it in quotes",
      },
      {
        name: "privateTmp: yes",
        text: "abi: 2\nrequires: {filesystem: {privateTmp: yes}}",
        want: 'requires.filesystem.privateTmp: expected true or false, got "yes"',
      },
      {
        name: "privateTmp: on",
        text: "abi: 2\nrequires: {filesystem: {privateTmp: on}}",
        want: 'requires.filesystem.privateTmp: expected true or false, got "on"',
      },
      {
        name: "port: 1_000",
        text: "abi: 2\nrequires: {egress: {http: [{host: a, methods: [GET], port: 1_000}]}}",
        want: 'requires.egress.http[0].port: expected an integer from 1 to 65535, got "1_000"',
      },
      {
        name: "a port that YAML 1.1 reads as a time",
        text: "abi: 2\nrequires: {egress: {http: [{host: a, methods: [GET], port: 1:30}]}}",
        want: 'requires.egress.http[0].port: expected an integer from 1 to 65535, got "1:30"',
      },
    ])("refuses $name", ({ text, want }) => {
      expect(readModuleManifest("file", utf8(text), "publish")).toEqual({
        kind: "error",
        message: want,
      });
    });

    it.each(["no", "on", "2001-01-01", "1_000", "1:30"])(
      "reads %s as a string, as YAML 1.2 does",
      (name) => {
        expect(
          readModuleManifest("file", utf8(`abi: 2\nname: ${name}`)),
        ).toEqual({
          kind: "ok",
          value: manifestWith({ name }),
        });
      },
    );

    it("reads ~ as null, which is absent", () => {
      expect(readModuleManifest("file", utf8("abi: 2\nname: ~"))).toEqual({
        kind: "ok",
        value: manifestWith({}),
      });
    });
  });

  it("never throws for any JSON value, as file or layer", async () => {
    await fc.assert(
      fc.property(fc.json(), (text) => {
        expect(["ok", "error"]).toContain(
          readModuleManifest("layer", utf8(text)).kind,
        );
        expect(["ok", "error"]).toContain(
          readModuleManifest("file", utf8(text)).kind,
        );
      }),
    );
  });

  it("returns an error for arbitrary bytes, as file or layer", async () => {
    await fc.assert(
      fc.property(
        fc.oneof(fc.uint8Array(), fc.string({ unit: "binary" }).map(utf8)),
        (bytes) => {
          expect(readModuleManifest("layer", bytes).kind).toBe("error");
          expect(readModuleManifest("file", bytes).kind).toBe("error");
        },
      ),
    );
  });

  it("never throws for any value in any field", async () => {
    const field = (name: string) =>
      fc.jsonValue().map((value) => ({ [name]: value }));
    const fields = fc.oneof(
      ...["name", "version", "minRuntime", "requires", "config"].map(field),
      ...["egress", "filesystem", "env", "credentials"].map((name) =>
        field(name).map((requires) => ({ requires })),
      ),
      fc
        .array(fc.jsonValue())
        .map((http) => ({ requires: { egress: { http } } })),
      field("schema").map((config) => ({ config })),
    );

    await fc.assert(
      fc.property(fields, (some) => {
        const { kind } = readLayer({ abi: 2, ...some });
        expect(["ok", "error"]).toContain(kind);
      }),
    );
  });

  it("parses a file and a layer with the same content identically", async () => {
    await fc.assert(
      fc.property(arbitraryManifest(), (manifest) => {
        const layer = readLayer(manifest);
        const file = readModuleManifest("file", utf8(stringify(manifest)));

        expect(layer.kind).toBe("ok");
        expect(comparable(file)).toEqual(comparable(layer));
      }),
    );
  });

  it.each([
    [{ fallbacks: ["htp"] }, "fallbacks[0]: expected one of"],
    [{ snapshot: "never" }, "snapshot: expected on or off"],
  ])("refuses to publish %j", (fields, want) => {
    expect(readLayer({ abi: 2, ...fields }, "publish")).toHaveProperty(
      "message",
      expect.stringContaining(want),
    );
  });
});

function arbitraryManifest(): fc.Arbitrary<JsonValue> {
  const optional = <T>(arbitrary: fc.Arbitrary<T>) =>
    fc.option(arbitrary, { nil: null });
  const text = fc.stringMatching(/^[ -~]{1,40}$/);
  const label = fc.stringMatching(/^[a-z][a-z0-9]{0,9}$/);
  const host = fc
    .array(label, { minLength: 1, maxLength: 4 })
    .map((labels) => labels.join("."));
  const version = fc
    .tuple(fc.nat(99), fc.nat(99), fc.nat(99))
    .map((numbers) => numbers.join("."));
  const methods = fc.subarray(["GET", "HEAD", "POST", "PUT", "DELETE"], {
    minLength: 1,
  });
  const more = {
    methods,
    pathPrefix: optional(label.map((name) => `/${name}/`)),
    scheme: optional(fc.constantFrom("http", "https")),
    port: optional(fc.integer({ min: 1, max: 65535 })),
  };
  const rule = fc.oneof(
    fc.record({ host, ...more }),
    fc.record({ hostPattern: host.map((name) => `*.${name}`), ...more }),
  );
  const binding = fc.record({
    name: fc.stringMatching(/^[A-Z_][A-Z0-9_]{0,9}$/),
    fromCredential: fc.record({ name: label, key: text }),
  });
  return fc.record({
    abi: fc.constantFrom(1, 2),
    name: optional(text),
    version: optional(version),
    source: optional(text),
    minRuntime: optional(version.map((number) => `v${number}`)),
    requires: optional(
      fc.record({
        egress: optional(fc.record({ http: fc.array(rule, { maxLength: 5 }) })),
        filesystem: optional(fc.record({ privateTmp: fc.boolean() })),
        env: fc.uniqueArray(binding, {
          maxLength: 5,
          selector: ({ name }) => name,
        }),
        credentials: fc.uniqueArray(label, { maxLength: 5 }),
      }),
    ),
    config: optional(
      fc.record({ schema: fc.constantFrom({ type: "object" }, true, {}) }),
    ),
  });
}

/** Replaces the compiled schema with a boolean, because functions cannot be compared. */
function comparable(result: ReturnType<typeof readModuleManifest>): unknown {
  if (result.kind === "error") return result;
  return { ...result.value, configSchema: result.value.configSchema !== null };
}
