/** A second release of the chart beside the first, with the values from the manual. */
import { afterAll, describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import { codeBlock } from "../support/code-blocks.js";
import { pushPackage } from "./packages.js";
import { define } from "./definitions.js";
import { hookStep } from "./hook-step.js";
import {
  installSecond,
  SECOND,
  setAdmissionKinds,
  uninstallFunction,
} from "./install.js";
import { create, kubectl, list, waitFor } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { encodeResponse, replayScript } from "./replay-module.js";
import { Tenant } from "./tenant.js";

const NAME = "function-wasm-test-dependent";
const values = parse(
  codeBlock("docs/install.md", "yaml", "skipDependencyResolution"),
);
const configurationOf = (name: string, spec = {}) =>
  stringify({
    apiVersion: "meta.pkg.crossplane.io/v1",
    kind: "Configuration",
    metadata: { name },
    spec,
  });
const functionNames = () =>
  list("functions.pkg").map(({ metadata }) => metadata.name);

await publishModules("replay-before", "replay-hook");

describe("a second installation", () => {
  afterAll(async () => {
    // Crossplane reinstalls the dependency for as long as the dependent's revision exists.
    const flags = ["--cascade=foreground", "--ignore-not-found"];
    kubectl(["delete", "configuration.pkg", NAME, ...flags]);
    for (const { metadata, spec } of list("configurations.pkg"))
      if (spec.package.startsWith(`${runOptions().registry}/dependency`))
        kubectl(["delete", "configuration.pkg", metadata.name]);
    await uninstallFunction(SECOND);
  });

  it("is refused without skipDependencyResolution, and creates nothing", async () => {
    await expect(
      installSecond({ ...values, skipDependencyResolution: false }),
    ).rejects.toThrow(
      /skipDependencyResolution: found false, expected true, because the Function function-wasm is/u,
    );

    expect(functionNames()).not.toContain(values.name);
  });

  it("runs a tenant's hook after the first installation's step", async () => {
    const notes = await installSecond(values);
    const hook = { ...hookStep(), functionRef: { name: values.name } };
    define("SplitApp", "Namespaced", [stepOf("replay-before"), hook]);
    const desiring = (name: string) => {
      const resource = { apiVersion: "v1", kind: "ConfigMap" };
      const resources = { [name]: { resource, ready: "READY_TRUE" } };
      return encodeResponse({ desired: { resources } });
    };
    const tenant = new Tenant("SplitApp", {
      script: { before: replayScript("before", desiring("bucket")) },
    });

    tenant.setHook(
      { hook: replayScript("hook", desiring("hook-settings")) },
      stepOf("replay-hook").input.module.oci.ref,
    );

    await expect.poll(() => tenant.composed("hook-settings")).toBeDefined();
    expect(tenant.composed("bucket")).toBeDefined();
    expect(notes).toContain("admissionPolicy.kinds: core/ConfigMap");
  });

  it("leaves dependency resolution and the first installation working", () => {
    const dependency = pushPackage("dependency:v1.0.0", [
      configurationOf("dependency"),
    ]).replace(/:v1\.0\.0$/u, "");
    const dependsOn = [{ configuration: dependency, version: ">=v1.0.0" }];
    const dependent = {
      apiVersion: "pkg.crossplane.io/v1",
      kind: "Configuration",
      metadata: { name: NAME },
      spec: {
        package: pushPackage("dependent:v1.0.0", [
          configurationOf("dependent", { dependsOn }),
        ]),
      },
    };

    create(dependent);
    waitFor("Healthy", dependent);
    // This upgrades the first release, which must not be refused because of the second.
    setAdmissionKinds();

    for (const { status } of list("functions.pkg"))
      expect(status.conditions).toContainEqual(
        expect.objectContaining({ type: "Healthy", status: "True" }),
      );
  });
});
