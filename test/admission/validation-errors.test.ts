import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { admitInput, type InputCeilings } from "../../src/admission/input.js";
import type { JsonObject, JsonValue } from "../../src/util/formats/json.js";
import { findValidationErrors } from "../../src/admission/validation-errors.js";
import { sourceParsers } from "../support/source-parsers.js";

const CEILINGS: InputCeilings = {
  timeoutMs: 30_000,
  timeoutText: "30s",
  memoryBytes: 512 * 1024 * 1024,
  memoryText: "512Mi",
  moduleDirSet: true,
  allowUnpinnedTags: false,
};
const DIGEST = `sha256:${"a".repeat(64)}`;
const POLICY = "permit (principal, action, resource);";

describe("admission/validation-errors", () => {
  it("finds no errors in a valid Input", () => {
    const input = inputOf({ module: { type: "Path", path: "a.wasm" } });

    const { errors, repaired } = find(input);

    expect(errors).toEqual([]);
    expect(repaired).toEqual(admit(input));
  });

  it.each([
    {
      name: "errors inside a misspelled field, using the file's spelling",
      fields: { modul: { type: "OCI", ocii: { ref: "a b" } } },
      want: [
        /^modul: unknown field modul, did you mean module$/,
        /^modul\.ocii: unknown field module\.ocii, .* module\.oci$/,
        /^modul\.ocii\.ref: module\.oci\.ref: .* must not contain " "/,
      ],
    },
    {
      name: "errors in the source of an invalid module.type",
      fields: { module: { type: "http", http: { url: "x", digest: "y" } } },
      want: [
        /^module\.type: module\.type: .* got "http"$/,
        /^module\.http\.url: module\.http\.url: expected a URL such/,
        /^module\.http\.digest: module\.http\.digest: expected sha256:.* got "y"$/,
      ],
    },
    {
      name: "errors in a source that does not match module.type",
      fields: { module: { type: "HTTP", oci: { ref: "ghcr.io/a/b" } } },
      want: [
        /^module\.type: module\.oci is not allowed .* HTTP,/,
        /^module\.oci\.ref: module\.oci\.ref: "ghcr\.io\/a\/b" .* neither tag nor digest/,
      ],
    },
    {
      name: "each null restriction, and no error for the fields that depend on it",
      fields: {
        module: { type: "Path", path: "a" },
        compositionPolicy: null,
        profile: null,
        namePrefix: "a-",
        ttl: 1,
      },
      want: [
        /^compositionPolicy: compositionPolicy is null/,
        /^profile: profile is null/,
        /^ttl: /,
      ],
    },
    {
      name: "no follow-up errors caused by an invalid field",
      fields: {
        module: { type: "OCI", from: "a", allowEmpty: true },
        limits: [],
      },
      want: [
        /^module\.from: module\.from: expected spec\..* got "a"$/,
        /^limits: limits: .* got a list$/,
      ],
    },
    {
      name: "unknown fields named like Object.prototype properties",
      fields: {
        module: { type: "Path", path: "a" },
        constructor: 1,
        toString: 2,
      },
      want: [
        /^constructor: unknown field constructor, expected one of /,
        /^toString: unknown field toString, expected one of /,
      ],
    },
    {
      name: "a dotted key as unknown, and the missing module",
      fields: { "module.oci.ref": "ghcr.io/a/b" },
      want: [
        /^module\.oci\.ref: unknown field \(its name .*\), expected one of /,
        /^module: module is required$/,
      ],
    },
    {
      name: "only the first error for another function's Input",
      fields: { apiVersion: "pt.fn.crossplane.io/v1beta1", kind: "Resources" },
      want: [
        /^apiVersion: apiVersion: .* got "pt\.fn\.crossplane\.io\/v1beta1"$/,
      ],
    },
  ])("reports $name", ({ fields, want }) => {
    expect(textsOf(inputOf(fields))).toEqual(
      want.map((pattern) => expect.stringMatching(pattern) as unknown),
    );
  });

  it("stops after 50 errors for a hostile Input", () => {
    const fields = Object.fromEntries(
      Array.from({ length: 4000 }, (_, i) => [`module${i}`, i]),
    );

    const { errors, repaired } = find(inputOf(fields));

    expect(errors).toHaveLength(50);
    expect(repaired).toBeNull();
  });

  it("reports exactly the invalid fields, with the server's error first", async () => {
    const damaged = fc
      .constantFrom(...CASES)
      .chain(({ good, bad }) =>
        fc.tuple(fc.constant(good), fc.subarray(bad, { minLength: 1 })),
      );
    await fc.assert(
      fc.property(damaged, ([good, bad]) => {
        const input = structuredClone(good);
        for (const [path, value] of bad) put(input, path, value);

        const { errors, repaired } = find(input);

        const fields = errors.map(({ field }) => field?.join("."));
        expect(fields.sort()).toEqual(bad.map(([path]) => path).sort());
        expect(() => admit(input)).toThrow(errors[0]?.message ?? "");
        expect(errors.join()).not.toMatch(/example\.org|sha256:0{64}/u);
        expect(repaired).not.toBeNull();
      }),
    );
  });
});

/** Valid Inputs, each with values that are invalid regardless of the other fields. */
const CASES = [
  {
    type: "OCI",
    oci: { ref: `ghcr.io/a/b:v1@${DIGEST}`, expectedDigest: DIGEST },
    bad: [
      ["module.oci.ref", "GHCR.io/A"],
      ["module.oci.expectedDigest", "sha256:hunter2"],
      ["module.oci.credentials", "a b"],
      ["module.oci.tag", "v1"],
      ["module.allowEmpty", "yes"],
    ],
  },
  {
    type: "HTTP",
    http: {
      url: "https://example.com/a.wasm",
      digest: DIGEST,
      manifestURL: "https://example.com/a.yaml",
      manifestDigest: DIGEST,
    },
    bad: [
      ["module.http.url", "ftp://example.com"],
      ["module.http.digest", 7],
      ["module.http.manifestURL", "x"],
      ["module.http.manifestDigest", ""],
      ["module.http.header", "x"],
      ["module.manifestPath", "a.yaml"],
    ],
  },
  {
    type: "Path",
    path: "a.wasm",
    bad: [
      ["module.path", ["a.wasm"]],
      ["module.type", "File"],
      ["module.url", "x"],
    ],
  },
  {
    type: "OCI",
    from: "spec.module",
    bad: [
      ["module.from", "metadata.module"],
      ["module.allowEmpty", 1],
    ],
  },
].map(({ bad, ...module }) => ({
  good: inputOf({
    module,
    compositionPolicy: POLICY,
    limits: { timeout: "5s", memory: "128Mi" },
    config: { a: 1 },
  }) as Mutable,
  bad: [
    ...(bad as [string, JsonValue][]),
    ["apiVersion", "wasm.fn.crossplane.io/v3"],
    ["kind", "Inputs"],
    ["metadata", "x"],
    ["config", "x"],
    ["configFrom", "spec.config"],
    ["compositionPolicy", " "],
    ["limits.timeout", "1d"],
    ["limits.memory", "1 GB"],
    ["limits.concurrency", 0],
    ["limits.cpus", 1],
    ["sandbox", {}],
    ["zzz", 1],
  ] as [string, JsonValue][],
}));

type Mutable = Record<string, JsonValue>;

function put(input: Mutable, path: string, value: JsonValue): void {
  const names = path.split(".");
  const last = names.pop() ?? "";
  const object = names.reduce((at, name) => at[name] as Mutable, input);
  object[last] = value;
}

function inputOf(fields: JsonObject): JsonObject {
  return { apiVersion: "wasm.fn.crossplane.io/v1", kind: "Input", ...fields };
}

function admit(input: JsonObject) {
  return admitInput(input, CEILINGS, sourceParsers);
}

function find(input: JsonObject) {
  return findValidationErrors(input, admit);
}

function textsOf(input: JsonObject): string[] {
  return find(input).errors.map(
    ({ field, message }) => `${field?.join(".") ?? ""}: ${message}`,
  );
}
