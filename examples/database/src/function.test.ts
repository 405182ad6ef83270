import assert from "node:assert/strict";
import { test } from "node:test";

import {
  fromCompose,
  FunctionRunner,
  Ready,
  RunFunctionRequest,
  type State,
} from "@crossplane-org/function-sdk-typescript";

import { compose } from "./function.ts";
import type { ObservedDatabase } from "./helpers.ts";
import type { Database, Instance } from "./models.ts";

const XR: ObservedDatabase = {
  apiVersion: "platform.example.org/v1alpha1",
  kind: "Database",
  metadata: { name: "orders", namespace: "team-a", uid: "1234" },
  spec: {
    version: "17",
    size: "small",
    storageGB: 20,
    network: { region: "eu-west-1", vpcId: "vpc-1", subnetIds: ["a", "b"] },
    allowedCidrs: ["10.0.0.0/20", "10.0.16.0/20"],
  },
};

const READY = { conditions: [{ type: "Ready", status: "True" }] };
const CREATING = { conditions: [{ type: "Ready", status: "False" }] };

/** The instance, as Crossplane observes it once AWS has created it. */
const AVAILABLE = {
  resource: {
    status: {
      ...READY,
      atProvider: { address: "db.example.org", engineVersionActual: "17.4" },
    },
  },
  connectionDetails: {
    host: btoa("db.example.org"),
    port: btoa("5432"),
    username: btoa("app"),
    password: btoa("p@ss/word"),
  },
};

/** Runs the function without WebAssembly, and returns the desired state. */
async function desiredFor(
  observed: object,
  spec: Partial<Database["spec"]> = {},
  earlier: object = {},
): Promise<State> {
  const composite = { resource: { ...XR, spec: { ...XR.spec, ...spec } } };
  const request = RunFunctionRequest.fromJSON({
    observed: { composite, resources: observed },
    desired: { resources: earlier },
  });
  const runner = new FunctionRunner(fromCompose(compose));
  const { desired, results } = await runner.RunFunction(request);
  assert.deepEqual(results, []);
  assert.ok(desired);
  return desired;
}

async function instanceFor(
  observed: object,
  spec: Partial<Database["spec"]> = {},
): Promise<Instance["spec"]> {
  const { resources } = await desiredFor(observed, spec);
  return (resources["instance"]?.resource as Instance).spec;
}

test("creates everything but the Secret in the first reconcile", async () => {
  const { resources } = await desiredFor({});

  for (const name of ["security-group", "subnet-group", "parameter-group"]) {
    assert.deepEqual(resources[`${name}-usage`]?.resource?.["spec"].of, {
      apiVersion: resources[name]?.resource?.["apiVersion"],
      kind: resources[name]?.resource?.["kind"],
      resourceSelector: { matchControllerRef: true },
    });
  }
  assert.equal(resources["instance"]?.ready, Ready.READY_FALSE);
  assert.equal(resources["connection"], undefined);
});

test("gives a large database a standby", async () => {
  const { forProvider } = await instanceFor({}, { size: "large" });

  assert.equal(forProvider.instanceClass, "db.m7g.2xlarge");
  assert.equal(forProvider.multiAz, true);
});

test("sets the identifier only for creation, so that no instance is renamed", async () => {
  for (const observed of [{}, { instance: AVAILABLE }]) {
    const { initProvider, forProvider } = await instanceFor(observed);

    assert.equal(initProvider?.identifier, "db-1234");
    assert.ok(!("identifier" in forProvider));
  }
});

test("resizes without waiting for the maintenance window", async () => {
  const { forProvider } = await instanceFor({ instance: AVAILABLE });

  assert.equal(forProvider.applyImmediately, true);
});

test("sets IOPS and throughput only from 400 GB", async () => {
  const { forProvider: small } = await instanceFor({}, { storageGB: 399 });
  const { forProvider: large } = await instanceFor({}, { storageGB: 400 });

  assert.ok(!("iops" in small || "storageThroughput" in small));
  assert.equal(large.iops, 12_000);
  assert.equal(large.storageThroughput, 500);
});

test("removing a range removes only its rule", async () => {
  const before = await desiredFor({});

  const after = await desiredFor({}, { allowedCidrs: ["10.0.16.0/20"] });

  const { "ingress-10.0.0.0-20": removed, ...rest } = before.resources;
  assert.ok(removed);
  assert.deepEqual(after.resources, rest);
});

test("takes each resource's readiness from its Ready condition", async () => {
  const { resources } = await desiredFor({
    "subnet-group": { resource: { status: READY } },
    instance: { resource: { status: CREATING } },
  });

  assert.equal(resources["subnet-group"]?.ready, Ready.READY_TRUE);
  assert.equal(resources["instance"]?.ready, Ready.READY_FALSE);
});

test("is not ready while a connection detail is missing", async () => {
  const connectionDetails = { ...AVAILABLE.connectionDetails, password: "" };

  const desired = await desiredFor({
    instance: { ...AVAILABLE, connectionDetails },
  });

  assert.equal(desired.composite?.ready, Ready.READY_FALSE);
  assert.equal(desired.resources["connection"], undefined);
});

test("composes the Secret from the connection details", async () => {
  const { resources } = await desiredFor({ instance: AVAILABLE });

  assert.deepEqual(resources["connection"]?.resource?.["data"], {
    ...AVAILABLE.connectionDetails,
    url: btoa(
      "postgresql://app:p%40ss%2Fword@db.example.org:5432/app?sslmode=require",
    ),
  });
  assert.equal(resources["connection"].ready, Ready.READY_FALSE);
});

test("keeps the Secret when the connection details go missing", async () => {
  const { connection } = (await desiredFor({ instance: AVAILABLE })).resources;

  const { resources } = await desiredFor({ connection });

  assert.deepEqual(resources["connection"]?.resource, connection?.resource);
  assert.equal(resources["connection"]?.ready, Ready.READY_TRUE);
});

test("sets the type of a new Secret, and never changes that of an existing one", async () => {
  const typeWith = async (observed: Parameters<typeof desiredFor>[0]) => {
    const { resources } = await desiredFor({
      instance: AVAILABLE,
      ...observed,
    });
    return resources["connection"]?.resource?.["type"];
  };
  const connection = { resource: { type: "Opaque" } };

  assert.equal(await typeWith({}), "connection.crossplane.io/v1alpha1");
  assert.equal(await typeWith({ connection }), "Opaque");
});

test("reports the host, the version and the Secret in the status", async () => {
  const connection = { resource: { metadata: { name: "orders-connection" } } };

  const { composite } = await desiredFor({ instance: AVAILABLE, connection });

  assert.deepEqual(composite?.resource?.["status"], {
    host: "db.example.org",
    version: "17.4",
    secretName: "orders-connection",
  });
});

test("keeps what earlier steps desire", async () => {
  const bucket = { resource: { kind: "Bucket" } };

  const { resources } = await desiredFor({}, {}, { bucket });

  assert.deepEqual(resources["bucket"]?.resource, bucket.resource);
});
