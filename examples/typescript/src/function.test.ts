import assert from "node:assert/strict";
import { test } from "node:test";

import { Severity } from "../gen/run_function_pb.ts";
import { compose } from "./function.ts";
import { getDesired, respond } from "./wasmfn.ts";

const observed = {
  composite: { resource: { metadata: { name: "world" } } },
};

test("greets the composite resource", async () => {
  const config = { greeting: "good morning", labels: { team: "platform" } };

  const response = await respond(compose, { observed, input: { config } });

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

test("uses the namespace of the XR, else of its claim", async () => {
  const spec = { claimRef: { namespace: "team-b" } };
  for (const [metadata, want] of [
    [{ name: "world", namespace: "team-a" }, "team-a"],
    [{ name: "world" }, "team-b"],
  ] as const) {
    const composite = { resource: { metadata, spec } };

    const response = await respond(compose, { observed: { composite } });

    const configMap = getDesired(response, "greeting");
    assert.equal(configMap?.object("metadata").string("namespace"), want);
  }
});

test("keeps what earlier steps desire, and labels it", async () => {
  const bucket = { kind: "Bucket", metadata: { labels: { tier: "gold" } } };
  const desired = { resources: { bucket: { resource: bucket } } };

  const response = await respond(compose, { observed, desired });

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

test("says what is wrong with the config", async () => {
  const config = { labels: { team: 7 } };

  const response = await respond(compose, { observed, input: { config } });

  assert.equal(response.results[0]?.severity, Severity.FATAL);
  assert.equal(
    response.results[0].message,
    "config.labels.team: expected a string, got number",
  );
});
