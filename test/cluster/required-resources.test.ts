/** What Crossplane sends a tenant's module without being asked by it. */
import { beforeAll, describe, expect, it } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { run } from "./command.js";
import { resendsRequirements } from "./crossplane-version.js";
import { define } from "./definitions.js";
import { hookStepWithoutProfile } from "./hook-step.js";
import {
  create,
  createNamespace,
  kubectl,
  kubectlEnv,
  list,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { Tenant } from "./tenant.js";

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

function setPipeline(name: string, step: object): void {
  const patch = JSON.stringify({ spec: { pipeline: [step] } });
  kubectl(["patch", "composition", name, "--type=merge", "--patch", patch]);
}

/** The module copies what it receives into a ConfigMap. */
const received = (tenant: Tenant) =>
  JSON.stringify(tenant.composed("bundle") ?? "");
const synced = (tenant: Tenant) => tenant.condition("Synced");
const findAffectedSteps = () =>
  run("bash", ["-c", codeBlock("docs/upgrading.md", "sh", "isTenant")], {
    env: kubectlEnv(),
  });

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
  const requirements = {
    requiredResources: [
      { ...SELECTOR, requirementName: "bundle", name: "ca-bundle" },
    ],
  };
  const stepWith = (rules: string) => ({
    ...hookStepWithoutProfile(rules),
    requirements,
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
