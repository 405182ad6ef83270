import { type Json, smallState, stateEntry } from "./request.js";

type JsonObject = Readonly<Record<string, Json>>;
type DetailsOf = (index: number) => Readonly<Record<string, string>>;

const TIME = "2026-01-05T10:11:12Z";
const XR_UID = "0fcde164-eaed-483f-8010-81ea6b6dc699";
const TYPE = { apiVersion: "sql.cloud.example.org/v1beta1", kind: "Instance" };

/**
 * The states of an XR with `count` managed resources. An observed one has 4 KB as the API server returns
 * it, and a desired one 0.7 KB. Decoding cost depends on the number of fields, most of which are in
 * `managedFields`.
 * @param detailsOf returns the connection details of an observed resource
 * @param xr a State with only the observed XR
 */
export function realisticStates(
  count: number,
  detailsOf: DetailsOf = () => ({}),
  xr = smallState(),
): {
  readonly observed: Uint8Array;
  readonly desired: Uint8Array;
} {
  const entries = (
    make: (index: number) => Json,
    details?: DetailsOf,
  ): Uint8Array[] =>
    Array.from({ length: count }, (_, index) =>
      stateEntry(`database-${index}`, make(index), details?.(index)),
    );
  return {
    observed: Buffer.concat([xr, ...entries(observedResource, detailsOf)]),
    desired: Buffer.concat(entries(desiredResource)),
  };
}

function settings(index: number): JsonObject {
  return {
    region: "eu-central-1",
    engine: "postgres",
    engineVersion: "16.4",
    instanceClass: "db.m6g.large",
    allocatedStorage: 100 + index,
    multiAz: index % 2 === 0,
    tags: { Name: `orders-${index}`, team: "payments", "cost-center": "4711" },
  };
}

export function desiredResource(index: number) {
  return {
    ...TYPE,
    metadata: {
      labels: { environment: "production", "example.org/shard": `${index}` },
    },
    spec: {
      forProvider: {
        ...settings(index),
        subnetGroupSelector: { matchControllerRef: true },
      },
      managementPolicies: ["*"],
      providerConfigRef: { kind: "ClusterProviderConfig", name: "default" },
      writeConnectionSecretToRef: { name: `orders-${index}-connection` },
    },
  } satisfies Json;
}

export function observedResource(index: number) {
  const { metadata, spec } = desiredResource(index);
  const id = `db-${String(index).padStart(26, "0")}`;
  const annotations = {
    "crossplane.io/composition-resource-name": `database-${index}`,
    "crossplane.io/external-name": id,
    "crossplane.io/external-create-pending": TIME,
    "crossplane.io/external-create-succeeded": TIME,
  };
  const status = {
    atProvider: {
      ...settings(index),
      id,
      address: `orders-${index}.eu-central-1.db.example.org`,
      port: 5432,
      status: "available",
      storageEncrypted: true,
      securityGroupIds: ["sg-0123456789abcdef0", "sg-0123456789abcdef1"],
    },
    conditions: [
      condition("Synced", "ReconcileSuccess"),
      condition("Ready", "Available"),
    ],
  };
  const owner = { apiVersion: "example.org/v1", kind: "XGreeting" };
  return {
    ...TYPE,
    metadata: {
      ...metadata,
      annotations,
      name: `greeting-${String(index).padStart(12, "0")}`,
      generateName: "greeting-",
      namespace: "team-a",
      uid: XR_UID,
      resourceVersion: "1079452",
      generation: 2,
      creationTimestamp: TIME,
      finalizers: ["finalizer.managedresource.crossplane.io"],
      ownerReferences: [
        { ...owner, name: "greeting", uid: XR_UID, controller: true },
      ],
      managedFields: [
        managedBy("apiextensions.crossplane.io/composed", "Apply", {
          metadata,
          spec,
        }),
        managedBy("provider", "Update", { metadata: { annotations } }),
        managedBy("provider", "Update", { status }),
      ],
    },
    spec,
    status,
  };
}

function condition(type: string, reason: string): Json {
  return {
    type,
    reason,
    status: "True",
    lastTransitionTime: TIME,
    observedGeneration: 2,
  };
}

function managedBy(manager: string, operation: string, fields: Json): Json {
  return {
    apiVersion: TYPE.apiVersion,
    fieldsType: "FieldsV1",
    fieldsV1: fieldSet(fields),
    manager,
    operation,
    time: TIME,
  };
}

/** The FieldsV1 form of a value: its keys, without values. */
function fieldSet(value: Json): JsonObject {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    return {};
  const members = Object.entries(value as JsonObject).map(
    ([key, member]): [string, Json] => [`f:${key}`, fieldSet(member)],
  );
  return Object.fromEntries([[".", {}], ...members]);
}
