/** The default for a tenant's module, and what Crossplane itself does and does not confine. */
import { beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStepWithoutProfile } from "./hook-step.js";
import { create, createNamespace, kubectl, labelled, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { Tenant } from "./tenant.js";
import { runUpgradeQuery } from "./upgrade-page.js";

/** Another team's namespace. */
const VICTIM = "function-wasm-test-other-team";
const PLATFORM = "function-wasm-test-platform";
const REFUSED = "does not permit by kind (composeResource)";

await publishModules("scripted");

function platformStep(config: object) {
  const { functionRef, input } = stepOf("scripted");
  const { apiVersion, kind, module } = input;
  return {
    step: "compose",
    functionRef,
    input: { apiVersion, kind, module, config },
  };
}

const configMap = (metadata: object, by = "tenant") => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata,
  data: { by },
});

const environment = (metadata: object, by = "tenant") => ({
  apiVersion: "apiextensions.crossplane.io/v1beta1",
  kind: "EnvironmentConfig",
  metadata,
  data: { by },
});

const ref = (resourceRef: object) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  resourceRef,
});

const composing = (resource: object, name = "a") => ({
  desired: { resources: { [name]: { resource, ready: "READY_TRUE" } } },
});

const named = (kind: string, name: string, ...args: string[]) =>
  list(kind, `--field-selector=metadata.name=${name}`, ...args)[0];

/** The objects outside the tenant's namespace. Each has its resourceVersion, so any write shows. */
const outside = () => [
  list("environmentconfigs"),
  named("compositions", "confinedapp"),
  list("configmaps", "-n", VICTIM),
];

/** The lines of the upgrade page's query about one tenant. */
const findWritten = (namespace: string) =>
  runUpgradeQuery("slurpfile")
    .split("\n")
    .filter((line) => line.includes(namespace));

/** Creates the object that a Crossplane without the scope check composes for the tenant's XR. */
function leaveAsOlderCrossplane(namespace: string): void {
  const [{ apiVersion, kind, metadata }] = list("unwiseapps", "-n", namespace);
  create(
    environment({
      name: namespace,
      labels: { "crossplane.io/composite": metadata.name },
      ownerReferences: [
        { apiVersion, kind, name: metadata.name, uid: metadata.uid },
      ],
    }),
  );
}

beforeAll(() => {
  const compose = platformStep({ script: {}, compose: { generated: {} } });
  define("ConfinedApp", "Namespaced", [compose, hookStepWithoutProfile("")]);

  const rules = codeBlock("docs/tenants.md", "cedar", "objectNamespace");
  const clusterScoped = rules.replaceAll(
    "core/Service",
    "apiextensions.crossplane.io/EnvironmentConfig",
  );
  define("UnwiseApp", "Namespaced", [
    compose,
    hookStepWithoutProfile(clusterScoped),
  ]);

  define("LockingApp", "Namespaced", [
    compose,
    hookStepWithoutProfile(
      rules.replaceAll("core/Service", "protection.crossplane.io/Usage"),
    ),
  ]);

  // The claim's script composes the nested XR, and the platform's step runs it.
  const parent = platformStep({});
  define("NestedPart", "Cluster", [hookStepWithoutProfile(rules)]);
  define("NestingApp", "Claim", [parent]);

  createNamespace(VICTIM);
  create(
    configMap({ name: "theirs", namespace: VICTIM }, "victim"),
    environment({ name: PLATFORM }, "platform"),
  );
});

describe("by default, a namespaced XR's module", () => {
  it.each([
    {
      name: "create a cluster-scoped object",
      resource: (namespace) => environment({ name: "stated", namespace }),
    },
    {
      name: "overwrite the platform's EnvironmentConfig",
      resource: (namespace) => environment({ name: PLATFORM, namespace }),
    },
    {
      name: "edit a Composition",
      resource: (namespace) => ({
        apiVersion: "apiextensions.crossplane.io/v1",
        kind: "Composition",
        metadata: { name: "confinedapp", namespace, labels: { by: "tenant" } },
      }),
    },
    {
      name: "lock another team's object with a Usage",
      resource: () => ({
        apiVersion: "protection.crossplane.io/v1beta1",
        kind: "Usage",
        spec: {
          by: ref({ name: "own" }),
          of: ref({ namespace: VICTIM, name: "theirs" }),
        },
      }),
    },
  ])("cannot $name", async ({ resource }) => {
    const tenant = new Tenant("ConfinedApp");
    const before = outside();

    tenant.setHook(composing(resource(tenant.namespace)));

    await expect
      .poll(() => tenant.condition("Synced")?.message)
      .toContain(REFUSED);
    expect(outside()).toEqual(before);
    expect(
      list("usages.protection.crossplane.io", "-n", tenant.namespace),
    ).toEqual([]);
  });

  it("cannot put a cluster-scoped kind under the name of its ConfigMap", async () => {
    const tenant = new Tenant("ConfinedApp");
    tenant.setHook(composing(configMap({ name: PLATFORM })));
    await expect.poll(() => tenant.composed("a")).toBeDefined();
    const before = outside();

    tenant.setHook(composing(environment({})));

    await expect
      .poll(() => tenant.condition("Synced")?.message)
      .toContain(REFUSED);
    expect(outside()).toEqual(before);
    expect(tenant.composed("a")?.["data"]).toEqual({ by: "tenant" });
  });

  it.each([
    { what: "its own ConfigMap", name: "a" },
    { what: "an earlier step's ConfigMap", name: "generated" },
  ])(
    "writes $what only in its namespace, whichever it states",
    async ({ name }) => {
      const tenant = new Tenant("ConfinedApp");
      const before = outside();

      tenant.setHook(
        composing(configMap({ name: "theirs", namespace: VICTIM }), name),
      );

      await expect
        .poll(() => tenant.composed(name)?.["data"])
        .toEqual({ by: "tenant" });
      expect(outside()).toEqual(before);
    },
  );

  it("can take over a ConfigMap in its namespace", async () => {
    const tenant = new Tenant("ConfinedApp");
    create(
      configMap({ name: "unowned", namespace: tenant.namespace }, "colleague"),
    );

    tenant.setHook(composing(configMap({ name: "unowned" })));

    await expect
      .poll(() => tenant.composed("a"))
      .toMatchObject({ metadata: { name: "unowned" }, data: { by: "tenant" } });
  });
});

it("a permitted cluster-scoped kind is refused by Crossplane, or else the upgrade page finds the object", async () => {
  const tenant = new Tenant("UnwiseApp");
  const { namespace } = tenant;
  const refusal = () => tenant.condition("Synced")?.message ?? "";
  const written = () => named("environmentconfigs", namespace);

  tenant.setHook(
    composing(labelled(environment({ name: namespace, namespace }))),
  );

  // Crossplane checks the scope from 2.3.8, 2.4.4 and 2.5.0.
  await expect.poll(() => written() ?? refusal()).toBeTruthy();
  if (written() === undefined) {
    expect(refusal()).toContain(
      "cannot apply cluster scoped composed resource",
    );
    leaveAsOlderCrossplane(namespace);
  }
  expect(findWritten(namespace)).toEqual([
    `EnvironmentConfig ${namespace}: written by UnwiseApp ${namespace}/shop`,
  ]);
});

it("the upgrade page finds a Usage only if it locks an object of another namespace", async () => {
  const tenant = new Tenant("LockingApp");
  const { namespace } = tenant;
  create(
    configMap({ name: "user", namespace }),
    configMap({ name: "used", namespace }),
  );
  const usages = () => list("usages.protection.crossplane.io", "-n", namespace);
  // A Usage remains while its user exists, and would block the deletion of both namespaces.
  onTestFinished(async () => {
    tenant.edit({ hook: null });
    kubectl(["delete", "configmap", "user", "-n", namespace]);
    await vi.waitUntil(() => usages().length === 0, {
      timeout: 180_000,
      interval: 1_000,
    });
  });
  const usage = (name: string, of: object) => ({
    resource: {
      apiVersion: "protection.crossplane.io/v1beta1",
      kind: "Usage",
      metadata: { name },
      spec: { by: ref({ name: "user" }), of: ref(of) },
    },
  });
  const resources = {
    implied: usage("implied", { name: "used" }),
    stated: usage("stated", { name: "used", namespace }),
    foreign: usage("foreign", { name: "theirs", namespace: VICTIM }),
  };

  tenant.setHook({ desired: { resources } });

  await expect.poll(usages).toHaveLength(3);
  expect(findWritten(namespace)).toEqual([
    `Usage foreign, of an object in "${VICTIM}": written by LockingApp ${namespace}/shop`,
  ]);
});

it("a claim's nested XR is confined to the claim's namespace, whatever label the claim sets", async () => {
  const labels = { "crossplane.io/claim-namespace": VICTIM };
  const tenant = new Tenant("NestingAppClaim", { script: {} }, labels);
  const { namespace } = tenant;
  const nest = (target: string) => {
    const spec = {
      hook: stepOf("scripted").input.module.oci,
      script: composing(configMap({ name: "nested", namespace: target })),
    };
    const part = {
      apiVersion: API_VERSION,
      kind: "NestedPart",
      metadata: { labels },
      spec,
    };
    tenant.edit({ script: composing(part, "part") });
  };
  const before = outside();

  nest(VICTIM);

  await expect
    .poll(() => JSON.stringify(list("nestedparts")[0]?.["status"]))
    .toContain("does not permit (composeResource)");
  expect(outside()).toEqual(before);

  nest(namespace);

  await expect
    .poll(() => named("configmaps", "nested", "-n", namespace))
    .toBeDefined();
  expect(runUpgradeQuery("nested: ")).toMatch(
    /^adds: nestedpart-\w+ v1 ConfigMap$[^]*^nested: nestedpart-/mu,
  );
});
