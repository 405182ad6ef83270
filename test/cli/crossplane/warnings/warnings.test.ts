import { describe, expect, it } from "vitest";

import {
  compositionYaml,
  configMap,
  run,
  serve,
  useRig,
  write,
  xrdJson,
  xrYaml,
} from "../../render/fixtures.js";

async function warningsOf(
  resources: Record<string, object>,
  status = {},
  ...flags: string[]
) {
  await serve(() => ({
    desired: {
      composite: { resource: { status } },
      resources: Object.fromEntries(
        Object.entries(resources).map(([name, resource]) => [
          name,
          { resource },
        ]),
      ),
    },
  }));
  const { code, stderr } = await run(...flags);
  expect(code).toBe(0);
  return stderr
    .split("\n")
    .filter((line) => line.startsWith("render: warning: "));
}

describe("cli/render warnings", () => {
  useRig();

  it("report two resources with the same identity, across API versions", async () => {
    const named = (apiVersion: string) => ({
      apiVersion,
      kind: "Thing",
      metadata: { name: "same" },
    });

    const warnings = await warningsOf({
      a: named("example.org/v1"),
      b: named("example.org/v2"),
      c: named("other.org/v1"),
      generated: configMap,
      again: configMap,
    });

    expect(warnings).toEqual([
      expect.stringContaining('"a" and "b" are both Thing team-a/same'),
    ]);
  });

  it("report a namespaced kind without a namespace", async () => {
    await write("xr.yaml", xrYaml.replace("  namespace: team-a\n", ""));

    const warnings = await warningsOf({
      a: configMap,
      b: { apiVersion: "s3.aws.m.upbound.io/v1beta1", kind: "Bucket" },
      placed: { ...configMap, metadata: { namespace: "default" } },
      role: { apiVersion: "rbac.authorization.k8s.io/v1", kind: "ClusterRole" },
      unknown: { apiVersion: "constructor/v1", kind: "ConfigMap" },
    });

    expect(warnings).toEqual([
      expect.stringContaining('"a" is a ConfigMap without metadata.namespace'),
      expect.stringContaining('"b" is a Bucket without metadata.namespace'),
    ]);
  });

  it("report an observed resource without a name, which the function still receives", async () => {
    const annotations = { "crossplane.io/composition-resource-name": "a" };
    const observed = await write(
      "observed.yaml",
      JSON.stringify({ ...configMap, metadata: { annotations } }),
    );
    const requests = await serve(() => ({}));

    const { code, stderr } = await run("-o", observed);

    expect({ code, stderr }).toEqual({
      code: 0,
      stderr: expect.stringMatching(/warning: .*observed.yaml.*metadata.name/u),
    });
    expect(requests[0].observed.resources).toHaveProperty("a");
  });

  it.each([
    [
      "a label value with a space",
      { labels: { a: "has space" } },
      'labels["a"]: expected at most 63',
    ],
    [
      "a label value longer than 63 characters",
      { labels: { a: "x".repeat(64) } },
      'labels["a"]: expected at most 63',
    ],
    [
      "a label key with two slashes",
      { labels: { "a/b/c": "" } },
      'labels["a/b/c"]: expected a key',
    ],
    [
      "annotations larger than 256 KiB",
      { annotations: { a: "x".repeat(2 ** 18) } },
      "at most 262144 bytes",
    ],
    [
      "a label value that is not a string",
      { labels: { a: 1, b: "c" } },
      "discards all labels",
    ],
    [
      "an annotation value that is not a string",
      { annotations: { a: true } },
      "discards all annotations",
    ],
  ])("report %s", async (_name, metadata, want) => {
    const valid = {
      labels: { "a.b/C_d": "", e: "F.g" },
      annotations: { "A.b/c": " " },
    };

    const warnings = await warningsOf({
      a: { ...configMap, metadata },
      b: { ...configMap, metadata: valid },
    });

    expect(warnings).toEqual([expect.stringContaining(want)]);
  });

  it("report non-string Secret data without printing the value", async () => {
    const secret = { apiVersion: "v1", kind: "Secret" };

    const warnings = await warningsOf({
      a: { ...secret, stringData: { pin: 123456, user: "a" } },
    });

    expect(warnings).toEqual([
      expect.stringMatching(
        /"a": stringData\["pin"\]: expected a string \[[a-z-]+\]$/u,
      ),
    ]);
  });

  it("report a cluster-scoped resource of a namespaced XR", async () => {
    const warnings = await warningsOf({
      a: { apiVersion: "v1", kind: "Namespace" },
      b: { apiVersion: "s3.aws.upbound.io/v1beta1", kind: "Bucket" },
      c: { apiVersion: "s3.aws.m.upbound.io/v1beta1", kind: "Bucket" },
    });

    expect(warnings).toEqual([
      expect.stringContaining('"a" is a cluster-scoped Namespace'),
      expect.stringContaining('"b" is a cluster-scoped Bucket'),
    ]);
  });

  it("report a status value that the XRD rejects", async () => {
    const status = { properties: { count: { type: "integer" } } };
    const xrd = await write("xrd.yaml", xrdJson({ status }));

    expect(await warningsOf({}, { count: "1" }, `--xrd=${xrd}`)).toEqual([
      expect.stringContaining("rejects the XR's status.count: "),
    ]);
  });

  it.each([
    [
      "an XR name longer than 63 characters",
      "xr.yaml",
      xrYaml.replace("name: thing", `name: ${"a".repeat(64)}`),
      "metadata.name: expected at most 63",
    ],
    [
      "an invalid XR namespace",
      "xr.yaml",
      xrYaml.replace("team-a", "Team_A"),
      "metadata.namespace: expected",
    ],
    [
      "a compositionRef that names another Composition",
      "xr.yaml",
      xrYaml.replace("size: 3", "crossplane: {compositionRef: {name: other}}"),
      'would use the Composition "other"',
    ],
    [
      "an unknown field in a pipeline step",
      "composition.yaml",
      compositionYaml("inputs: {}"),
      "pipeline[0].inputs: a cluster rejects this unknown field",
    ],
    [
      "a step input without apiVersion and kind",
      "composition.yaml",
      compositionYaml("input: {a: b}"),
      "an input without apiVersion and kind",
    ],
    [
      "a required resource with both name and matchLabels",
      "composition.yaml",
      compositionYaml(
        "requirements: {requiredResources: [{requirementName: r, apiVersion: v1, kind: A, name: a, matchLabels: {}}]}",
      ),
      "both name and matchLabels",
    ],
  ])("report %s", async (_name, file, content, want) => {
    await write(file, content);

    expect(await warningsOf({})).toEqual([expect.stringContaining(want)]);
  });

  it.each([
    "--observed-resources=",
    "--required-resources=",
    "--function-credentials=",
    "--context-files=key=",
  ])("report an empty file passed to %s", async (flag) => {
    const file = await write("empty.yaml", "# nothing\n");

    expect(await warningsOf({}, {}, flag + file)).toEqual([
      expect.stringMatching(/empty\.yaml is empty \[file-empty\]$/u),
    ]);
  });

  it("do not depend on the order of the response's keys", async () => {
    const xrd = await write(
      "xrd.yaml",
      xrdJson({ status: { properties: {} } }),
    );
    const warningsFor = (keys: string[]) => {
      const numbers = Object.fromEntries(keys.map((key) => [key, 1]));
      const resource = {
        ...configMap,
        data: numbers,
        metadata: { labels: numbers },
      };
      return warningsOf({ settings: resource }, numbers, `--xrd=${xrd}`);
    };

    const warnings = await warningsFor(["b", "a"]);

    expect(warnings.join()).toContain("does not declare status.a, status.b");
    expect(warnings).toEqual(await warningsFor(["a", "b"]));
  });

  it("report status fields that the XRD does not declare", async () => {
    const open = { "x-kubernetes-preserve-unknown-fields": true };
    const status = {
      // Crossplane ignores x-kubernetes-preserve-unknown-fields at the top level of the status.
      ...open,
      properties: {
        open,
        nested: { properties: { known: {} } },
        map: { additionalProperties: { type: "string" } },
        list: { items: { properties: { known: {} } } },
      },
    };
    const xrd = await write("xrd.yaml", xrdJson({ status }));

    const warnings = await warningsOf(
      {},
      {
        conditions: [],
        list: [{ known: 1, typo: 1 }, { typo: 2 }],
        map: { any: "a" },
        nested: { known: 1, typo: 1 },
        open: { any: { thing: 1 } },
        top: 1,
      },
      `--xrd=${xrd}`,
    );

    expect(warnings).toEqual([
      expect.stringContaining(
        "does not declare status.list[].typo, status.nested.typo, status.top, so",
      ),
    ]);
  });
});
