/** A stand-in for provider-upjet-aws: the CRDs of examples/database, and a controller loop that calls no cloud. */
import { setTimeout as delay } from "node:timers/promises";

import { parse } from "yaml";

import { textOf } from "../support/committed-files.js";
import { exampleFiles } from "../support/database-example.js";
import type { Api } from "./api.js";
import { create, list, waitFor } from "./kubectl.js";

export const HOST = "orders.rds.example.org";
export const PASSWORD = "hunter2";

const FINALIZER = "finalizer.managedresource.crossplane.io";
const POLL_MS = 500;
const CRDS = exampleFiles()
  .filter((file) => file.endsWith(".aws.m.upbound.io.yaml"))
  .map((file) => parse(textOf(file)));
const USAGE = { apiVersion: "protection.crossplane.io/v1beta1", kind: "Usage" };
const MANAGED = CRDS.map(({ spec }) => ({
  apiVersion: `${spec.group}/${spec.versions[0].name}`,
  kind: spec.names.kind,
}));

/** The kind that each selector of `spec.forProvider` refers to. */
const SELECTORS = {
  securityGroupIdSelector: "SecurityGroup",
  vpcSecurityGroupIdSelector: "SecurityGroup",
  dbSubnetGroupNameSelector: "SubnetGroup",
  parameterGroupNameSelector: "ParameterGroup",
};

export type Provider = ReturnType<typeof startProvider>;

/** Does nothing if an earlier test file has installed the CRDs. */
export function installProvider(): void {
  const name = "function-wasm-test-provider";
  if (list("clusterroles", `--field-selector=metadata.name=${name}`).length > 0)
    return;
  const apiGroups = [...new Set(CRDS.map(({ spec }) => spec.group))];
  create(...CRDS, {
    apiVersion: "rbac.authorization.k8s.io/v1",
    kind: "ClusterRole",
    metadata: {
      name,
      labels: { "rbac.crossplane.io/aggregate-to-crossplane": "true" },
    },
    rules: [{ apiGroups, resources: ["*"], verbs: ["*"] }],
  });
  for (const crd of CRDS) waitFor("Established", crd);
}

/** Reconciles the managed resources of one namespace. Synchronous calls in the test pause it. */
export function startProvider(api: Api, namespace: string) {
  /** The kinds that the cloud is still working on: they are not ready, and their deletion does not finish. */
  const pending = new Set<string>();
  let isRunning = true;

  async function listAll(types: readonly (typeof USAGE)[]) {
    const lists = await Promise.all(
      types.map(({ apiVersion, kind }) =>
        api.list(apiVersion, kind, namespace),
      ),
    );
    return lists.flat();
  }

  async function reconcile(resource, all): Promise<void> {
    const { metadata, kind } = resource;
    if (metadata.deletionTimestamp !== undefined) {
      if (!pending.has(kind))
        await api.patch(resource, { metadata: { finalizers: null } });
      return;
    }
    if (metadata.finalizers === undefined)
      await api.patch(resource, { metadata: { finalizers: [FINALIZER] } });
    const isAvailable = !pending.has(kind) && referencesResolve(resource, all);
    if (isAvailable) await publishConnectionDetails(resource);
    if (resource.status === undefined || isReady(resource) !== isAvailable)
      await api.patch(resource, statusOf(kind, isAvailable), "/status");
  }

  async function publishConnectionDetails(resource): Promise<void> {
    const name = resource.spec.writeConnectionSecretToRef?.name;
    if (name === undefined) return;
    const { apiVersion, kind, metadata } = resource;
    const owner = { apiVersion, kind, name: metadata.name, uid: metadata.uid };
    const secret = {
      apiVersion: "v1",
      kind: "Secret",
      metadata: {
        name,
        namespace,
        ownerReferences: [{ ...owner, controller: true }],
      },
      type: "connection.crossplane.io/v1alpha1",
      stringData: {
        host: HOST,
        port: "5432",
        username: resource.spec.forProvider.username,
        password: PASSWORD,
      },
    };
    if ((await api.get(secret)) === undefined) await api.create(secret);
  }

  async function loop(): Promise<void> {
    while (isRunning) {
      const all = await listAll(MANAGED);
      for (const resource of all)
        await reconcile(resource, all).catch(async (error: unknown) => {
          // The garbage collector may have deleted the object since it was listed.
          if ((await api.get(resource)) !== undefined) throw error;
        });
      await delay(POLL_MS);
    }
  }
  const stopped = loop();

  return {
    pending,
    /** The namespace's managed resources, Usages and Secrets. */
    objects: () =>
      listAll([...MANAGED, USAGE, { apiVersion: "v1", kind: "Secret" }]),
    async stop(): Promise<void> {
      isRunning = false;
      await stopped;
    },
  };
}

export function isReady(object): boolean {
  return (object?.status?.conditions ?? []).some(
    ({ type, status }) => type === "Ready" && status === "True",
  );
}

/** Whether each selector matches a ready resource with the same controller. */
function referencesResolve(resource, all): boolean {
  const controllerOf = ({ metadata }) =>
    metadata.ownerReferences.find(({ controller }) => controller).uid;
  return Object.entries(SELECTORS)
    .filter(([field]) => resource.spec.forProvider[field]?.matchControllerRef)
    .every(([, kind]) =>
      all.some(
        (other) =>
          other.kind === kind &&
          controllerOf(other) === controllerOf(resource) &&
          isReady(other),
      ),
    );
}

function statusOf(kind: string, isAvailable: boolean): object {
  const condition = {
    type: "Ready",
    status: isAvailable ? "True" : "False",
    reason: isAvailable ? "Available" : "Creating",
    lastTransitionTime: new Date().toISOString(),
  };
  const atProvider =
    kind === "Instance" && isAvailable
      ? { address: HOST, engineVersionActual: "17.4" }
      : undefined;
  return { status: { conditions: [condition], atProvider } };
}
