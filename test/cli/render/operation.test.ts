import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  configMap,
  identity,
  rig,
  run,
  runWith,
  serve,
  useRig,
  write,
} from "./fixtures.js";

useRig();

describe("cli/render: an Operation", () => {
  const pipeline = "[{step: step-1, functionRef: {name: fn}}]";
  const operationOf = (kind: string) =>
    `apiVersion: ops.crossplane.io/v1alpha1\nkind: ${kind}\nmetadata: {name: nightly, labels: {a: b}}\nspec: ${
      kind === "Operation"
        ? `{mode: Pipeline, pipeline: ${pipeline}}`
        : `{schedule: "@daily", operationTemplate: {metadata: {labels: {c: d}}, spec: {pipeline: ${pipeline}}}}`
    }\n`;
  const conditions = [
    ["Succeeded", "PipelineSuccess"],
    ["ValidPipeline", "ValidPipeline"],
    ["Synced", "ReconcileSuccess"],
  ].map(([type, reason]) => ({
    type,
    reason,
    status: "True",
    lastTransitionTime: "2024-01-01T00:00:00Z",
  }));
  const named = (name: string) => ({
    resource: { ...configMap, metadata: { name, namespace: "team-a" } },
  });
  const operate = async (kind: string, ...flags: string[]) =>
    await runWith(
      [
        await write("operation.yaml", operationOf(kind)),
        join(rig.dir, "functions.yaml"),
      ],
      flags,
    );

  it.each(["Operation", "CronOperation", "WatchOperation"])(
    "runs the steps of the kind %s without a composite resource",
    async (kind) => {
      const requests = await serve(() => ({
        desired: { resources: { b: named("one"), a: named("two") } },
        output: { done: 2 },
      }));

      const { code, stderr, documents } = await operate(kind);

      expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
      expect(requests[0]?.observed).toBeUndefined();
      const reference = { ...configMap, namespace: "team-a" };
      expect(documents).toEqual([
        {
          apiVersion: "ops.crossplane.io/v1alpha1",
          kind: "Operation",
          metadata: {
            name: "nightly",
            labels: kind === "Operation" ? { a: "b" } : { c: "d" },
          },
          status: {
            conditions,
            appliedResourceRefs: [
              { ...reference, name: "one" },
              { ...reference, name: "two" },
            ],
            pipeline: [{ step: "step-1", output: { done: 2 } }],
          },
        },
        named("two").resource,
        named("one").resource,
      ]);
    },
  );

  it("prints its spec and metadata with -x", async () => {
    await serve(identity);

    const { documents } = await operate("CronOperation", "-x");

    expect(documents).toEqual([
      {
        apiVersion: "ops.crossplane.io/v1alpha1",
        kind: "Operation",
        metadata: { name: "nightly", labels: { c: "d" } },
        spec: {
          pipeline: [{ step: "step-1", functionRef: { name: "fn" } }],
        },
        status: { appliedResourceRefs: [], conditions },
      },
    ]);
  });

  it("passes the watched resource to each step", async () => {
    const requests = await serve(identity);
    const watched = await write(
      "watched.yaml",
      "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: seen, namespace: a}\n",
    );

    const { code } = await operate("WatchOperation", "-w", watched);

    expect(code).toBe(0);
    expect(requests[0]?.requiredResources).toMatchObject({
      "ops.crossplane.io/watched-resource": {
        items: [{ resource: { metadata: { name: "seen" } } }],
      },
    });
  });

  it("refuses a desired resource without a name", async () => {
    await serve(() => ({
      desired: { resources: { a: { resource: configMap } } },
    }));

    expect(await operate("Operation")).toMatchObject({
      code: 1,
      stdout: "",
      stderr:
        'render: the pipeline desires a resource "a" without metadata.name\n',
    });
  });

  it("is not inferred from two file arguments when the first is an XR", async () => {
    const files = ["xr.yaml", "functions.yaml"].map((name) =>
      join(rig.dir, name),
    );

    const { code, stderr } = await runWith(files);

    expect(code).toBe(2);
    expect(stderr).toMatch(
      /functions\.yaml, line 2: .* Composition, got pkg\.crossplane\.io\/v1 Function\n/,
    );
  });

  it("refuses --observed-resources, and --watched-resource is refused for an XR", async () => {
    const file = join(rig.dir, "xr.yaml");

    expect((await operate("Operation", "-o", file)).stderr).toBe(
      "render: --observed-resources does not apply to an Operation: remove it\n",
    );
    expect((await run("-w", file)).stderr).toBe(
      "render: --watched-resource does not apply to a composite resource: remove it\n",
    );
  });
});
