import { describe, expect, it } from "vitest";

import { Ready, Status, Target } from "../../../src/gen/run_function_pb.js";
import {
  compositionYaml,
  configMap,
  identity,
  run,
  serve,
  useRig,
  write,
  xrYaml,
} from "../render/fixtures.js";

const time = { lastTransitionTime: "2024-01-01T00:00:00Z" };
const responsive = {
  type: "Responsive",
  status: "True",
  reason: "WatchCircuitClosed",
  ...time,
};
const synced = {
  type: "Synced",
  status: "True",
  reason: "ReconcileSuccess",
  ...time,
};
const available = {
  type: "Ready",
  status: "True",
  reason: "Available",
  ...time,
};

/** An XR as `kubectl get -o yaml` prints it. */
const storedYaml = `
apiVersion: example.org/v1
kind: XThing
metadata:
  name: thing
  namespace: team-a
  uid: 6f1c2f6e-0000-4000-8000-000000000001
  generation: 4
  managedFields: [{manager: kubectl, operation: Apply}]
spec: {size: 3, crossplane: {compositionRef: {name: things}}}
status:
  old: true
  conditions:
  - {type: Synced, status: "True", reason: ReconcileSuccess, observedGeneration: 3}
  - {type: Ready, status: "False", reason: Creating, observedGeneration: 3, lastTransitionTime: "2026-01-01T00:00:00Z"}
  - {type: Mine, status: "True", reason: M}
`;

/**
 * The expected output is that of `crossplane render` 2.3 and later, which runs Crossplane's own
 * reconciler.
 */
describe("cli/render parity with Crossplane", () => {
  useRig();

  // The expected UIDs come from Python's uuid.uuid5, and the names from its hashlib.
  it.each([
    {
      name: "that is namespaced",
      xr: xrYaml,
      uid: "1f0a367a-a3b9-5c8d-956c-43970bcdebcc",
      want: "thing-efa26b8f087e",
    },
    {
      name: "that is cluster-scoped",
      xr: xrYaml.replace("  namespace: team-a\n", ""),
      uid: "e5bd1d7b-6e0d-51ae-862b-0c5d2ad65789",
      want: "thing-79884d994f98",
    },
    {
      name: "that has a UID",
      xr: xrYaml.replace("  name: thing", "  name: thing\n  uid: u-1"),
      uid: "u-1",
      want: "thing-9298914bcdeb",
    },
  ])(
    "generates the resource names and owner references for an XR $name",
    async ({ xr, uid, want }) => {
      await write("xr.yaml", xr);
      await serve(() => ({
        desired: { resources: { b: { resource: configMap } } },
      }));

      const { documents } = await run();

      expect(documents).toMatchObject([
        { spec: { crossplane: { resourceRefs: [{ name: want }] } } },
        {
          metadata: {
            name: want,
            generateName: "thing-",
            ownerReferences: [{ uid, controller: true }],
          },
        },
      ]);
    },
  );

  it.each([
    {
      name: "a 50-character generateName",
      prefix: `${"a".repeat(49)}-`,
      want: `${"a".repeat(49)}-efa26b8f087e`,
    },
    {
      name: "a 51-character generateName",
      prefix: `${"a".repeat(50)}-`,
      want: `${"a".repeat(50)}-efa26b8f087e`,
    },
    {
      name: "a 52-character generateName",
      prefix: `${"a".repeat(51)}-`,
      want: `${"a".repeat(50)}-efa26b8f087e`,
    },
    {
      name: "a generateName that is truncated after a hyphen",
      prefix: `${"a".repeat(49)}-b-`,
      want: `${"a".repeat(49)}--efa26b8f087e`,
    },
    {
      name: "a short generateName without a trailing hyphen",
      prefix: "short",
      want: "short-efa26b8f087e",
    },
  ])(
    "generates a name of at most 63 characters from $name",
    async ({ prefix, want }) => {
      const metadata = { generateName: prefix };
      await serve(() => ({
        desired: { resources: { b: { resource: { ...configMap, metadata } } } },
      }));

      const { documents } = await run();

      expect(documents[1]).toMatchObject({ metadata: { name: want } });
    },
  );

  it("refuses a resource name with a colon, except for RBAC resources", async () => {
    const metadata = { name: "a:b" };
    const role = { apiVersion: "rbac.authorization.k8s.io/v1", kind: "Role" };
    await serve((_request, n) => ({
      desired: {
        resources: {
          a: { resource: { ...(n === 1 ? role : configMap), metadata } },
        },
      },
    }));

    expect(await run()).toMatchObject({ code: 0, stderr: "" });
    expect(await run()).toMatchObject({
      code: 1,
      stderr:
        'render: the composed resource "a" is named "a:b", expected at most 253 lowercase letters, digits, hyphens and dots, starting and ending with a letter or digit\n',
    });
  });

  it("sorts resourceRefs by apiVersion, kind and name", async () => {
    const named = (apiVersion: string, kind: string, name: string) => ({
      resource: { apiVersion, kind, metadata: { name, namespace: "other" } },
    });
    const resources = {
      a: named("v1", "Secret", "a"),
      b: named("v1", "ConfigMap", "z"),
      c: named("apps/v1", "Deployment", "x"),
      d: named("v1", "ConfigMap", "y"),
    };
    await serve(() => ({ desired: { resources } }));

    const inNamespace = await run();
    await write("xr.yaml", xrYaml.replace("  namespace: team-a\n", ""));
    const inCluster = await run();

    const references = [
      { apiVersion: "apps/v1", kind: "Deployment", name: "x" },
      { apiVersion: "v1", kind: "ConfigMap", name: "y" },
      { apiVersion: "v1", kind: "ConfigMap", name: "z" },
      { apiVersion: "v1", kind: "Secret", name: "a" },
    ];
    expect(inCluster.stderr).toBe("");
    expect(inNamespace.stderr).toContain(
      'render: warning: Crossplane ignores metadata.namespace "other" of the resource "a": a namespaced XR composes only in its own namespace, "team-a" [field-ignored]\n',
    );
    expect(inNamespace.documents[0]).toHaveProperty("spec", {
      crossplane: { resourceRefs: references },
    });
    expect(inCluster.documents[0]).toHaveProperty("spec", {
      crossplane: {
        resourceRefs: references.map((each) => ({
          ...each,
          namespace: "other",
        })),
      },
    });
  });

  it("prints empty resourceRefs when nothing is composed", async () => {
    await serve(identity);

    expect((await run()).documents).toEqual([
      {
        apiVersion: "example.org/v1",
        kind: "XThing",
        metadata: { name: "thing", namespace: "team-a" },
        spec: { crossplane: { resourceRefs: [] } },
        status: { conditions: [responsive, synced, available] },
      },
    ]);
  });

  it("uses the legacy XR layout with a v1 XRD", async () => {
    const definition = await write(
      "xrd.yaml",
      `
apiVersion: apiextensions.crossplane.io/v1
kind: CompositeResourceDefinition
metadata: {name: xthings.example.org}
spec: {group: example.org, names: {kind: XThing}, versions: [{name: v1}]}
`,
    );
    const requests = await serve(() => ({
      conditions: [
        {
          type: "Done",
          status: Status.CONDITION_TRUE,
          reason: "R",
          target: Target.COMPOSITE_AND_CLAIM,
        },
      ],
    }));

    const { documents } = await run("--xrd", definition);

    expect(requests[0]?.observed?.composite?.resource).toMatchObject({
      spec: { compositionRef: { name: "things" } },
    });
    expect(documents[0]).toMatchObject({
      spec: { resourceRefs: [] },
      status: { claimConditionTypes: ["Done"] },
    });
    expect(documents[0]).not.toHaveProperty("spec.crossplane");
  });

  it("carries over existing conditions and drops the rest of the old status", async () => {
    await write("xr.yaml", storedYaml);
    const requests = await serve(identity);

    const { documents } = await run("-x");

    expect(requests[0]?.observed?.composite?.resource).toMatchObject({
      status: {
        old: true,
        conditions: [
          {},
          { status: "False", lastTransitionTime: "2026-01-01T00:00:00Z" },
          {},
          responsive,
        ],
      },
    });
    expect(documents).toEqual([
      {
        apiVersion: "example.org/v1",
        kind: "XThing",
        metadata: {
          name: "thing",
          namespace: "team-a",
          generation: 4,
          uid: "6f1c2f6e-0000-4000-8000-000000000001",
        },
        spec: {
          size: 3,
          crossplane: { compositionRef: { name: "things" }, resourceRefs: [] },
        },
        status: {
          conditions: [
            { ...synced, observedGeneration: 3 },
            available,
            { type: "Mine", status: "True", reason: "M", ...time },
            { ...responsive, observedGeneration: 4 },
          ],
        },
      },
    ]);
  });

  it("lists the observed resources in the observed XR's resourceRefs", async () => {
    const observed = await write(
      "observed.yaml",
      `
apiVersion: v1
kind: ConfigMap
metadata: {name: b-1, namespace: team-a, annotations: {crossplane.io/composition-resource-name: b}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: a-1, namespace: team-a, annotations: {crossplane.io/composition-resource-name: a}}
`,
    );
    const requests = await serve(identity);

    await run("-o", observed);

    expect(requests[0]?.observed?.composite?.resource).toMatchObject({
      spec: {
        crossplane: { resourceRefs: [{ name: "a-1" }, { name: "b-1" }] },
      },
    });
  });

  it("drops the status and managedFields of a desired resource", async () => {
    const copied = {
      ...configMap,
      metadata: { name: "a", managedFields: [{ manager: "kubectl" }] },
      status: { phase: "old" },
    };
    await serve(() => ({
      desired: { resources: { a: { resource: copied, ready: Ready.TRUE } } },
    }));

    const { code, documents, stderr } = await run();

    expect(code).toBe(0);
    expect(documents[1]).not.toHaveProperty("status");
    expect(documents[1]).not.toHaveProperty("metadata.managedFields");
    expect(stderr).toContain(
      'render: warning: the API server rejects the resource "a": metadata.managedFields: ',
    );
  });

  it.each([
    {
      name: "is being deleted",
      field: 'deletionTimestamp: "2026-01-02T00:00:00Z"',
      conditions: [
        { ...synced, observedGeneration: 4 },
        {
          type: "Ready",
          status: "False",
          reason: "Deleting",
          ...time,
          observedGeneration: 4,
        },
      ],
      want: "is being deleted (metadata.deletionTimestamp is set)",
    },
    {
      name: "is paused",
      field: 'annotations: {crossplane.io/paused: "true"}',
      conditions: [
        {
          type: "Synced",
          status: "False",
          reason: "ReconcilePaused",
          message:
            "Reconciliation (including deletion) is paused via the pause annotation",
          observedGeneration: 4,
          ...time,
        },
        {
          type: "Ready",
          status: "False",
          reason: "Creating",
          ...time,
          observedGeneration: 3,
        },
      ],
      want: "is paused by its annotation crossplane.io/paused",
    },
  ])(
    "skips the pipeline for an XR that $name",
    async ({ field, conditions, want }) => {
      await write(
        "xr.yaml",
        storedYaml.replace("  generation: 4", `  generation: 4\n  ${field}`),
      );
      await write("composition.yaml", compositionYaml("", ""));
      const requests = await serve(identity);

      const { code, documents, stderr } = await run();

      expect({ code, stderr, calls: requests.length }).toEqual({
        code: 0,
        calls: 0,
        stderr: `render: XThing thing ${want}: Crossplane runs no pipeline for it\n`,
      });
      expect(documents).toMatchObject([
        {
          metadata: { resourceVersion: "999" },
          spec: { size: 3 },
          status: { old: true, conditions: [...conditions, {}, {}] },
        },
      ]);
      expect(documents[0]).not.toHaveProperty("metadata.managedFields");
    },
  );
});
