/** Tests what protects a hook's objects and the platform's, and the documented procedure after a restore. */
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { cannedModule } from "../support/canned-module.js";
import { type Api, connect } from "./api.js";
import { codeBlock } from "../support/code-blocks.js";
import { run } from "./command.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStep, hookStepWith } from "./hook-step.js";
import {
  create,
  kubectl,
  kubectlEnv,
  type KubeObject,
  list,
} from "./kubectl.js";
import { publishCanned, publishModules, stepOf } from "./modules.js";
import { editorRole } from "./rbac.js";
import { encodeResponse, KEPT_VALUE, replayScript } from "./replay-module.js";
import { Tenant } from "./tenant.js";

const TENANT = "function-wasm-test-tenant";
const CONTROLLER = "function-wasm-test-controller";
const RESOURCE_NAME = "crossplane.io/composition-resource-name";
const CONFIG_MAP = { apiVersion: "v1", kind: "ConfigMap" };
const SECRET = { apiVersion: "v1", kind: "Secret" };
let api: Api;

await publishModules("replay-before", "replay-hook");

beforeAll(async () => {
  define("HookedApp", "Namespaced", [hookStepWith(SECRET)]);
  define("HookedLegacyApp", "Claim", [hookStepWith(SECRET)]);
  const pipeline = [stepOf("replay-before"), hookStep()];
  define("GrantingApp", "Claim", pipeline);
  define("HelperApp", "Namespaced", pipeline);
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

/** A script for the platform's step, which composes the ConfigMap `bucket` in a namespace. */
function bucketIn(namespace: string) {
  const resource = { ...CONFIG_MAP, metadata: { namespace } };
  const resources = { bucket: { resource, ready: "READY_TRUE" } };
  const response = encodeResponse({ desired: { resources } });
  return { script: { before: replayScript("before", response) } };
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
      /composed for a claim.*admissionPolicy\.namePrefixes/u,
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

  it.each(["HookedApp", "HookedLegacyAppClaim"])(
    "lets a namespaced user remove finalizers after the hook of a %s has dropped its object",
    async (kind) => {
      const { tenant, object } = await withHook(kind);
      const finalizers = ["example.org/first", "example.org/second"];
      await api.patch(object, { metadata: { finalizers } });
      tenant.edit({ hook: null });
      await expect
        .poll(async () => (await api.get(object)).metadata)
        .toMatchObject({ deletionTimestamp: expect.anything(), finalizers });
      const user = api.as(TENANT);
      const metadata = { finalizers: finalizers.slice(1) };

      await expect(user.patch(object, { metadata, ...edited })).rejects.toThrow(
        "composed for a claim",
      );
      await expect(
        user.patch(object, { metadata: { ...metadata, ...renamed.metadata } }),
      ).rejects.toThrow(RESOURCE_NAME);
      await user.patch(object, { metadata });
      await user.patch(object, { metadata: { finalizers: null } });

      expect(await api.get(object)).toBeUndefined();
    },
  );

  // A second XR copies the name and annotation of an object that it refers to, whatever its kind.
  it("keeps an object that a second XR created from a decoy away from the claim", async () => {
    const tenant = new Tenant("GrantingAppClaim", bucketIn("default"));
    const { namespace } = tenant;
    create(...editorRole(TENANT, namespace));
    const user = api.as(TENANT);
    const name = "shop-ffffffffffff";
    const annotations = { [RESOURCE_NAME]: "bucket" };
    const decoy = { ...SECRET, metadata: { namespace, name, annotations } };
    // With another field manager, Crossplane would first patch the decoy.
    kubectl(
      [
        "apply",
        "--server-side",
        "--as",
        TENANT,
        "-f",
        "-",
        "--field-manager=apiextensions.crossplane.io/composed",
      ],
      decoy,
    );
    const helper = await user.create({
      apiVersion: API_VERSION,
      kind: "HelperApp",
      metadata: { namespace, name: "helper" },
      spec: {
        ...bucketIn(namespace),
        crossplane: { resourceRefs: [{ ...SECRET, name }] },
      },
    });
    const copy = { ...CONFIG_MAP, metadata: { namespace, name } };
    await expect.poll(() => api.get(copy)).toBeDefined();
    const orphaned = { metadata: { ownerReferences: null } };
    const collector = api.as(
      "system:serviceaccount:kube-system:generic-garbage-collector",
    );

    for (const writer of [user, collector])
      await expect(writer.patch(copy, orphaned)).rejects.toThrow(
        /may orphan.*admissionPolicy\.kinds/u,
      );

    // The procedure in the manual.
    const remove = ["delete", "--cascade=orphan", "--wait=false", "-f", "-"];
    kubectl([...remove, "--as", TENANT], helper);
    await api.patch(copy, orphaned);
    await expect.poll(() => api.get(helper)).toBeUndefined();
  });

  it("leaves a tenant its other objects, and kinds that it does not cover", async () => {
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

it("a hook does not receive the UID of a platform object in another namespace", async () => {
  const tenant = new Tenant("GrantingAppClaim", bucketIn("default"));
  const selector = `crossplane.io/claim-namespace=${tenant.namespace}`;
  const [{ metadata }] = list("configmaps", "-n", "default", "-l", selector);
  const failing = (message: string) => ({
    results: [{ severity: 1, message }],
  });
  const searchFor = async (field: "name" | "uid") => {
    const module = await cannedModule(failing(`the ${field} is hidden`), {
      when: metadata[field],
      then: failing(`the ${field} is visible`),
    });
    tenant.edit({ hook: { ref: publishCanned(`hooks/${field}`, module) } });
    const message = () => tenant.condition("Synced").message;
    await expect.poll(message).toContain(`the ${field} is `);
    return message();
  };

  expect(await searchFor("name")).toContain("is visible");
  expect(await searchFor("uid")).toContain("is hidden");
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
