/** Tests the chart's admission policy, and the documented procedure after a restore. */
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { type Api, connect } from "./api.js";
import { codeBlock } from "./code-blocks.js";
import { run } from "./command.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStepWith } from "./hook-step.js";
import { create, kubectlEnv, type KubeObject, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { editorRole } from "./rbac.js";
import { encodeResponse, KEPT_VALUE, replayScript } from "./replay-module.js";
import { Tenant } from "./tenant.js";

const TENANT = "function-wasm-test-tenant";
const CONTROLLER = "function-wasm-test-controller";
const RESOURCE_NAME = "crossplane.io/composition-resource-name";
const CONFIG_MAP = { apiVersion: "v1", kind: "ConfigMap" };
const SECRET = { apiVersion: "v1", kind: "Secret" };
let api: Api;

await publishModules("replay-hook");

beforeAll(async () => {
  define("HookedApp", "Namespaced", [hookStepWith(SECRET)]);
  define("HookedLegacyApp", "Claim", [hookStepWith(SECRET)]);
  create(...editorRole(CONTROLLER));
  api = await connect();
});
afterAll(() => api?.close());

/** Creates an XR or a claim whose hook generates a value once, and returns the hook's object. */
async function withHook(kind: string, type = CONFIG_MAP) {
  const tenant = new Tenant(kind);
  const { namespace } = tenant;
  create(...editorRole(TENANT, namespace));
  const resource = {
    ...type,
    metadata: { namespace },
    data: { value: KEPT_VALUE },
  };
  const resources = { "hook-value": { resource, ready: "READY_TRUE" } };
  const hook = replayScript("hook", encodeResponse({ desired: { resources } }));
  tenant.setHook({ hook }, stepOf("replay-hook").input.module.oci.ref);
  const find = () =>
    list(type.kind, "-n", namespace).find(
      ({ metadata }) => metadata.annotations?.[RESOURCE_NAME] === "hook-value",
    );
  await expect.poll(find).toBeDefined();
  return { tenant, namespace, object: find(), find };
}

const renamed = { metadata: { annotations: { [RESOURCE_NAME]: "access" } } };
const edited = { data: { added: "yes" } };

describe("the admission policy", () => {
  it("lets a tenant delete, but not edit or create, the objects of its claim's hook", async () => {
    const { namespace, object, find } = await withHook("HookedLegacyAppClaim");
    const user = api.as(TENANT);
    const metadata = { namespace, name: "shop-0123456789ab" };

    await expect(user.patch(object, renamed)).rejects.toThrow(RESOURCE_NAME);
    await expect(user.patch(object, edited)).rejects.toThrow(
      "composed for a claim",
    );
    await expect(user.create({ ...CONFIG_MAP, metadata })).rejects.toThrow(
      "reserved for Crossplane",
    );
    await user.delete(object);
    await expect
      .poll(() => find()?.metadata.uid ?? object.metadata.uid)
      .not.toBe(object.metadata.uid);
  });

  it("lets a controller edit a hook's object, except for its composition resource name", async () => {
    const { namespace, object } = await withHook("HookedLegacyAppClaim");
    const user = api.as(CONTROLLER);
    const metadata = { namespace, name: "other-0123456789ab" };

    await expect(user.patch(object, edited)).resolves.toMatchObject(edited);
    await expect(user.patch(object, renamed)).rejects.toThrow(RESOURCE_NAME);
    await expect(
      user.create({
        ...CONFIG_MAP,
        metadata: { ...metadata, ...renamed.metadata },
      }),
    ).rejects.toThrow(RESOURCE_NAME);
    await expect(
      user.create({ ...CONFIG_MAP, metadata }),
    ).resolves.toMatchObject({ metadata });
  });

  it("protects an object whose labels Crossplane has removed before deleting it", async () => {
    const { tenant, object } = await withHook("HookedLegacyAppClaim");
    tenant.edit({ script: { hook: "" } });
    await expect.poll(() => tenant.condition("Synced").status).toBe("False");
    await api.patch(object, { metadata: { labels: null } });

    await expect(api.as(TENANT).patch(object, edited)).rejects.toThrow(
      "composed for a claim",
    );
  });

  it("leaves a tenant its other objects, and kinds that Crossplane cannot compose", async () => {
    const { namespace, object } = await withHook("HookedApp");
    const user = api.as(TENANT);
    const own = { ...CONFIG_MAP, metadata: { namespace, name: "own" } };
    const template = {
      apiVersion: "v1",
      kind: "PodTemplate",
      metadata: { namespace, name: "build-0123456789ab" },
      template: { spec: { containers: [{ name: "build", image: "build" }] } },
    };

    await expect(user.patch(object, edited)).resolves.toMatchObject(edited);
    await expect(user.create(own)).resolves.toMatchObject(own);
    await expect(user.patch(own, renamed)).resolves.toMatchObject(renamed);
    await expect(user.create(template)).resolves.toMatchObject(template);
  });
});

it("an XR that is restored with a new UID keeps its hook's Secret", async () => {
  const { namespace, object, find, tenant } = await withHook(
    "HookedApp",
    SECRET,
  );
  const address = {
    apiVersion: API_VERSION,
    kind: "HookedApp",
    metadata: { namespace, name: "shop" },
  };
  const { spec } = await api.get(address);
  await api.delete(address);
  await expect.poll(find).toBeUndefined();
  const { name, labels, annotations } = object.metadata;
  const restored: KubeObject = {
    ...object,
    metadata: { namespace, name, labels, annotations },
  };
  const { metadata: created } = await api.create(restored);
  const { metadata: xr } = await api.create({ ...address, spec });
  const adoption = { "wasm.fn.crossplane.io/adopted-by": xr.uid };

  // The tenant controls the XR, where the annotation has no effect.
  await api.patch(address, { metadata: { annotations: adoption } });
  await expect
    .poll(() => tenant.condition("Synced")?.message)
    .toContain("restored from a backup");
  const procedure = codeBlock(
    "docs/restricted-profile.md",
    "sh",
    "adopted-by",
  ).replace("apps.example.crossplane.io", "hookedapps.example.crossplane.io");
  run("sh", ["-ec", procedure], { env: kubectlEnv() });

  await expect.poll(() => tenant.condition("Synced").status).toBe("True");
  expect(find()).toMatchObject({
    metadata: { uid: created.uid, ownerReferences: [{ uid: xr.uid }] },
    data: object["data"],
  });
});
