/** The example, the hook policy and the limitations of docs/crossplane-1.md. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { patternOf, root } from "../support/committed-files.js";
import { codeBlock } from "../support/code-blocks.js";
import { run } from "./command.js";
import { define } from "./definitions.js";
import { hookStep, hookStepWithoutProfile } from "./hook-step.js";
import { create, kubectlEnv, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { encodeResponse, replayScript, SECRET } from "./replay-module.js";
import { Tenant } from "./tenant.js";
import { inWorkspace } from "./workspace.js";

const PAGE = "docs/crossplane-1.md";

const withTestRegistry = (text: string) =>
  text.replaceAll("ghcr.io/acme", runOptions().registry);

describe("the Crossplane 1 example", () => {
  const clone = inWorkspace("crossplane-1");
  const project = join(clone, "greeter");

  function shell(script: string, cwd: string): string {
    const { insecureHost } = runOptions();
    const env = {
      ...kubectlEnv(),
      PATH: [join(root, "build/bin"), process.env["PATH"]].join(delimiter),
      XDG_CACHE_HOME: inWorkspace("cache"),
      INSECURE_REGISTRY: insecureHost,
    };
    return run("bash", ["-ec", withTestRegistry(script)], { cwd, env });
  }

  const read = (file: string) => readFileSync(join(project, file), "utf8");

  function edit(file: string, change: (text: string) => string): void {
    writeFileSync(join(project, file), change(read(file)));
  }

  it("composes an EnvironmentConfig for a claim, using the documented commands", () => {
    const manifests = "examples/package/crossplane-1";
    cpSync(join(root, manifests), join(clone, manifests), { recursive: true });
    shell(codeBlock(PAGE, "sh", "module init"), clone);
    edit("src/lib.rs", (source) =>
      source.replace(
        /let config_map = .*?config_map, ready\);/su,
        codeBlock(PAGE, "rust", "EnvironmentConfig"),
      ),
    );
    edit("composition.yaml", withTestRegistry);
    // Create the XRD and Composition with the cleanup label, which the documented `kubectl apply`
    // keeps.
    create(parse(read("xrd.yaml")), parse(read("composition.yaml")));

    const output = shell(codeBlock(PAGE, "sh", "module push"), project);

    const printed = codeBlock(PAGE, "text", "GREETING");
    expect(output).toMatch(patternOf(printed.replace(/(?<=world-)\w+/u, "…")));
  });
});

describe("a claim's hook", () => {
  const environmentConfig = (tier: string) => ({
    apiVersion: "apiextensions.crossplane.io/v1beta1",
    kind: "EnvironmentConfig",
    data: { tier },
  });
  const desiring = (name: string, resource: object) => ({
    desired: { resources: { [name]: { resource, ready: "READY_TRUE" } } },
  });

  /** Creates a claim for which the platform composes `main`, and puts a Secret into the context. */
  function newTenant(kind: string): Tenant {
    const stringData = { password: SECRET };
    const response = encodeResponse({
      ...desiring("main", environmentConfig("small")),
      context: { secret: { apiVersion: "v1", kind: "Secret", stringData } },
    });
    const script = { before: replayScript("before", response) };
    return new Tenant(`${kind}Claim`, { script });
  }

  function setHook(tenant: Tenant, response: object, detectSecrets = false) {
    const hook = replayScript("hook", encodeResponse(response), {
      detectSecrets,
    });
    tenant.setHook({ hook }, stepOf("replay-hook").input.module.oci.ref);
  }

  /** The tiers of a tenant's EnvironmentConfigs, sorted. */
  function tiers({ namespace }: Tenant): string[] {
    const selector = `crossplane.io/claim-namespace=${namespace}`;
    return list("environmentconfigs", "--selector", selector)
      .map(({ data }) => data.tier)
      .sort();
  }

  beforeAll(async () => {
    await publishModules("replay-before", "replay-hook");
    const platform = stepOf("replay-before");
    const modifying = hookStep();
    modifying.input.compositionPolicy = withTestRegistry(
      codeBlock(PAGE, "cedar", "composeResource"),
    );
    const permitAdding = `permit (principal, action == Action::"composeResource",
        resource == Kind::"apiextensions.crossplane.io/EnvironmentConfig")
      when { context.change == "add" && context.nameGenerated };`;
    const restricted = hookStep();
    restricted.input.compositionPolicy += permitAdding;
    define("RestrictedApp", "Claim", [platform, restricted]);
    define("ModifiedApp", "Claim", [platform, modifying]);
    define("ExtendedApp", "Claim", [
      platform,
      hookStepWithoutProfile(permitAdding),
    ]);
    define("CookbookApp", "Claim", [platform, hookStep()]);
  });

  it("modifies a platform resource under the documented policy, and receives no secret", async () => {
    const tenant = newTenant("ModifiedApp");
    expect(tiers(tenant)).toEqual(["small"]);

    setHook(tenant, desiring("main", environmentConfig("large")), true);

    await expect.poll(() => tiers(tenant)).toEqual(["large"]);
  });

  it("cannot add a cluster-scoped resource under the restricted profile despite a permit, and the claim gets an event", async () => {
    const tenant = newTenant("RestrictedApp");

    setHook(tenant, desiring("hook-extra", environmentConfig("extra")));

    await expect
      .poll(() => JSON.stringify(tenant.events("type=Warning")))
      .toContain("the restricted profile does not allow (namespace)");
    expect(tiers(tenant)).toEqual(["small"]);
  });

  it("adds, updates and removes a cluster-scoped resource without the restricted profile", async () => {
    const tenant = newTenant("ExtendedApp");

    for (const tier of ["first", "second"]) {
      setHook(tenant, desiring("hook-extra", environmentConfig(tier)));
      await expect.poll(() => tiers(tenant)).toEqual([tier, "small"]);
    }
    tenant.edit({ hook: null });

    await expect.poll(() => tiers(tenant)).toEqual(["small"]);
  });

  it("fails with the documented error when it adds a ConfigMap under the cookbook's recipe, and the XR recovers once the hook is removed", async () => {
    const tenant = newTenant("CookbookApp");
    const metadata = { namespace: tenant.namespace };
    const configMap = { apiVersion: "v1", kind: "ConfigMap", metadata };
    const error = codeBlock(PAGE, "text", "resourceRefs");

    setHook(tenant, desiring("hook-settings", configMap));

    await expect
      .poll(() => tenant.condition("Synced")?.message)
      .toMatch(patternOf(error.replace("[0]", "[…]")));
    expect(tenant.composed("hook-settings")).toBeUndefined();

    tenant.edit({ hook: null });
    await expect.poll(() => tenant.condition("Synced")?.status).toBe("True");
  });
});
