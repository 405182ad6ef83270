/** Crossplane follows the references in an XR's spec. They must not take a tenant's module out of its namespace. */
import { beforeAll, describe, expect, it } from "vitest";

import { cannedModule } from "../support/canned-module.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStep, hookStepWithoutProfile } from "./hook-step.js";
import { createNamespace, list } from "./kubectl.js";
import { publishCanned, publishModules, stepOf } from "./modules.js";
import {
  encodeResponse,
  replayScript,
  SAW_SECRET,
  SECRET,
} from "./replay-module.js";
import { Tenant } from "./tenant.js";
import { runUpgradeQuery } from "./upgrade-page.js";

const CONNECTIONS = "function-wasm-test-stores";
/** The name of the other team's claim, and so the prefix of its XR's name. */
const CLAIM_NAME = "their-orders";
/** The composition resource name of that claim, which its XR inherits. */
const RESOURCE_NAME = "their-database";

await publishModules("replay-before", "replay-hook");
const hook = stepOf("replay-hook").input.module.oci;

/** The spec of an XR whose hook returns this desired state, or fails if it receives the planted secret. */
function desiring(desired: object) {
  const response = encodeResponse({ desired });
  const script = replayScript("hook", response, { detectSecrets: true });
  return { hook, script: { hook: script } };
}

/**
 * Creates another team's XR that composes a claim, and returns the claim's XR. That XR is
 * cluster-scoped and has no controller, and its connection Secret holds the planted secret.
 */
async function storeOfOtherTeam() {
  const resource = {
    apiVersion: API_VERSION,
    kind: "StoreClaim",
    metadata: { name: CLAIM_NAME },
    spec: {},
  };
  const resources = { [RESOURCE_NAME]: { resource, ready: "READY_TRUE" } };
  const response = encodeResponse({ desired: { resources } });
  const script = { before: replayScript("before", response) };
  const { namespace } = new Tenant("StoringApp", { script });
  const selector = `crossplane.io/claim-namespace=${namespace}`;
  const store = () => list("stores", "-l", selector)[0];
  const password = () => {
    const name = store()?.["spec"].writeConnectionSecretToRef?.name;
    const secret = list("secrets", "-n", CONNECTIONS).find(
      ({ metadata }) => metadata.name === name,
    );
    return Buffer.from(secret?.["data"]?.password ?? "", "base64").toString();
  };
  await expect.poll(password).toBe(SECRET);
  return store();
}

/** Creates an XR whose module composes a ConfigMap, and waits until the module has run. */
async function newTenant(kind: string): Promise<Tenant> {
  const resource = { apiVersion: "v1", kind: "ConfigMap" };
  const resources = { "hook-own": { resource, ready: "READY_TRUE" } };
  const tenant = new Tenant(kind, desiring({ resources }));
  await expect.poll(() => tenant.composed("hook-own")).toBeDefined();
  return tenant;
}

/** Replaces the XR's `resourceRefs`, and returns its `Synced` condition for the new spec. */
async function setReferences(tenant: Tenant, resourceRefs: object[]) {
  tenant.edit({ crossplane: { resourceRefs } });
  const { generation } = tenant.composite().metadata;
  await expect
    .poll(() => tenant.condition("Synced").observedGeneration)
    .toBeGreaterThanOrEqual(generation);
  return tenant.condition("Synced");
}

const referencesOf = (tenant: Tenant) =>
  tenant.composite().spec.crossplane.resourceRefs;

const referenceTo = ({ apiVersion, kind, metadata }) => ({
  apiVersion,
  kind,
  name: metadata.name,
});

/** The lines of the upgrade page's query about one tenant. */
const findReferences = ({ namespace }: Tenant) =>
  runUpgradeQuery("def unversioned")
    .split("\n")
    .filter((line) => line.includes(namespace));

beforeAll(async () => {
  const connectionDetails = { password: Buffer.from(SECRET) };
  const desired = { composite: { connectionDetails } };
  publishCanned("store", await cannedModule({ desired }));
  createNamespace(CONNECTIONS);
  const spec = { writeConnectionSecretsToNamespace: CONNECTIONS };
  define("Store", "Claim", [stepOf("store")], {}, spec);
  define("StoringApp", "Namespaced", [stepOf("replay-before")]);

  define("ReferringApp", "Namespaced", [hookStepWithoutProfile("")]);
  define("RestrictedReferringApp", "Namespaced", [hookStep()]);
  define("PinnedReferringApp", "Namespaced", [stepOf("replay-hook")]);
  define("ReportingApp", "Claim", [hookStepWithoutProfile("")]);
});

describe("when a namespaced XR lists another team's XR in resourceRefs", () => {
  it.each([
    { name: "without a profile", kind: "ReferringApp" },
    { name: "under the restricted profile", kind: "RestrictedReferringApp" },
  ])(
    "a tenant's call is refused $name, until the reference is removed",
    async ({ kind }) => {
      const store = await storeOfOtherTeam();
      const tenant = await newTenant(kind);
      const own = referencesOf(tenant);
      const { uid } = tenant.composed("hook-own").metadata;
      // The control: the same XR runs without the reference.
      expect(tenant.condition("Synced").status).toBe("True");

      const synced = await setReferences(tenant, [...own, referenceTo(store)]);

      expect(synced).toMatchObject({
        status: "False",
        message: expect.stringContaining(
          "neither in the XR's namespace nor controlled by the XR",
        ),
      });
      const warnings = () => tenant.events("type=Warning");
      await expect
        .poll(() => warnings().map(({ message }) => message))
        .toContainEqual(expect.stringContaining("nor controlled by the XR"));
      const reported = JSON.stringify([synced, warnings()]);
      const { namespace } = store["spec"].claimRef;
      for (const text of [SAW_SECRET, CLAIM_NAME, RESOURCE_NAME, namespace])
        expect(reported).not.toContain(text);
      expect(findReferences(tenant)).toEqual([
        `${kind} ${tenant.namespace}/shop lists Store ${store.metadata.name}`,
      ]);

      expect((await setReferences(tenant, own)).status).toBe("True");
      expect(tenant.composed("hook-own").metadata.uid).toBe(uid);
    },
  );

  it("control: a pinned module receives that team's connection Secret", async () => {
    const store = await storeOfOtherTeam();
    const tenant = await newTenant("PinnedReferringApp");

    const synced = await setReferences(tenant, [referenceTo(store)]);

    expect(synced.message).toContain(SAW_SECRET);
  });
});

it("a claim's module can set the XR's status, but cannot return another claimRef", async () => {
  const returning = (resource: object) => desiring({ composite: { resource } });
  const tenant = new Tenant(
    "ReportingAppClaim",
    returning({ status: { step: 1 } }),
  );
  const step = () => tenant.composite().status.step;
  await expect.poll(step).toBe(1);
  const { claimRef } = tenant.composite().spec;

  tenant.edit(
    returning({
      spec: { claimRef: { ...claimRef, name: "another" } },
      status: { step: 2 },
    }),
  );

  await expect
    .poll(() => step() === 2 || tenant.condition("Synced").status === "False")
    .toBe(true);
  expect(tenant.condition("Synced")).toMatchObject({
    status: "False",
    message: expect.stringContaining(
      "changed the spec of the composite resource",
    ),
  });
  expect(step()).toBe(1);
});
