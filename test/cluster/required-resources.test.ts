/** What Crossplane sends a tenant's module without being asked by it. */
import { beforeAll, describe, expect, it } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { resendsRequirements } from "./crossplane-version.js";
import { define } from "./definitions.js";
import { hookStep, hookStepWithoutProfile } from "./hook-step.js";
import { create, createNamespace, kubectl, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { Tenant } from "./tenant.js";
import { runUpgradeQuery } from "./upgrade-page.js";

const PLATFORM = "function-wasm-test-required";
const MARK = "only-for-the-platform";
const SELECTOR = { apiVersion: "v1", kind: "ConfigMap", namespace: PLATFORM };
const PERMIT = codeBlock("docs/tenants.md", "cedar", "ca-bundle").replace(
  "crossplane-system",
  PLATFORM,
);
const OWN = {
  desired: {
    resources: {
      own: {
        resource: { apiVersion: "v1", kind: "ConfigMap" },
        ready: "READY_TRUE",
      },
    },
  },
};

await publishModules("scripted");
const hook = stepOf("scripted").input.module.oci;

/** A step with the hook's name, whose pinned module requires the platform's ConfigMap. */
function platformStep() {
  const { functionRef, input } = stepOf("scripted");
  const { apiVersion, kind, module } = input;
  const resources = { bundle: { ...SELECTOR, matchName: "ca-bundle" } };
  const config = { script: { ...OWN, requirements: { resources } } };
  return {
    step: "hook",
    functionRef,
    input: { apiVersion, kind, module, config },
  };
}

/** A step's own requirement for the platform's ConfigMap. */
const requiring = (requirementName: string) => ({
  requiredResources: [{ ...SELECTOR, requirementName, name: "ca-bundle" }],
});

function setPipeline(name: string, step: object): void {
  const patch = JSON.stringify({ spec: { pipeline: [step] } });
  kubectl(["patch", "composition", name, "--type=merge", "--patch", patch]);
}

/** The module copies what it receives into a ConfigMap. */
const received = (tenant: Tenant) =>
  JSON.stringify(tenant.composed("bundle") ?? "");
const synced = (tenant: Tenant) => tenant.condition("Synced");
const findAffectedSteps = () => runUpgradeQuery("isTenant");

beforeAll(() => {
  createNamespace(PLATFORM);
  create({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "ca-bundle", namespace: PLATFORM },
    data: { value: MARK },
  });
});

describe.skipIf(!resendsRequirements())(
  "after a pinned step of the same name, a tenant's call is refused",
  () => {
    async function switchToTenant(kind: string): Promise<Tenant> {
      define(kind, "Namespaced", [platformStep()]);
      const tenant = new Tenant(kind, { hook, script: OWN });
      await expect.poll(() => received(tenant)).toContain(MARK);

      setPipeline(kind.toLowerCase(), hookStepWithoutProfile(""));

      await expect
        .poll(() => synced(tenant).message)
        .toContain("rename the step");
      expect(tenant.composed("own")).toBeDefined();
      return tenant;
    }

    it("until the step is renamed, which keeps the module's resources", async () => {
      const tenant = await switchToTenant("RenamedApp");
      const { uid } = tenant.composed("own").metadata;
      expect(findAffectedSteps()).toMatch(/^reused: renamedapp-\w+ hook$/mu);

      setPipeline("renamedapp", {
        ...hookStepWithoutProfile(""),
        step: "team",
      });

      await expect.poll(() => synced(tenant).status).toBe("True");
      expect(tenant.composed("bundle")).toBeUndefined();
      expect(tenant.composed("own").metadata.uid).toBe(uid);
    });

    it("until a permit covers the object", async () => {
      const tenant = await switchToTenant("PermittedApp");

      setPipeline("permittedapp", hookStepWithoutProfile(PERMIT));

      await expect.poll(() => synced(tenant).status).toBe("True");
      expect(findAffectedSteps()).toMatch(/^reads: permittedapp-\w+ hook$/mu);
    });
  },
);

it("a step's own requirements reach a tenant's module only with a permit, and the upgrade page finds the step", async () => {
  const stepWith = (rules: string) => ({
    ...hookStepWithoutProfile(rules),
    requirements: requiring("bundle"),
  });
  define("DeclaringApp", "Namespaced", [stepWith("")]);
  const tenant = new Tenant("DeclaringApp");

  tenant.setHook(OWN);

  await expect
    .poll(() => synced(tenant).message)
    .toContain("would receive core/ConfigMap");
  expect(
    list("configmaps", "-n", tenant.namespace, "-l", "crossplane.io/composite"),
  ).toEqual([]);
  expect(findAffectedSteps()).toMatch(
    /^requirements: declaringapp-\w+ hook$/mu,
  );

  setPipeline("declaringapp", stepWith(PERMIT));

  await expect.poll(() => received(tenant)).toContain(MARK);
});

it("the restricted profile refuses a call whose required object lost its permit, which keeps the hook's resources", async () => {
  const requirements = requiring("hook-bundle");
  const permitting = { ...hookStep(), requirements };
  permitting.input.compositionPolicy += PERMIT;
  define("WithholdingApp", "Namespaced", [permitting]);
  const tenant = new Tenant("WithholdingApp", { hook, script: {} });
  const copy = tenant.composed("hook-bundle");
  expect(JSON.stringify(copy)).toContain(MARK);

  setPipeline("withholdingapp", { ...hookStep(), requirements });

  await expect
    .poll(() => synced(tenant).message)
    .toContain("would receive core/ConfigMap");
  expect(tenant.composed("hook-bundle")).toEqual(copy);
  expect(runUpgradeQuery("hidden: ")).toMatch(
    /^hidden: withholdingapp-\w+ hook$/mu,
  );
});
