import fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  admitInput,
  type InputCeilings,
} from "../../../src/admission/input.js";
import type { JsonObject, JsonValue } from "../../../src/util/json.js";
import { findMistakes } from "../../../src/admission/mistakes.js";
import { sourceParsers } from "../../support/source-parsers.js";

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

describe("admission/mistakes", () => {
  it("finds none in an Input that is admitted", () => {
    const input = inputOf({ module: { type: "Path", path: "a.wasm" } });

    const { mistakes, mended } = find(input);

    expect(mistakes).toEqual([]);
    expect(mended).toEqual(admit(input));
  });

  it.each([
    {
      name: "what is wrong in a misspelt field, by the names that the file has",
      fields: { modul: { type: "OCI", ocii: { ref: "a b" } } },
      want: [
        "modul: unknown field modul, did you mean module",
        "modul.ocii: unknown field module.ocii, did you mean module.oci",
        'modul.ocii.ref: module.oci.ref: a reference has no " " in it, expected registry/repository[:tag]@sha256:<64 hex digits>',
      ],
    },
    {
      name: "a source below a type that there is not",
      fields: { module: { type: "http", http: { url: "x", digest: "y" } } },
      want: [
        'module.type: module.type: expected OCI, HTTP or Path, got "http"',
        "module.http.url: module.http.url: expected a URL such as https://example.com/fn.wasm",
        'module.http.digest: module.http.digest: expected sha256: and 64 lower-case hex digits, got "y"',
      ],
    },
    {
      name: "a source of another type than its own",
      fields: { module: { type: "HTTP", oci: { ref: "ghcr.io/a/b" } } },
      want: [
        "module.type: module.oci does not go with module.type HTTP, expected module.http or module.from",
        'module.oci.ref: module.oci.ref: "ghcr.io/a/b" has neither tag nor digest, expected registry/repository[:tag]@sha256:<64 hex digits>',
      ],
    },
    {
      name: "nothing that a refused field is to blame for",
      fields: {
        module: { type: "OCI", from: "a", allowEmpty: true },
        limits: [],
      },
      want: [
        'module.from: module.from: expected spec.… or status.…, got "a"',
        "limits: limits: expected an object, got a list",
      ],
    },
    {
      name: "fields that are called like what every object has",
      fields: {
        module: { type: "Path", path: "a" },
        constructor: 1,
        toString: 2,
      },
      want: ["constructor", "toString"].map(
        (name) =>
          `${name}: unknown field ${name}, expected one of apiVersion, kind, metadata, module, compositionPolicy, limits, responseCache, ttl, config, configFrom, profile, namePrefix`,
      ),
    },
    {
      name: "a field whose name is a path, and what is missing",
      fields: { "module.oci.ref": "ghcr.io/a/b" },
      want: [
        "module.oci.ref: unknown field (its name is not a valid field name), expected one of apiVersion, kind, metadata, module, compositionPolicy, limits, responseCache, ttl, config, configFrom, profile, namePrefix",
        "module: module is required",
      ],
    },
    {
      name: "the first alone in the Input of another function",
      fields: { apiVersion: "pt.fn.crossplane.io/v1beta1", kind: "Resources" },
      want: [
        'apiVersion: apiVersion: expected wasm.fn.crossplane.io/v1 or wasm.fn.crossplane.io/v1beta1, got "pt.fn.crossplane.io/v1beta1"',
      ],
    },
  ])("tells $name", ({ fields, want }) => {
    expect(textsOf(inputOf(fields))).toEqual(want);
  });

  it("ends with a hostile Input", () => {
    const fields = Object.fromEntries(
      Array.from({ length: 4000 }, (_, i) => [`module${i}`, i]),
    );

    const { mistakes, mended } = find(inputOf(fields));

    expect(mistakes).toHaveLength(50);
    expect(mended).toBeNull();
  });

  it("finds just what is wrong, the server's refusal first", () => {
    const damaged = fc
      .constantFrom(...CASES)
      .chain(({ good, bad }) =>
        fc.tuple(fc.constant(good), fc.subarray(bad, { minLength: 1 })),
      );
    fc.assert(
      fc.property(damaged, ([good, bad]) => {
        const input = structuredClone(good);
        for (const [path, value] of bad) put(input, path, value);

        const { mistakes, mended } = find(input);

        const fields = mistakes.map(({ field }) => field?.join("."));
        expect(fields.sort()).toEqual(bad.map(([path]) => path).sort());
        expect(() => admit(input)).toThrow(mistakes[0]?.message ?? "");
        expect(mistakes.join()).not.toMatch(/example\.org|sha256:0{64}/u);
        expect(mended).not.toBeNull();
      }),
    );
  });
});

/** Inputs that are admitted, and values that are refused in them whatever else is. */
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
  return findMistakes(input, admit);
}

function textsOf(input: JsonObject): string[] {
  return find(input).mistakes.map(
    ({ field, message }) => `${field?.join(".") ?? ""}: ${message}`,
  );
}
