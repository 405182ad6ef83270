import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  configMap,
  desiring,
  rig,
  run,
  runWith,
  serve,
  useRig,
  warningsIn,
  write,
  writeList,
  xrdJson,
} from "../render/fixtures.js";

const BUCKET = { apiVersion: "s3.example.org/v1", kind: "Bucket" };
const STRING = { type: "string" };
const object = (properties: object, required?: string[]) => ({
  type: "object",
  properties,
  required,
});
const forProvider = object(
  {
    region: { type: "string", enum: ["eu", "us"] },
    size: { type: "integer", default: 1 },
    note: { type: "string", nullable: true },
    tags: { type: "object", additionalProperties: STRING },
    rules: {
      type: "array",
      "x-kubernetes-list-map-keys": ["name"],
      items: object({ name: STRING }),
    },
  },
  ["region", "size"],
);
const schema = object({
  spec: object({ forProvider }),
  status: object({ phase: STRING }, ["phase"]),
});

function crd(fields = {}, version = {}) {
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: "buckets.s3.example.org" },
    spec: {
      group: "s3.example.org",
      names: { kind: "Bucket" },
      scope: "Namespaced",
      versions: [
        {
          name: "v1",
          schema: { openAPIV3Schema: schema },
          subresources: { status: {} },
          ...version,
        },
      ],
      ...fields,
    },
  };
}

function openApi(group: string, kind: string, root: object): string {
  const type = {
    "x-kubernetes-group-version-kind": [{ group, version: "v1", kind }],
  };
  return JSON.stringify({
    components: { schemas: { a: { ...root, ...type } } },
  });
}

const bucket = (fields: object) => ({
  ...BUCKET,
  spec: { forProvider: { region: "eu", ...fields } },
});

async function stderrOf(resource: object, ...flags: string[]) {
  await serve(() => desiring({ a: resource, builtIn: configMap }));
  const { code, stderr } = await run(...flags);
  expect(code, stderr).toBe(0);
  return stderr;
}

describe.each([
  ["--crds", () => writeList("crds.yaml", configMap, crd())],
  ["--required-resources", () => writeList("crds.yaml", crd())],
  [
    "--required-schemas",
    () => write("v1.json", openApi("s3.example.org", "Bucket", schema)),
  ],
])("cli/render with a schema from %s", (flag, writeSchema) => {
  useRig();

  it.each([
    [{ regoin: "eu" }, "its schema does not declare spec.forProvider.regoin"],
    [{ region: "mars" }, "spec.forProvider.region: "],
    [{ region: undefined }, "spec.forProvider: "],
    [{ size: "1" }, "spec.forProvider.size: got string, want integer"],
    [{ tags: null }, "spec.forProvider.tags: got null"],
    [{ rules: [{ name: "a" }, { name: "a" }] }, "two items have the same key"],
  ])("warns about %j", async (fields, message) => {
    const resource = JSON.parse(JSON.stringify(bucket(fields)));

    expect(
      warningsIn(await stderrOf(resource, flag, await writeSchema())),
    ).toEqual([expect.stringContaining(message)]);
  });

  it("accepts defaulted and nullable fields, and an empty status", async () => {
    const resource = {
      ...bucket({ size: null, note: null, tags: {} }),
      status: {},
    };

    expect(await stderrOf(resource, flag, await writeSchema())).toBe("");
  });
});

describe("cli/render --crds", () => {
  useRig();

  const withCrd = async (definition = crd()) =>
    `--crds=${await writeList("crds.yaml", definition)}`;

  it("warns about a kind that no schema defines", async () => {
    const resource = { ...bucket({}), apiVersion: "gcs.example.org/v1" };

    expect(warningsIn(await stderrOf(resource, await withCrd()))).toEqual([
      expect.stringContaining("do not define gcs.example.org/v1 Bucket"),
    ]);
  });

  it.each([
    ["lacks", "v2", true, "(v1)"],
    ["does not serve", "v1", false, "(none)"],
  ])(
    "rejects a version that the CRD %s",
    async (_name, version, served, others) => {
      const apiVersion = `s3.example.org/${version}`;
      const flag = await withCrd(crd({}, { served }));

      expect(await stderrOf({ ...bucket({}), apiVersion }, flag)).toBe(
        `render: warning: the API server rejects the resource "a": apiVersion: expected a version that the kind's CRD serves ${others}, got "${apiVersion}" [resource-rejected]\n`,
      );
    },
  );

  it("accepts a version that one of several copies of the CRD serves", async () => {
    const file = await writeList("crds.yaml", crd(), crd({}, { name: "v2" }));

    expect(await stderrOf(bucket({}), `--crds=${file}`)).toBe("");
  });

  it("says that CEL rules were not evaluated", async () => {
    const rules = {
      ...schema,
      "x-kubernetes-validations": [{ rule: "false" }],
    };
    const definition = crd({}, { schema: { openAPIV3Schema: rules } });

    expect(await stderrOf(bucket({}), await withCrd(definition))).toBe(
      "render: unchecked: the CEL rules of s3.example.org/v1 Bucket were not evaluated: pipe the output of render into crossplane resource validate\n",
    );
  });

  it("takes the scope from the CRD", async () => {
    const stderr = await stderrOf(
      bucket({}),
      await withCrd(crd({ scope: "Cluster" })),
    );

    expect(stderr).toContain("a namespaced XR cannot compose");
  });

  it("checks the types in a status that the API server discards", async () => {
    const resource = { ...bucket({}), status: { phase: 0 } };

    expect(warningsIn(await stderrOf(resource, await withCrd()))).toEqual([
      expect.stringContaining("status.phase: got number, want string"),
    ]);
  });

  it("accepts a status if the CRD has no status subresource", async () => {
    const resource = { ...bucket({}), status: { phase: "a" } };

    expect(
      await stderrOf(resource, await withCrd(crd({}, { subresources: {} }))),
    ).toBe("");
  });

  it("checks a nested XR against its XRD", async () => {
    const xrd = await write(
      "xrd.yaml",
      xrdJson({ spec: object({ size: STRING }) }),
    );
    const nested = {
      apiVersion: "example.org/v1",
      kind: "XThing",
      spec: { sise: "a", crossplane: { compositionRef: { name: "a" } } },
    };

    expect(warningsIn(await stderrOf(nested, "--crds", xrd))).toEqual([
      expect.stringMatching(/does not declare spec\.sise$/u),
    ]);
  });

  it("searches subdirectories, and parses only the files of composed kinds", async () => {
    await mkdir(join(rig.dir, "crds/s3"), { recursive: true });
    await writeList("crds/s3/buckets.yaml", crd());
    await write("crds/other.yaml", "kind: CustomResourceDefinition\n\t[broken");

    const stderr = await stderrOf(
      bucket({ a: 1 }),
      "--crds",
      join(rig.dir, "crds"),
    );

    expect(stderr).toContain("does not declare spec.forProvider.a");
  });

  it("refuses a file without definitions", async () => {
    const file = await write("provider.yaml", "kind: Provider\n");

    expect(await run("--crds", file)).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /--crds: .*provider.yaml: expected a Custom/u,
      ),
    });
  });

  it("checks an Operation's patch together with the existing object", async () => {
    const metadata = { name: "a", namespace: "a" };
    const operation = await write(
      "operation.yaml",
      `apiVersion: ops.crossplane.io/v1alpha1
kind: Operation
metadata: {name: resize}
spec: {mode: Pipeline, pipeline: [{step: one, functionRef: {name: fn}}]}`,
    );
    const patch = { ...BUCKET, metadata, spec: { forProvider: { size: 2 } } };
    await serve(() => desiring({ a: patch }));
    const existing = await writeList("e.yaml", { ...bucket({}), metadata });

    const alone = await runWith([operation], [await withCrd()]);
    const merged = await runWith(
      [operation],
      [await withCrd(), "-e", existing],
    );

    expect(alone.stderr).toContain("pass it with --required-resources");
    expect(merged.stderr).toBe("");
  });
});

describe("cli/render with the schema of a built-in kind", () => {
  useRig();

  it.each([
    { rule: { operator: "In", effect: "" }, want: /^$/u },
    { rule: { operator: "In", effect: "in" }, want: /rules\[\]\.effect/u },
    { rule: { operator: "" }, want: /rules\[\]\.operator/u },
  ])(
    "treats only an optional enum's empty string as unset: $rule",
    async ({ rule, want }) => {
      const choice = { type: "string", enum: ["In"] };
      const items = object({ operator: choice, effect: choice }, ["operator"]);
      const root = object({ rules: { type: "array", items } });
      const file = await write("v1.json", openApi("apps", "Deployment", root));
      const resource = {
        apiVersion: "apps/v1",
        kind: "Deployment",
        rules: [rule],
      };

      expect(await stderrOf(resource, "-s", file)).toMatch(want);
    },
  );

  it("accepts nulls and free-form objects, unlike in a CRD", async () => {
    const root = object({
      data: { type: "object" },
      revision: { type: "integer" },
    });
    const file = await write(
      "v1.json",
      openApi("apps", "ControllerRevision", root),
    );
    const resource = {
      apiVersion: "apps/v1",
      kind: "ControllerRevision",
      data: { any: 1 },
      revision: null,
    };

    expect(await stderrOf(resource, "-s", file)).toBe("");
  });
});

describe("cli/render with the API paths of an OpenAPI document", () => {
  useRig();

  const withPath = (path: string, kind: string) => {
    const type = { group: "s3.example.org", version: "v1", kind };
    const paths = {
      [path]: { patch: { "x-kubernetes-group-version-kind": type } },
    };
    const document = JSON.parse(openApi("s3.example.org", "Bucket", schema));
    return write("v1.json", JSON.stringify({ ...document, paths }));
  };

  it("takes the scope from them", async () => {
    const file = await withPath(
      "/apis/s3.example.org/v1/buckets/{name}",
      "Bucket",
    );

    expect(await stderrOf(bucket({}), "-s", file)).toContain(
      "is a cluster-scoped Bucket",
    );
  });

  it("does not know a kind that has none, such as a list", async () => {
    const file = await withPath(
      "/apis/s3.example.org/v1/others/{name}",
      "Other",
    );

    expect(await stderrOf(bucket({}), "-s", file)).toContain("do not define");
  });
});
