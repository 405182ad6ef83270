/** The cluster test `generative-render` checks these rules against Crossplane. */
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  Ready,
  Severity,
  Status,
  Target,
} from "../../../../src/gen/run_function_pb.js";
import {
  configMap,
  desiring,
  observedAs,
  rig,
  run,
  runWith,
  serve,
  useRig,
  warningsIn,
  write,
  writeList,
  xrdJson,
  xrYaml,
} from "../../render/fixtures.js";

const bucket = { apiVersion: "s3.example.org/v1", kind: "Bucket" };
const secret = { apiVersion: "v1", kind: "Secret" };
const details = { password: Buffer.from("classified") };
const ofXr = (composite: object) => ({ desired: { composite } });
const withMetadata = (metadata: unknown) =>
  desiring({ a: { ...bucket, metadata } });

async function warningsOf(response: object, ...flags: string[]) {
  await serve(() => response);
  const { code, stderr } = await run(...flags);
  expect(code, stderr).toBe(0);
  expect(stderr).not.toContain("classified");
  return warningsIn(stderr);
}

describe("cli/render warns about an XR's response with", () => {
  useRig();

  it.each<[string, object, string]>([
    ["output", { output: { a: 1 } }, "ignores output in a Composition"],
    [
      "a negative TTL",
      { meta: { ttl: { seconds: -1n } } },
      "negative meta.ttl",
    ],
    [
      "a system condition",
      { conditions: [{ type: "Ready", status: Status.CONDITION_TRUE }] },
      'ignores the condition "Ready"',
    ],
    [
      "a condition without a status",
      { conditions: [{ type: "Done" }] },
      "becomes Unknown",
    ],
    ["an unknown severity", { results: [{ severity: 9 }] }, "the Severity 9"],
    [
      "26 results",
      { results: Array(26).fill({ severity: Severity.NORMAL }) },
      "after a burst of 25",
    ],
    [
      "a requirement without a kind",
      { requirements: { resources: { a: { apiVersion: "v1" } } } },
      'cannot fetch the requirement "a", whose kind is empty',
    ],
    [
      "a requirement that names a Secret without its namespace",
      {
        requirements: {
          resources: {
            a: { ...secret, match: { case: "matchName", value: "a" } },
          },
        },
      },
      "which names a Secret without its namespace",
    ],
    [
      "the XR's labels and spec",
      ofXr({
        resource: { metadata: { labels: { a: "b" } }, spec: { size: 0 } },
      }),
      "ignores the desired XR's metadata.labels.a, spec.size:",
    ],
    [
      "conditions in the XR's status",
      ofXr({ resource: { status: { conditions: [{ type: "Done" }] } } }),
      "return it in the response's conditions",
    ],
    [
      "the connection details of a namespaced XR",
      ofXr({ connectionDetails: details }),
      "connection details password: only a legacy XR has them",
    ],
    [
      "a resource's connection details",
      {
        desired: {
          resources: { a: { resource: bucket, connectionDetails: details } },
        },
      },
      'ignores the connection details password of the resource "a"',
    ],
    [
      "a resource's status",
      desiring({ a: { ...bucket, status: { phase: "Ready" } } }),
      'ignores status of the resource "a"',
    ],
    [
      "a connection Secret reference without a name",
      desiring({ a: { ...bucket, spec: { writeConnectionSecretToRef: {} } } }),
      'writeConnectionSecretToRef of the resource "a" has no name,',
    ],
    ["an empty pipeline name", desiring({ "": bucket }), "has an empty name"],
    [
      "one of Crossplane's labels",
      withMetadata({ labels: { "crossplane.io/composite": "mine" } }),
      'Crossplane sets it to "thing"',
    ],
    [
      "another name in the annotation",
      withMetadata({
        annotations: { "crossplane.io/composition-resource-name": "b" },
      }),
      "the resource's name in the pipeline",
    ],
    ["a name that is a number", withMetadata({ name: 7 }), "not a string"],
    ["metadata that is a list", withMetadata([]), "not an object"],
    ["a generation", withMetadata({ generation: 3 }), "the API server sets it"],
    ["a UID", withMetadata({ uid: "1" }), "metadata.uid: only the API server"],
    [
      "a misspelled metadata field",
      withMetadata({ lables: {} }),
      "metadata.lables",
    ],
    [
      "an invalid finalizer",
      withMetadata({ finalizers: ["a b"] }),
      "finalizers",
    ],
    [
      "an owner that is in no file",
      withMetadata({
        ownerReferences: [{ ...configMap, name: "a", uid: "1" }],
      }),
      "no object in the files has the UID of ConfigMap a",
    ],
    [
      "an invalid apiVersion",
      desiring({ a: { ...bucket, apiVersion: "a/v1/" } }),
      "apiVersion: expected",
    ],
    [
      "a Service name with a dot",
      desiring({
        a: { apiVersion: "v1", kind: "Service", metadata: { name: "a.b" } },
      }),
      "metadata.name: expected at most 63",
    ],
    [
      "a ConfigMap with a spec",
      desiring({ a: { ...configMap, spec: {} } }),
      "does not declare spec",
    ],
    [
      "an invalid ConfigMap key",
      desiring({ a: { ...configMap, data: { "a/b": "" } } }),
      'data["a/b"]: expected a key',
    ],
    [
      "a ConfigMap above 1 MiB",
      desiring({ a: { ...configMap, data: { a: "x".repeat(2 ** 20 + 1) } } }),
      "expected at most 1048576 bytes",
    ],
    [
      "Secret data that is not base64",
      desiring({ a: { ...secret, data: { a: "classified" } } }),
      'data["a"]: expected base64',
    ],
    [
      "a TLS Secret without its key",
      desiring({
        a: { ...secret, type: "kubernetes.io/tls", data: { "tls.crt": "" } },
      }),
      'expected the key "tls.key"',
    ],
  ])("%s", async (_name, response, message) => {
    expect(await warningsOf(response)).toEqual([
      expect.stringContaining(message),
    ]);
  });

  it.each<[string, object, object, string]>([
    [
      "another name",
      bucket,
      { ...bucket, metadata: { name: "new" } },
      'ignores metadata.name "new" of the resource "a": an existing resource keeps its name, "a-1"',
    ],
    [
      "another name prefix",
      bucket,
      { ...bucket, metadata: { generateName: "new-" } },
      "ignores metadata.generateName",
    ],
    [
      "new data for an immutable Secret",
      { ...secret, immutable: true, data: { a: "YQ==" } },
      { ...secret, immutable: true, stringData: { a: "classified" } },
      "the existing object is immutable",
    ],
    [
      "another Secret type",
      { ...secret, type: "Opaque" },
      { ...secret, type: "example.org/token" },
      "type: the field is immutable",
    ],
  ])("%s for an existing resource", async (_name, old, next, message) => {
    const observed = await writeList("o.yaml", observedAs("a", old));

    expect(await warningsOf(desiring({ a: next }), "-o", observed)).toEqual([
      expect.stringContaining(message),
    ]);
  });

  it("another namespace for an existing resource of a cluster-scoped XR", async () => {
    await write("xr.yaml", xrYaml.replace("  namespace: team-a\n", ""));
    const observed = await writeList("o.yaml", observedAs("a", bucket));

    expect(
      await warningsOf(withMetadata({ namespace: "b" }), "-o", observed),
    ).toEqual([expect.stringContaining('keeps its namespace, "team-a"')]);
  });

  it("the name of an object that another controller has", async () => {
    const ownerReferences = [
      { kind: "XOther", name: "b", uid: "2", controller: true },
    ];
    const existing = await writeList(
      "e.yaml",
      observedAs("a", bucket, { ownerReferences }),
    );

    expect(
      await warningsOf(withMetadata({ name: "a-1" }), "-e", existing),
    ).toEqual([expect.stringContaining("its controller is XOther b")]);
  });

  it("a null in the XR's status, and a missing required field", async () => {
    const status = { required: ["b"], properties: { a: { type: "string" } } };
    const xrd = await write("xrd.yaml", xrdJson({ status }));

    expect(
      await warningsOf(
        ofXr({ resource: { status: { a: null } } }),
        "--xrd",
        xrd,
      ),
    ).toEqual([
      expect.stringContaining("rejects the XR's status.a: got null"),
      expect.stringMatching(/rejects the XR's status: .*b/u),
    ]);
  });

  it.each([
    [
      "no Secret to write them to",
      "",
      [],
      "has no spec.writeConnectionSecretToRef",
    ],
    [
      "a key that the XRD filters",
      "writeConnectionSecretToRef: {name: a, namespace: a}",
      ["user"],
      "not in the XRD's connectionSecretKeys",
    ],
  ])(
    "a legacy XR's connection details and %s",
    async (_name, spec, keys, message) => {
      await write(
        "xr.yaml",
        xrYaml
          .replace("  namespace: team-a\n", "")
          .replace("size: 3", spec || "a: b"),
      );
      const fields = { scope: "LegacyCluster", connectionSecretKeys: keys };
      const xrd = await write("xrd.yaml", xrdJson({}, fields));

      expect(
        await warningsOf(ofXr({ connectionDetails: details }), "--xrd", xrd),
      ).toEqual([expect.stringContaining(message)]);
    },
  );
});

describe("cli/render does not warn about", () => {
  useRig();

  it("the zero values of typed models, and what the SDK templates return", async () => {
    const metadata = {
      creationTimestamp: null,
      generation: 0,
      name: "",
      labels: null,
    };
    const status = { atProvider: {}, replicas: 0, conditions: [] };
    const response = {
      meta: { tag: "a", ttl: { seconds: 60n } },
      output: {},
      context: { a: 1 },
      conditions: [
        {
          type: "Done",
          status: Status.CONDITION_TRUE,
          target: Target.COMPOSITE_AND_CLAIM,
        },
      ],
      desired: {
        composite: {
          resource: {
            apiVersion: "example.org/v1",
            kind: "XThing",
            metadata,
            spec: {},
          },
        },
        resources: { a: { resource: { ...bucket, metadata, status } } },
      },
    };

    expect(await warningsOf(response)).toEqual([]);
  });

  it("a resource that is nested 100 deep", async () => {
    let spec = {};
    for (let depth = 0; depth < 100; depth++) spec = { spec };

    expect(await warningsOf(desiring({ a: { ...bucket, spec } }))).toEqual([]);
  });

  it("a copy of the observed state", async () => {
    const stored = { uid: "1", generation: 2, resourceVersion: "3" };
    const observed = await writeList(
      "o.yaml",
      observedAs("a", { ...bucket, status: { phase: "Ready" } }, stored),
      observedAs("b", { ...secret, immutable: true, data: { a: "YQ==" } }),
    );
    await serve((request) => ({ desired: request.observed }));

    expect(warningsIn((await run("-o", observed)).stderr)).toEqual([]);
  });
});

describe("cli/render warns about an Operation's response with", () => {
  useRig();

  const named = { ...bucket, metadata: { name: "a" } };

  it.each<[string, object, string]>([
    ["conditions", { conditions: [{ type: "Done" }] }, "ignores conditions"],
    [
      "a result's reason",
      { results: [{ severity: Severity.NORMAL, reason: "Rotated" }] },
      'reasons of results in an Operation: "Rotated"',
    ],
    ["an XR", ofXr({ resource: { status: { a: 1 } } }), "composite resource"],
    [
      "readiness",
      { desired: { resources: { a: { resource: named, ready: Ready.TRUE } } } },
      "ignores the readiness",
    ],
    ["an invalid name", withMetadata({ name: "A" }), "metadata.name: expected"],
    [
      "a namespace for a cluster-scoped kind",
      desiring({
        a: {
          apiVersion: "v1",
          kind: "Namespace",
          metadata: { name: "a", namespace: "b" },
        },
      }),
      "ignores its metadata.namespace",
    ],
  ])("%s", async (_name, response, message) => {
    await write(
      "operation.yaml",
      `apiVersion: ops.crossplane.io/v1alpha1
kind: Operation
metadata: {name: rotate}
spec: {mode: Pipeline, pipeline: [{step: one, functionRef: {name: fn}}]}`,
    );
    await serve(() => ({ output: { stored: true }, ...response }));

    const { stderr } = await runWith([join(rig.dir, "operation.yaml")]);

    expect(warningsIn(stderr)).toEqual([expect.stringContaining(message)]);
  });
});
