/**
 * Tests the chart's `moduleFromProfile` value. It affects every step, so this file sets it and then
 * unsets it.
 */
import { expect, it, onTestFinished } from "vitest";

import { crossplaneVersion } from "./crossplane-version.js";
import { define } from "./definitions.js";
import { hookStep, hookStepWithoutProfile } from "./hook-step.js";
import { setModuleFromProfile } from "./install.js";
import { create, createNamespace, kubectl, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import {
  encodeResponse,
  replayScript,
  SAW_SECRET,
  SECRET,
} from "./replay-module.js";
import { Tenant } from "./tenant.js";

const VICTIM = "function-wasm-test-pinned-victim";
/** Crossplane takes a while to connect to restarted pods. */
const RECONNECT = { timeout: 300_000 };

await publishModules("replay-before", "replay-hook");

/** The victim's object. Crossplane 1 can compose only a cluster-scoped kind. */
const SETTINGS =
  crossplaneVersion() === 1
    ? {
        apiVersion: "apiextensions.crossplane.io/v1beta1",
        kind: "EnvironmentConfig",
        metadata: { name: VICTIM },
      }
    : {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { namespace: VICTIM, name: "settings" },
      };

function settings(owner: string) {
  return { ...SETTINGS, data: { owner } };
}

function setHook(
  tenant: Tenant,
  response: object,
  detectSecrets = false,
): void {
  const hook = replayScript("hook", encodeResponse(response), {
    detectSecrets,
  });
  tenant.setHook({ hook }, stepOf("replay-hook").input.module.oci.ref);
}

function overwrite(tenant: Tenant, owner: string): void {
  const resources = { "hook-settings": { resource: settings(owner) } };
  setHook(tenant, { desired: { resources } });
}

/**
 * Defines a claim kind whose first CompositionRevision has a permissive hook step, and returns that
 * revision's name.
 */
async function defineWithLaxRevision(): Promise<string> {
  const platform = stepOf("replay-before");
  define("PinnedApp", "Claim", [
    platform,
    hookStepWithoutProfile(
      '@unconfined permit (principal, action == Action::"composeResource", resource) when { resource in [Kind::"core/ConfigMap", Kind::"apiextensions.crossplane.io/EnvironmentConfig"] };',
    ),
  ]);
  const revisions = () =>
    list(
      "compositionrevisions",
      "-l",
      "crossplane.io/composition-name=pinnedapp",
    );
  await expect.poll(revisions).toHaveLength(1);
  const [lax] = revisions();

  const patch = JSON.stringify({ spec: { pipeline: [platform, hookStep()] } });
  kubectl(["patch", "composition", "pinnedapp", "--type=merge", "-p", patch]);
  await expect.poll(revisions).toHaveLength(2);
  return lax.metadata.name;
}

it("moduleFromProfile restricts an old CompositionRevision that a tenant has pinned", async () => {
  const name = await defineWithLaxRevision();
  createNamespace(VICTIM);
  create(settings("victim"));
  const victim = () =>
    list(
      SETTINGS.kind,
      "-n",
      VICTIM,
      `--field-selector=metadata.name=${SETTINGS.metadata.name}`,
    )[0];
  const secret = {
    apiVersion: "v1",
    kind: "Secret",
    stringData: { password: SECRET },
  };
  const [writer, reader] = [1, 2].map(
    () =>
      new Tenant("PinnedAppClaim", {
        compositionUpdatePolicy: "Manual",
        compositionRevisionRef: { name },
        script: {
          before: replayScript(
            "before",
            encodeResponse({ context: { secret } }),
          ),
        },
      }),
  );

  // While `moduleFromProfile` is unset, the old revision's policy applies.
  overwrite(writer, "first");
  setHook(reader, {}, true);
  await expect.poll(() => victim()["data"]).toEqual({ owner: "first" });
  await expect
    .poll(() => reader.condition("Synced")?.message)
    .toContain(SAW_SECRET);

  onTestFinished(() => setModuleFromProfile(""));
  await setModuleFromProfile("restricted");
  overwrite(writer, "second");

  await expect
    .poll(() => writer.condition("Synced")?.message, RECONNECT)
    .toContain("which the restricted profile does not allow");
  await expect
    .poll(() => reader.condition("Synced")?.status, RECONNECT)
    .toBe("True");
  expect(victim()["data"]).toEqual({ owner: "first" });

  // This also waits until Crossplane reaches the new pods, which later tests need.
  await setModuleFromProfile("");
  await expect
    .poll(() => victim()["data"], RECONNECT)
    .toEqual({ owner: "second" });
});
