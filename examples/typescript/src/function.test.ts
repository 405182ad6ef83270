import assert from "node:assert/strict";
import { test } from "node:test";

import {
  fromCompose,
  FunctionRunner,
  Ready,
  RunFunctionRequest,
  type RunFunctionResponse,
  Severity,
} from "@crossplane-org/function-sdk-typescript";

import { compose } from "./function.ts";
import { readiness } from "./helpers.ts";

/** Runs the function as the module does, without WebAssembly. */
function respond(request: object): Promise<RunFunctionResponse> {
  const runner = new FunctionRunner(fromCompose(compose));
  return runner.RunFunction(RunFunctionRequest.fromJSON(request));
}

const observed = {
  composite: { resource: { metadata: { name: "world" } } },
};

test("greets the composite resource", async () => {
  const config = { greeting: "good morning", labels: { team: "platform" } };

  const response = await respond({ observed, input: config });

  assert.deepEqual(response.desired?.resources["greeting"]?.resource, {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: {
      namespace: "default",
      labels: {
        "app.kubernetes.io/managed-by": "function-wasm",
        team: "platform",
      },
    },
    data: { greeting: "good morning, world" },
  });
});

test("marks the ConfigMap ready once it is observed", async () => {
  const resources = { greeting: { resource: { kind: "ConfigMap" } } };

  const before = await respond({ observed });
  const after = await respond({ observed: { ...observed, resources } });

  assert.equal(before.desired?.resources["greeting"]?.ready, Ready.READY_FALSE);
  assert.equal(after.desired?.resources["greeting"]?.ready, Ready.READY_TRUE);
});

test("readiness requires the condition Ready=True", () => {
  const withCondition = (type: string, status: string) => ({
    resource: { status: { conditions: [{ type, status }] } },
  });
  const resources = {
    available: withCondition("Ready", "True"),
    creating: withCondition("Ready", "False"),
    synced: withCondition("Synced", "True"),
    new: { resource: {} },
  };
  const request = RunFunctionRequest.fromJSON({ observed: { resources } });

  assert.equal(readiness(request, "available"), Ready.READY_TRUE);
  for (const name of ["creating", "synced", "new", "missing"]) {
    assert.equal(readiness(request, name), Ready.READY_FALSE, name);
  }
});

test("uses the namespace of the XR, else of its claim", async () => {
  const spec = { claimRef: { namespace: "team-b" } };
  const labels = { "crossplane.io/claim-namespace": "team-c" };
  for (const [metadata, want] of [
    [{ name: "world", namespace: "team-a", labels }, "team-a"],
    [{ name: "world", labels }, "team-c"],
    [{ name: "world" }, "team-b"],
  ] as const) {
    const composite = { resource: { metadata, spec } };

    const response = await respond({ observed: { composite } });

    const configMap = response.desired?.resources["greeting"]?.resource;
    assert.equal(configMap?.["metadata"].namespace, want);
  }
});

test("keeps what earlier steps desire, and labels it", async () => {
  const bucket = { kind: "Bucket", metadata: { labels: { tier: "gold" } } };
  const desired = { resources: { bucket: { resource: bucket } } };

  const response = await respond({ observed, desired });

  assert.deepEqual(response.desired?.resources["bucket"]?.resource, {
    kind: "Bucket",
    metadata: {
      labels: {
        "app.kubernetes.io/managed-by": "function-wasm",
        tier: "gold",
      },
    },
  });
});

test("reports an invalid config", async () => {
  const config = { labels: { team: 7 } };

  const response = await respond({ observed, input: config });

  assert.equal(response.results[0]?.severity, Severity.SEVERITY_FATAL);
  assert.equal(
    response.results[0].message,
    "config.labels.team: expected a string, got number",
  );
});
