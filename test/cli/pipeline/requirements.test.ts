import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  type RunFunctionRequest,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import {
  compositionYaml,
  rig,
  run,
  serve,
  useRig,
  write,
} from "../render/fixtures.js";

useRig();

describe("cli/render: requirements", () => {
  const pool = `
apiVersion: v1
kind: ConfigMap
metadata: {name: two, namespace: b, labels: {app: x}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: one, namespace: b, labels: {app: x, more: "1"}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: one, namespace: a, labels: {app: z}}
---
apiVersion: v1
kind: Secret
metadata: {name: one, namespace: a, labels: {app: x}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: top}
`;
  const base = { apiVersion: "v1", kind: "ConfigMap" };
  const names = (
    request: RunFunctionRequest | undefined,
    field: "requiredResources" | "extraResources",
  ): Record<string, unknown> =>
    Object.fromEntries(
      Object.entries(request?.[field] ?? {}).map(([name, { items }]) => [
        name,
        items.map(({ resource }) => {
          const metadata = resource?.["metadata"] as Record<string, string>;
          return `${metadata["namespace"] ?? ""}/${metadata["name"] ?? ""}`;
        }),
      ]),
    );

  it("calls the function again with the required resources and the returned context until its requirements are stable", async () => {
    const requirements = {
      resources: {
        byName: { ...base, match: { case: "matchName", value: "top" } },
        elsewhere: { ...base, match: { case: "matchName", value: "two" } },
        inNamespace: {
          ...base,
          match: { case: "matchName", value: "one" },
          namespace: "b",
        },
        byLabels: {
          ...base,
          match: { case: "matchLabels", value: { labels: { app: "x" } } },
        },
        all: base,
        missing: { ...base, match: { case: "matchName", value: "three" } },
      },
      extraResources: {
        old: { ...base, match: { case: "matchName", value: "top" } },
      },
      schemas: { s: { apiVersion: "v1", kind: "ConfigMap" } },
    } as const;
    const requests = await serve((_request, n) => ({
      requirements,
      context: { calls: n },
    }));
    const file = await write("pool.yaml", pool);

    const { code, stderr } = await run("--required-resources", file);

    expect(code).toBe(0);
    expect(stderr).toContain(
      `render: warning: ${file}, line 2: the pipeline requires this ConfigMap in no namespace, and it is in the namespace "b": a cluster would not find it either [requirement-unmatched]\n`,
    );
    expect(requests).toHaveLength(2);
    const [first, second] = requests;
    expect(names(first, "requiredResources")).toEqual({});
    expect(names(second, "requiredResources")).toEqual({
      byName: ["/top"],
      elsewhere: [],
      inNamespace: ["b/one"],
      byLabels: ["b/one", "b/two"],
      all: ["/top", "a/one", "b/one", "b/two"],
      missing: [],
    });
    expect(names(second, "extraResources")).toEqual({ old: ["/top"] });
    expect(Object.keys(second?.requiredSchemas ?? {})).toEqual(["s"]);
    expect(second?.context).toEqual({ calls: 1 });
    expect(second?.meta?.tag).toBe(first?.meta?.tag);
  });

  it("also reads required resources from --extra-resources", async () => {
    const requests = await serve(() => ({
      requirements: { resources: { all: base } },
    }));
    const file = await write("pool.yaml", pool);

    await run("--extra-resources", file);

    expect(names(requests[1], "requiredResources")["all"]).toHaveLength(4);
  });

  it.each([
    ["once if the context is unchanged", 1, {}],
    ["twice if it changes the context", 2, { changed: true }],
  ])(
    "calls a step whose requirements are already met %s",
    async (_name, calls, context) => {
      const requests = await serve(() => ({
        context,
        requirements: {
          resources: {
            r: { ...base, match: { case: "matchName", value: "top" } },
          },
        },
      }));
      await write(
        "composition.yaml",
        compositionYaml(
          "requirements: {requiredResources: [{requirementName: r, apiVersion: v1, kind: ConfigMap, name: top}]}",
        ),
      );
      const file = await write("pool.yaml", pool);

      await run("-e", file);

      expect(requests).toHaveLength(calls);
      expect(names(requests[0], "requiredResources")).toEqual({
        r: ["/top"],
      });
    },
  );

  it("keeps a step's declared requirements in later calls", async () => {
    const requests = await serve(() => ({
      requirements: { resources: { other: base } },
    }));
    await write(
      "composition.yaml",
      compositionYaml(
        "requirements:\n  requiredResources:\n  - {requirementName: r, apiVersion: v1, kind: ConfigMap, matchLabels: {app: z}}\n  requiredSchemas:\n  - {requirementName: s, apiVersion: v1, kind: ConfigMap}",
      ),
    );
    const file = await write("pool.yaml", pool);

    await run("-e", file);

    expect(names(requests[1], "requiredResources")).toEqual({
      r: ["a/one"],
      other: ["/top", "a/one", "b/one", "b/two"],
    });
    expect(Object.keys(requests[1]?.requiredSchemas ?? {})).toEqual(["s"]);
  });

  it("fails after six calls with changing requirements", async () => {
    const requests = await serve((_request, n) => ({
      requirements: { resources: { [`r${n}`]: base } },
    }));

    const { code, stdout, stderr } = await run();

    expect(requests).toHaveLength(6);
    expect({ code, stdout, stderr }).toEqual({
      code: 1,
      stdout: "",
      stderr:
        'render: cannot run pipeline step "step-1": requirements didn\'t stabilize after the maximum number of iterations (5)\n',
    });
  });

  it("succeeds when requirements stabilize on the sixth call", async () => {
    const requests = await serve((_request, n) => ({
      requirements: { resources: { [`r${Math.min(n, 5)}`]: base } },
    }));

    const { code } = await run();

    expect({ code, calls: requests.length }).toEqual({ code: 0, calls: 6 });
  });

  it("does not call the function again after a fatal result", async () => {
    const requests = await serve(() => ({
      requirements: { resources: { r: base } },
      results: [{ severity: Severity.FATAL, message: "no" }],
    }));

    await run();

    expect(requests).toHaveLength(1);
  });

  it("refuses a selector with unknown fields", async () => {
    const selector = [0x0a, 2, 0x76, 0x31, 0xfa, 0x3f, 1, 7];
    const entry = [0x0a, 1, 0x72, 0x12, selector.length, ...selector];
    const requirements = [0x12, entry.length, ...entry];
    await serve(
      () => new Uint8Array([0x2a, requirements.length, ...requirements]),
    );

    const { code, stderr } = await run();

    expect({ code, stderr }).toEqual({
      code: 2,
      stderr:
        'render: cannot run pipeline step "step-1": the requirement "r" uses a selector that this version of render does not support\n',
    });
  });
});

describe("cli/render: --required-schemas", () => {
  const schemas = {
    "org.example.Thing": {
      "x-kubernetes-group-version-kind": [
        { group: "example.org", version: "v1", kind: "Thing" },
      ],
      type: "object",
      properties: {
        spec: {
          description: "what is wanted",
          allOf: [{ $ref: "#/components/schemas/Spec" }],
        },
        more: {
          type: "array",
          items: { $ref: "#/components/schemas/org.example.Thing" },
        },
      },
    },
    Spec: {
      type: "object",
      additionalProperties: { $ref: "#/components/schemas/Text" },
    },
    Text: { type: "string" },
    "io.k8s.api.core.v1.Pod": {
      "x-kubernetes-group-version-kind": [
        { group: "", version: "v1", kind: "Pod" },
      ],
    },
  };

  it("supplies the schemas that functions or their steps require", async () => {
    await mkdir(join(rig.dir, "schemas", "apis"), { recursive: true });
    await write(
      "schemas/apis/example.json",
      JSON.stringify({ openapi: "3.0.0", components: { schemas } }),
    );
    await write(
      "composition.yaml",
      compositionYaml(
        "requirements: {requiredSchemas: [{requirementName: pod, apiVersion: v1, kind: Pod}]}",
      ),
    );
    const requests = await serve(({ desired }) => ({
      ...(desired && { desired }),
      requirements: {
        schemas: {
          thing: { apiVersion: "example.org/v1", kind: "Thing" },
          none: { apiVersion: "example.org/v2", kind: "Thing" },
        },
      },
    }));

    const { code, stderr } = await run("-s", join(rig.dir, "schemas"));

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(requests[0]?.requiredSchemas["pod"]?.openapiV3).toEqual(
      schemas["io.k8s.api.core.v1.Pod"],
    );
    const { thing, none } = requests[1]?.requiredSchemas ?? {};
    expect(none?.openapiV3).toBeUndefined();
    expect(thing?.openapiV3).toEqual({
      ...schemas["org.example.Thing"],
      properties: {
        spec: {
          type: "object",
          additionalProperties: { type: "string" },
        },
        more: { type: "array", items: { type: "object" } },
      },
    });
  });

  it("refuses a file that is not an OpenAPI document", async () => {
    const file = await write("schemas.json", "[");

    const { code, stderr } = await run("--required-schemas", file);

    expect({ code, stderr }).toEqual({
      code: 2,
      stderr: `render: ${file}: expected an OpenAPI document in JSON, as kubectl get --raw /openapi/v3/<group-version> writes it\n`,
    });
  });
});
