import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { isAlias, isNode, parseDocument, visit } from "yaml";
import {
  AdmissionError,
  admitInput,
  type InputCeilings,
  type JsonObject,
} from "../../../src/admission/index.js";
import { sourceParsers } from "../../support/source-parsers.js";
import {
  createCrdValidator,
  readCrd,
  type StructuralSchema,
} from "../../support/crd.js";
import {
  type Constraint,
  constraintsOf,
} from "../../support/schema-constraints.js";
import { structuralProblems } from "../../support/structural-schema.js";
import { textOf } from "../../support/committed-files.js";
import { admittedRows } from "../../admission/input-rows/admitted.js";
import { runtimeOnlyRows } from "../../admission/input-rows/differences.js";
import { refusedShapes } from "../../admission/input-rows/refused-shapes.js";
import { refusedValues } from "../../admission/input-rows/refused-values.js";
import {
  CEILINGS,
  fromModule,
  DIGEST,
  httpModule,
  type InputRow,
  withLimits,
  ociModule,
} from "../../admission/input-rows/row.js";

const FILE = "package/input/wasm.fn.crossplane.io_inputs.yaml";
const CRD = readCrd(textOf(FILE));
const VERSIONS = CRD.spec.versions.map(({ name }) => name);
const REFUSED = [...refusedShapes, ...refusedValues];
const CONSTRAINTS = constraintsOf(
  CRD.spec.versions[0]?.schema.openAPIV3Schema ?? {},
);
const REFUSAL = expect.stringMatching(/^refused: ./) as unknown;

/**
 * Constraints that duplicate another check. They help editors, and bound the estimated cost of CEL
 * rules.
 */
const REDUNDANT = new Set([
  // The API server and the runtime both look up the version before its schema.
  " required apiVersion",
  "apiVersion type",
  "apiVersion enum",
  " required kind",
  "kind type",
  "kind enum",
  "module.type type",
  "profile type",
  // A CEL rule already fails when `module` or its `type` is missing.
  " required module",
  "module required type",
  "module.http.manifestURL type",
  "module.http.manifestDigest type",
  // The pattern bounds the length.
  "module.oci.expectedDigest maxLength",
  "module.oci.credentials maxLength",
  "module.http.digest maxLength",
  "module.http.manifestDigest maxLength",
]);

const validate = createCrdValidator(CRD);

describe(FILE, () => {
  it("defines the Input kind, and serves both of its versions", () => {
    const definition = structuredClone(CRD) as unknown as {
      spec: { versions: { schema?: unknown }[] };
    };
    for (const version of definition.spec.versions) delete version.schema;

    expect(definition).toEqual({
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name: "inputs.wasm.fn.crossplane.io" },
      spec: {
        group: "wasm.fn.crossplane.io",
        names: {
          kind: "Input",
          listKind: "InputList",
          plural: "inputs",
          singular: "input",
          categories: ["crossplane"],
        },
        scope: "Namespaced",
        versions: [
          { name: "v1", served: true, storage: true },
          {
            name: "v1beta1",
            served: true,
            storage: false,
            deprecated: true,
            // Kubernetes requires one line of at most 256 characters.
            deprecationWarning: expect.stringMatching(
              /^\S.{1,254}\S$/,
            ) as unknown,
          },
        ],
      },
    });
  });

  it("has one schema for both versions", () => {
    const [v1, v1beta1] = CRD.spec.versions.map(({ schema }) => schema);

    expect(v1beta1).toEqual(v1);
  });

  it("has no YAML anchors or aliases, which some tools drop", () => {
    const found: unknown[] = [];
    visit(parseDocument(textOf(FILE)), (_key, node) => {
      if (isAlias(node) || (isNode(node) && "anchor" in node && node.anchor))
        found.push(node);
    });

    expect(found).toEqual([]);
  });

  it.each(VERSIONS)("has a structural schema in %s", (version) => {
    expect(structuralProblems(schemaOf(version))).toEqual([]);
  });

  it.each(CONSTRAINTS.filter(({ name }) => !REDUNDANT.has(name)))(
    "admits at least one invalid Input if the constraint $name is removed",
    (constraint) => {
      expect(admittedWithout(constraint)).not.toEqual([]);
    },
  );

  it.each(CONSTRAINTS.filter(({ name }) => REDUNDANT.has(name)))(
    "still refuses every invalid Input if the redundant constraint $name is removed",
    (constraint) => {
      expect(admittedWithout(constraint)).toEqual([]);
    },
  );

  describe.each(VERSIONS)("compared with the runtime, for %s", (version) => {
    it.each(admittedRows)("the CRD and the runtime both admit $name", (row) => {
      expect(byCrd(version, row)).toBe("admitted");
      expect(byRuntime(version, row)).toBe("admitted");
    });

    it.each(REFUSED)("the CRD and the runtime both refuse $name", (row) => {
      expect(byCrd(version, row)).toEqual(REFUSAL);
      expect(byRuntime(version, row)).toEqual(REFUSAL);
    });

    it.each(runtimeOnlyRows)(
      "the CRD admits and the runtime refuses $name",
      (row) => {
        expect(byCrd(version, row)).toBe("admitted");
        expect(byRuntime(version, row, row.ceilings)).toContain(
          row.wantMessage,
        );
      },
    );
  });

  it.each([{ name: "apiVersion" }, { name: "kind" }])(
    "the CRD refuses an Input without $name, as the runtime does",
    ({ name }) => {
      const input = { ...inputOf("v1", ociModule()) };
      Reflect.deleteProperty(input, name);

      expect(validate(input).kind).toBe("refused");
      expect(runtimeVerdict(input, CEILINGS)).toContain(name);
    },
  );

  it.each([
    {
      field: "module.from",
      first: ["spec", "status.a", "x"],
      parts: ['["a.b"]', '["\\n"]', ...'.a [0] [ ] " . é 0'.split(" ")],
      fieldsWith: (from: string) => fromModule("OCI", { from }),
    },
    {
      field: "module.oci.credentials",
      first: ["a", "-"],
      parts: [" ", ..."a Z 9 - . _ / é".split(" ")],
      fieldsWith: (credentials: string) => ociModule({ credentials }),
    },
    {
      field: "limits.memory",
      first: ["1", "0", "+.5", "-1"],
      parts: "0 1 25 . e E - + Mi k m i".split(" "),
      fieldsWith: (memory: string) => withLimits({ memory }),
    },
  ])(
    "the CRD agrees with the runtime on generated values of $field",
    async (property) => {
      const seen = new Set<string>();

      await fc.assert(
        fc.property(textOfParts(property), (text) => {
          const row = { name: text, fields: property.fieldsWith(text) };
          const verdict = kindOf(byRuntime("v1", row));
          seen.add(verdict);
          expect(kindOf(byCrd("v1", row))).toBe(verdict);
        }),
        { numRuns: 500 },
      );

      expect([...seen].sort()).toEqual(["admitted", "refused"]);
    },
  );

  it.each([
    {
      field: "module.oci.ref",
      first: ["a:1", "A.b/c:1", `a@${DIGEST}`, "é"],
      parts: [`@${DIGEST}`, ..."a A.b / : 1 _ - [::1] é".split(" ")],
      fieldsWith: (ref: string) => ociModule({ ref }),
    },
    {
      field: "module.http.url",
      first: ["https://a", "HTTP://localhost", "ftp://a"],
      parts: "a .b / : 1 ? # %2e @ \\ é".split(" "),
      fieldsWith: (url: string) => httpModule({ url }),
    },
    {
      field: "limits.timeout",
      first: ["1s", "0", ".5h", "+1m", "-1s"],
      parts: "0 1 25 . s m ns \u00b5s h - + d".split(" "),
      fieldsWith: (timeout: string) => withLimits({ timeout }),
    },
  ])(
    "the CRD admits every $field value that the runtime admits",
    async (property) => {
      const seen = new Set<string>();

      await fc.assert(
        fc.property(textOfParts(property), (text) => {
          const fields = property.fieldsWith(text);
          const row = { name: text, fields, allowUnpinnedTags: true };
          const verdict = kindOf(byRuntime("v1", row));
          seen.add(verdict);
          if (verdict === "admitted") expect(byCrd("v1", row)).toBe("admitted");
        }),
        { numRuns: 500 },
      );

      expect([...seen].sort()).toEqual(["admitted", "refused"]);
    },
  );

  it("is tested with at least the expected number of Inputs and constraints", () => {
    expect(admittedRows.length).toBeGreaterThan(100);
    expect(REFUSED.length).toBeGreaterThan(250);
    expect(CONSTRAINTS.length).toBeGreaterThan(60);
  });
});

function schemaOf(version: string): StructuralSchema {
  const found = CRD.spec.versions.find(({ name }) => name === version);
  return found?.schema.openAPIV3Schema ?? {};
}

function inputOf(version: string, fields: JsonObject): JsonObject {
  const apiVersion = `wasm.fn.crossplane.io/${version}`;
  return { apiVersion, kind: "Input", ...fields };
}

function byCrd(version: string, { fields }: InputRow): string {
  const verdict = validate(inputOf(version, fields));
  return verdict.kind === "refused" ? `refused: ${verdict.reason}` : "admitted";
}

function byRuntime(
  version: string,
  { fields, allowUnpinnedTags = false }: InputRow,
  ceilings: Partial<InputCeilings> = {},
): string {
  return runtimeVerdict(inputOf(version, fields), {
    ...CEILINGS,
    allowUnpinnedTags,
    ...ceilings,
  });
}

function runtimeVerdict(input: JsonObject, ceilings: InputCeilings): string {
  try {
    admitInput(input, ceilings, sourceParsers);
    return "admitted";
  } catch (error) {
    if (!(error instanceof AdmissionError)) throw error;
    return `refused: ${error.message}`;
  }
}

function kindOf(verdict: string): string {
  return verdict.split(":")[0] ?? "";
}

/** Generates a string: one element of `first`, followed by up to five elements of `parts`. */
function textOfParts(from: {
  readonly first: readonly string[];
  readonly parts: readonly string[];
}): fc.Arbitrary<string> {
  return fc
    .tuple(
      fc.constantFrom(...from.first),
      fc.array(fc.constantFrom(...from.parts), { maxLength: 5 }),
    )
    .map(([first, parts]) => first + parts.join(""));
}

/** Lists the invalid Inputs that the CRD would admit without the constraint. */
function admittedWithout({ remove }: Constraint): string[] {
  const crd = structuredClone(CRD);
  for (const { schema } of crd.spec.versions) remove(schema.openAPIV3Schema);
  const validateWithout = createCrdValidator(crd);
  return REFUSED.filter(
    ({ fields }) => validateWithout(inputOf("v1", fields)).kind === "admitted",
  ).map(({ name }) => name);
}
