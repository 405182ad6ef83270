import { Ajv } from "ajv";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { readModuleManifest } from "../../../src/admission/manifest/read-manifest.js";
import { textOf } from "../../support/committed-files.js";
import { admittedRows } from "../../admission/input-rows/admitted.js";

const ajv = new Ajv({ allowUnionTypes: true });
for (const name of ["input.json", "composition.json", "module-manifest.json"])
  ajv.addSchema(JSON.parse(textOf(`package/schemas/${name}`)), name);

const input = (fields) => ({
  apiVersion: "wasm.fn.crossplane.io/v1",
  kind: "Input",
  ...fields,
});
const withStep = (stepInput) => ({
  spec: { pipeline: [{ input: stepInput }] },
});
const module = { type: "Path", path: "a.wasm" };

const MANIFEST = parse(`
abi: 1
name: a
version: 1.0.0
description: b
source: c
minRuntime: v1.0.0
snapshot: "off"
composes: [{ kind: core/ConfigMap, changes: [add] }]
config: { schema: true }
requires:
  env: [{ name: A, fromCredential: { name: b, key: c } }]
  credentials: ["*"]
  filesystem: { privateTmp: true }
  resources: [{ kind: core/ConfigMap, by: [name] }]
  egress:
    http:
      - { host: a.example, methods: [GET], pathPrefix: /a, scheme: http, port: 81 }
      - { hostPattern: "*.a.example", methods: [POST] }
`);

/** Yields copies of a value in which one field is missing, misspelled or of the wrong type. */
function* mutations(value) {
  if (typeof value !== "object") return;
  for (const [key, field] of Object.entries(value)) {
    if (!Array.isArray(value)) {
      const rest = Object.fromEntries(
        Object.entries(value).filter(([name]) => name !== key),
      );
      yield* [rest, { ...rest, [`${key}x`]: field }];
    }
    for (const other of [0.5, ...mutations(field)])
      yield Object.assign(structuredClone(value), { [key]: other });
  }
}

describe("package/schemas", () => {
  it("accepts every Input that the runtime admits", () => {
    const refused = admittedRows.filter(
      ({ fields }) => !ajv.validate("input.json", input(fields)),
    );

    expect(refused.map(({ name }) => name)).toEqual([]);
  });

  it.each([
    { module, limit: {} },
    { module, compositionPolicy: null },
    { module, profile: null },
    { module: { ...module, type: "Pth" } },
    { module, limits: { memory: true } },
    { module, limits: { timout: "1s" } },
  ])("refuses %j, also in a Composition", (fields) => {
    expect(ajv.validate("input.json", input(fields))).toBe(false);
    expect(ajv.validate("composition.json", withStep(input(fields)))).toBe(
      false,
    );
  });

  it("accepts the steps of other functions", () => {
    expect(
      ajv.validate(
        "composition.json",
        withStep({ apiVersion: "other/v1", a: 1 }),
      ),
    ).toBe(true);
  });

  it("agrees with the parser about module manifests", () => {
    expect(ajv.validate("module-manifest.json", MANIFEST)).toBe(true);
    for (const manifest of [MANIFEST, ...mutations(MANIFEST)]) {
      const json = JSON.stringify(manifest);
      const { kind } = readModuleManifest("file", Buffer.from(json), "publish");

      expect(ajv.validate("module-manifest.json", manifest), json).toBe(
        kind === "ok",
      );
    }
  });

  it.each([
    "examples/go",
    "examples/python",
    "examples/typescript",
    "sdk/rust/template",
  ])("validates the files of %s that refer to it", (folder) => {
    for (const file of ["wasmfn.yaml", "composition.yaml"]) {
      const text = textOf(`${folder}/${file}`);
      const [, name] = /\$schema=(?:\.\.\/)+package\/schemas\/(.*)/u.exec(text);

      expect(ajv.validate(name, parse(text))).toBe(true);
    }
  });
});
