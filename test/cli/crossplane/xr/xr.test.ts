import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import {
  Ready,
  RunFunctionRequestSchema,
  Status,
} from "../../../../src/gen/run_function_pb.js";
import {
  fakeEngine,
  openScope,
  pipelineAround,
} from "../../../function/fixtures.js";
import {
  compositionYaml,
  configMap,
  functionsYaml,
  identity,
  run,
  serve,
  useRig,
  write,
  xrYaml,
} from "../../render/fixtures.js";

useRig();

describe("cli/render: --xrd", () => {
  const definitionOf = (more: object = {}, apiVersion = "v2") =>
    JSON.stringify({
      apiVersion: `apiextensions.crossplane.io/${apiVersion}`,
      kind: "CompositeResourceDefinition",
      metadata: { name: "xthings.example.org" },
      spec: {
        group: "example.org",
        names: { kind: "XThing", plural: "xthings" },
        versions: [
          { name: "v0" },
          {
            name: "v1",
            schema: {
              openAPIV3Schema: {
                type: "object",
                properties: {
                  spec: {
                    "x-kubernetes-preserve-unknown-fields": true,
                    properties: {
                      size: { default: 1 },
                      module: { default: {} },
                      owner: { default: "nobody" },
                      gone: { type: "string" },
                      kept: { nullable: true, default: "x" },
                      deep: {
                        default: {},
                        properties: { inner: { default: [1] } },
                      },
                      unset: { properties: { inner: { default: 1 } } },
                      list: { items: { properties: { a: { default: 2 } } } },
                      map: {
                        additionalProperties: {
                          properties: { b: { default: 3 } },
                        },
                      },
                    },
                  },
                  status: { properties: { phase: { default: "new" } } },
                },
              },
            },
          },
        ],
        ...more,
      },
    });
  const observedSpec = async (definition: string) => {
    const requests = await serve(identity);
    const file = await write("xrd.yaml", definition);

    const { code, stderr } = await run("--xrd", file);

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    return requests[0]?.observed?.composite?.resource;
  };

  it("applies schema defaults to the XR as the API server does", async () => {
    await write(
      "xr.yaml",
      xrYaml.replace(
        "  size: 3",
        "  size: 3\n  owner: null\n  gone: null\n  kept: null\n  list: [{}, {a: 0}]\n  map: {x: {}}\n  other: null",
      ),
    );

    const seen = await observedSpec(definitionOf());

    expect(seen).toMatchObject({ status: { old: true, phase: "new" } });
    expect(seen?.["spec"]).toEqual({
      size: 3,
      owner: "nobody",
      kept: null,
      list: [{ a: 2 }, { a: 0 }],
      map: { x: { b: 3 } },
      other: null,
      module: {},
      deep: { inner: [1] },
      crossplane: {
        compositionRef: { name: "things" },
        compositionUpdatePolicy: "Automatic",
      },
    });
  });

  it("passes a defaulted configFrom field to the module as its config", async () => {
    const input = `input:
  apiVersion: wasm.fn.crossplane.io/v1
  kind: Input
  module: {type: Path, path: greeter.wasm}
  configFrom: spec.deep`;
    await write("composition.yaml", compositionYaml(input));
    const requests = await serve(identity);
    const file = await write("xrd.yaml", definitionOf());
    const engine = fakeEngine(() => Promise.resolve(new Uint8Array()));

    await run("--xrd", file);
    // Replay render's request through the runtime, which has no other input.
    for (const request of requests)
      await pipelineAround(engine)(
        toBinary(RunFunctionRequestSchema, request),
        openScope(),
      );

    const seen = engine.runs.map(({ bytes }) =>
      fromBinary(RunFunctionRequestSchema, bytes),
    );
    expect(seen).toMatchObject([{ input: { config: { inner: [1] } } }]);
  });

  it.each([
    {
      name: "with apiVersion v1",
      definition: definitionOf({}, "v1"),
      want: "Automatic",
    },
    {
      name: "with scope LegacyCluster",
      definition: definitionOf({
        scope: "LegacyCluster",
        defaultCompositionUpdatePolicy: "Manual",
      }),
      want: "Manual",
    },
  ])(
    "defaults spec.compositionUpdatePolicy for an XRD $name",
    async ({ definition, want }) => {
      await write("xr.yaml", xrYaml.replace("  namespace: team-a\n", ""));

      expect(await observedSpec(definition)).toMatchObject({
        spec: { compositionUpdatePolicy: want },
      });
    },
  );

  it.each([
    {
      name: "a file that is not an XRD",
      definition: functionsYaml,
      want: "xrd.yaml, line 2: expected an apiextensions.crossplane.io CompositeResourceDefinition, got pkg.crossplane.io/v1 Function\n",
    },
    {
      name: "the XRD of another kind",
      definition: definitionOf({ names: { kind: "XOther" } }),
      want: "xrd.yaml, line 1: spec: expected the definition of the composite resource, example.org/v1 XThing, got XOther of example.org\n",
    },
  ])("refuses $name", async ({ definition, want }) => {
    const { code, stderr } = await run(
      "--xrd",
      await write("xrd.yaml", definition),
    );

    expect(code).toBe(2);
    expect(stderr).toContain(want);
  });
});

describe("cli/render: conditions", () => {
  it.each([
    {
      name: "all resources are ready",
      composite: Ready.UNSPECIFIED,
      resources: { a: Ready.TRUE },
      want: { status: "True", reason: "Available" },
    },
    {
      name: "two resources are not ready",
      composite: Ready.UNSPECIFIED,
      resources: { b: Ready.FALSE, a: Ready.UNSPECIFIED, c: Ready.TRUE },
      want: {
        status: "False",
        reason: "Creating",
        message: "Unready resources: a, b",
      },
    },
    {
      name: "three resources are not ready",
      composite: Ready.UNSPECIFIED,
      resources: { b: 0, a: 0, c: 0 },
      want: {
        status: "False",
        reason: "Creating",
        message: "Unready resources: a, b, and c",
      },
    },
    {
      name: "five resources are not ready",
      composite: Ready.UNSPECIFIED,
      resources: { b: 0, a: 0, c: 0, e: 0, d: 0 },
      want: {
        status: "False",
        reason: "Creating",
        message: "Unready resources: a, b, c, and 2 more",
      },
    },
    {
      name: "the function marks the XR ready",
      composite: Ready.TRUE,
      resources: { a: Ready.FALSE },
      want: { status: "True", reason: "Available" },
    },
    {
      name: "the function marks the XR not ready",
      composite: Ready.FALSE,
      resources: { a: Ready.TRUE },
      want: { status: "False", reason: "Creating" },
    },
  ] as const)(
    "derives the Ready condition when $name",
    async ({ composite, resources, want }) => {
      await serve(() => ({
        desired: {
          composite: { ready: composite },
          resources: Object.fromEntries(
            Object.entries(resources).map(([name, ready]) => [
              name,
              { resource: configMap, ready },
            ]),
          ),
        },
      }));

      const { documents } = await run();

      expect(documents[0]).toHaveProperty("status.conditions.2", {
        type: "Ready",
        ...want,
        lastTransitionTime: "2024-01-01T00:00:00Z",
      });
    },
  );

  it("merges the conditions of all steps, keeps the last of each type and ignores system conditions", async () => {
    await write("composition.yaml", compositionYaml("", ""));
    await serve((_request, n) => ({
      desired: {
        composite: {
          resource: {
            status: { conditions: [{ type: "Own", status: "?" }] },
          },
        },
      },
      conditions: [
        { type: "Ready", status: Status.CONDITION_FALSE, reason: "Forged" },
        { type: "A", status: Status.CONDITION_UNSPECIFIED, reason: `r${n}` },
        {
          type: "Own",
          status: Status.CONDITION_TRUE,
          reason: "Mine",
          message: "m",
        },
        { type: `S${n}`, status: Status.CONDITION_FALSE, reason: "x" },
      ],
    }));

    const { documents } = await run();

    const time = { lastTransitionTime: "2024-01-01T00:00:00Z" };
    expect(documents[0]).toMatchObject({
      status: {
        conditions: [
          {
            type: "Own",
            status: "True",
            reason: "Mine",
            message: "m",
            ...time,
          },
          {
            type: "Responsive",
            status: "True",
            reason: "WatchCircuitClosed",
            ...time,
          },
          { type: "A", status: "Unknown", reason: "r2", ...time },
          { type: "S1", status: "False", reason: "x", ...time },
          { type: "S2", status: "False", reason: "x", ...time },
          {
            type: "Synced",
            status: "True",
            reason: "ReconcileSuccess",
            ...time,
          },
          { type: "Ready", status: "True", reason: "Available", ...time },
        ],
      },
    });
  });
});
