/** Follows the restore of docs/backup.md. Like Velero, the test drops UIDs, owners and status. */
import { expect, it, onTestFinished } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStepWithoutProfile } from "./hook-step.js";
import { create, createNamespace, kubectl, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { encodeResponse, replayScript } from "./replay-module.js";
import {
  composedIn,
  createRepository,
  isSynced,
  stepAdding,
  uidsIn,
} from "./team.js";
import { Tenant } from "./tenant.js";

const NAMESPACE = "function-wasm-test-restore";
const PAUSED = "crossplane.io/paused";
const REVISIONS = "--selector=crossplane.io/composition-name=restoredapp";
const SPECS = {
  canary: {},
  paused: {},
  stable: {
    crossplane: {
      compositionRevisionSelector: { matchLabels: { channel: "stable" } },
    },
  },
};

await publishModules("replay-before", "replay-hook", "replay-after");
const { sh } = createRepository("restore");
const xrs = () => list("restoredapps", "-n", NAMESPACE);
const annotate = (text: string) =>
  kubectl(["annotate", "restoredapp", "paused", "-n", NAMESPACE, text]);

/** Other test files leave their XRs and Compositions in the cluster. */
function follow(text: string, edit = (script: string) => script): string {
  const block = codeBlock("docs/backup.md", "sh", text)
    .replaceAll("--all-namespaces", `--namespace ${NAMESPACE}`)
    .replace("compositions --all", "composition restoredapp");
  // An interactive shell continues after an error.
  return sh(`set +e\n${edit(block)}`);
}

/** The first step writes the module of the second to the XR's status. */
function pipeline(): object[] {
  const module = stepOf("replay-after").input.module.oci;
  const chosen = stepAdding("chosen", ["data"]);
  chosen.input.module = {
    type: "OCI",
    from: "status.report.module",
    allowEmpty: true,
  };
  chosen.input.compositionPolicy = `permit (principal, action == Action::"pullModule", resource in Repository::"${runOptions().registry}/replay");`;
  return [stepAdding("choose", ["main"], { report: { module } }), chosen];
}

function restore(objects): void {
  for (const { metadata, ...fields } of objects) {
    const { annotations, labels, name, namespace } = metadata;
    kubectl(["create", "-f", "-"], {
      ...fields,
      metadata: { annotations, labels, name, namespace },
      status: undefined,
    });
  }
}

it("restores XRs whose module is in their status, during a canary, and recreates no resource", async () => {
  define("RestoredApp", "Namespaced", pipeline(), { channel: "stable" });
  createNamespace(NAMESPACE);
  for (const [name, spec] of Object.entries(SPECS))
    create({
      apiVersion: API_VERSION,
      kind: "RestoredApp",
      metadata: { name, namespace: NAMESPACE },
      spec,
    });
  await expect.poll(() => composedIn(NAMESPACE)).toHaveLength(6);
  sh("kubectl label composition restoredapp --overwrite channel=canary");
  const revisionsInUse = () =>
    xrs().map(({ spec }) => spec.crossplane.compositionRevisionRef.name);
  await expect.poll(() => new Set(revisionsInUse()).size).toBe(2);
  await expect.poll(() => xrs().every(isSynced)).toBe(true);
  // A paused XR cannot be deleted.
  onTestFinished(() => void annotate(`${PAUSED}-`));
  annotate(`${PAUSED}=true`);

  follow("kubectl get composite");
  const [, , stable] = revisionsInUse();
  const backup = [
    ...list("compositionrevisions", REVISIONS),
    ...list("compositions", "--field-selector=metadata.name=restoredapp"),
    ...composedIn(NAMESPACE),
  ];
  annotate(`${PAUSED}-`);
  sh(`kubectl delete restoredapps --all --namespace ${NAMESPACE}
    kubectl delete composition restoredapp`);
  await expect.poll(() => composedIn(NAMESPACE)).toEqual([]);
  await expect.poll(() => list("compositionrevisions", REVISIONS)).toEqual([]);

  restore(backup);
  const uids = uidsIn(NAMESPACE);
  follow("restored-at");
  // The first attempt fails to write the status, so no XR may be resumed.
  follow("--subresource status", (script) =>
    script.replace("--type json", "--type unknown"),
  );
  follow("crossplane.io/paused-");
  expect(xrs().map(({ metadata }) => metadata.annotations[PAUSED])).toEqual([
    "true",
    "true",
    "true",
  ]);
  follow("--subresource status");
  follow("crossplane.io/paused-");

  // The restored conditions say Synced too, so wait until Crossplane has adopted the resources.
  const adopted = () =>
    composedIn(NAMESPACE).filter(({ metadata }) => metadata.ownerReferences);
  await expect.poll(adopted).toHaveLength(4);
  await expect.poll(() => xrs().map(isSynced)).toEqual([true, false, true]);
  expect(uidsIn(NAMESPACE)).toEqual(uids);
  const newest = list("compositionrevisions", REVISIONS).find(
    ({ metadata }) => metadata.annotations?.["restored-at"],
  );
  expect(revisionsInUse()).toEqual([
    newest.metadata.name,
    expect.any(String),
    stable,
  ]);
  expect(follow("--subresource status")).not.toMatch(/patched|created/u);
});

it("restores a claim whose module observes a cluster-scoped resource, and recreates no resource", async () => {
  const rules = codeBlock("docs/tenants.md", "cedar", "objectNamespace");
  define("RestoredSite", "Claim", [
    stepOf("replay-before"),
    hookStepWithoutProfile(rules.replaceAll("core/Service", "core/ConfigMap")),
  ]);
  const composing = (name: string, resource: object) =>
    encodeResponse({
      desired: { resources: { [name]: { resource, ready: "READY_TRUE" } } },
    });
  const settings = composing("settings", {
    apiVersion: "apiextensions.crossplane.io/v1beta1",
    kind: "EnvironmentConfig",
  });
  const script = { before: replayScript("before", settings) };
  const tenant = new Tenant("RestoredSiteClaim", { script });
  const { namespace } = tenant;
  const own = composing("own", {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { namespace },
  });
  tenant.setHook(
    { hook: replayScript("hook", own) },
    stepOf("replay-hook").input.module.oci.ref,
  );
  const selector = `--selector=crossplane.io/claim-namespace=${namespace}`;
  const composed = () =>
    list("environmentconfigs,configmaps", "-n", namespace, selector);
  await expect.poll(composed).toHaveLength(2);
  const followForSite = (text: string) =>
    follow(text, (block) => block.replaceAll("composite", "restoredsites"));

  followForSite("kubectl get composite");
  const backup = composed();
  const claims = list("restoredsiteclaims", "-n", namespace);
  kubectl(["delete", "restoredsiteclaims", "--all", "-n", namespace]);
  await expect.poll(() => list("restoredsites")).toEqual([]);
  await expect.poll(composed).toEqual([]);

  restore(backup);
  const uids = composed().map(({ metadata }) => metadata.uid);
  followForSite("--subresource status");
  followForSite("crossplane.io/paused-");
  restore(claims);

  const adopted = () =>
    composed()
      .filter(({ metadata }) => metadata.ownerReferences)
      .map(({ metadata }) => metadata.uid);
  await expect.poll(adopted).toEqual(uids);
  await expect
    .poll(() => list("restoredsiteclaims", "-n", namespace).map(isSynced))
    .toEqual([true]);
  expect(list("restoredsites").map(isSynced)).toEqual([true]);
  expect(composed()).toHaveLength(2);
});
