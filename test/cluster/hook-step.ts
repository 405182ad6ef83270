/** The tenant hook step, as documented in the cookbook. */
import { parse } from "yaml";

import { textOf } from "../support/committed-files.js";
import { runOptions } from "./options.js";

const repository = () => `${runOptions().registry}/hooks`;

/** The cookbook's step, with the test's registry. */
export function hookStep() {
  const composition = parse(
    textOf("examples/cookbook/tenant-hook/composition.yaml").replaceAll(
      "ghcr.io/acme/hooks",
      repository(),
    ),
  );
  return composition.spec.pipeline.find(
    (each: { step: string }) => each.step === "hook",
  );
}

/** The cookbook's step, with its rule for ConfigMaps repeated for more kinds. */
export function hookStepWith(...types: { apiVersion: string; kind: string }[]) {
  const step = hookStep();
  const recipe = step.input.compositionPolicy;
  for (const { apiVersion, kind } of types) {
    const group = apiVersion === "v1" ? "core" : apiVersion.split("/")[0];
    step.input.compositionPolicy += recipe
      .replaceAll("core/ConfigMap", `${group}/${kind}`)
      .replaceAll('"v1"', `"${apiVersion}"`);
  }
  return step;
}

/** The cookbook's step without the restricted profile, and with the given response policy rules. */
export function hookStepWithoutProfile(rules: string) {
  const step = hookStep();
  delete step.input.profile;
  step.input.limits = { timeout: "5s", memory: "128Mi" };
  step.input.compositionPolicy = `permit (principal, action == Action::"pullModule", resource in Repository::"${repository()}");${rules}`;
  return step;
}
