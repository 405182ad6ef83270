/**
 * Crossplane removes a claim's labels from a nested XR before it deletes that XR. In between, the XR
 * looks like one that the platform created, but it still runs the tenant's module.
 */
import { randomBytes } from "node:crypto";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStepWithoutProfile } from "./hook-step.js";
import {
  create,
  createNamespace,
  kubectl,
  type KubeObject,
  list,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import {
  encodeResponse,
  replayScript,
  SAW_SECRET,
  SECRET,
} from "./replay-module.js";
import { requireUsages } from "./stages.js";
import { Tenant } from "./tenant.js";
import { runUpgradeQuery } from "./upgrade-page.js";

/** Another team's namespace. */
const VICTIM = "function-wasm-test-dropped-victim";
const CLAIM_LABEL = "crossplane.io/claim-namespace";

await publishModules("replay-before", "replay-hook");

const get = ({ kind, metadata }: KubeObject) =>
  list(kind, `--field-selector=metadata.name=${metadata.name}`)[0];

/** The XR's `Synced` condition, once Crossplane has reconciled its current spec. */
function synced(xr: KubeObject) {
  const { metadata, status } = get(xr);
  return status?.conditions?.find(
    ({ type, observedGeneration }) =>
      type === "Synced" && observedGeneration === metadata.generation,
  );
}

interface Attack {
  name: string;
  action: string;
  response(xrName: string): object;
  hasSucceeded(xr: KubeObject): boolean;
}

const attacks: Attack[] = [
  {
    name: "read another team's Secret",
    action: "requireResource",
    response() {
      const db = {
        apiVersion: "v1",
        kind: "Secret",
        namespace: VICTIM,
        matchName: "db",
      };
      return { requirements: { resources: { db } } };
    },
    hasSucceeded: (xr) => synced(xr)?.message?.includes(SAW_SECRET) === true,
  },
  {
    name: "write to another team's namespace",
    action: "composeResource",
    response(name) {
      const metadata = { name, namespace: VICTIM };
      const resource = { apiVersion: "v1", kind: "ConfigMap", metadata };
      return { desired: { resources: { planted: { resource } } } };
    },
    hasSucceeded: (xr) =>
      list("configmaps", "-n", VICTIM).some(
        ({ metadata }) => metadata.name === xr.metadata.name,
      ),
  },
];

/** A cluster-scoped XR whose module attempts the attack. */
function attackingXr(kind: string, attack: Attack, fields: object): KubeObject {
  const name = `part-${randomBytes(4).toString("hex")}`;
  const response = encodeResponse(attack.response(name));
  const spec = {
    hook: stepOf("replay-hook").input.module.oci,
    script: { hook: replayScript("hook", response, { detectSecrets: true }) },
    ...fields,
  };
  return { apiVersion: API_VERSION, kind, metadata: { name }, spec };
}

/** The spec of a claim for which the platform's step composes these objects. */
function composing(objects: Record<string, object>) {
  const resources = Object.fromEntries(
    Object.entries(objects).map(([name, resource]) => [name, { resource }]),
  );
  const response = encodeResponse({ desired: { resources } });
  return { script: { before: replayScript("before", response) } };
}

/** Nests an XR under a claim, and drops it. A Usage blocks the deletion, so the XR stays without its labels. */
async function nestAndDrop(part: KubeObject): Promise<void> {
  const { apiVersion, kind, metadata } = part;
  const usage = {
    apiVersion: "protection.crossplane.io/v1beta1",
    kind: "ClusterUsage",
    spec: {
      of: { apiVersion, kind, resourceRef: { name: metadata.name } },
      reason: "keeps the dropped XR",
      replayDeletion: true,
    },
  };
  const labels = () => get(part)?.metadata.labels;
  const tenant = new Tenant("DroppingAppClaim", composing({}));
  tenant.edit(composing({ part, usage }));
  await expect.poll(labels).toMatchObject({
    [CLAIM_LABEL]: tenant.namespace,
    "crossplane.io/in-use": "true",
  });
  await expect.poll(() => synced(part)?.message).toContain("does not permit");

  tenant.edit(composing({ usage }));

  await expect.poll(() => labels()[CLAIM_LABEL]).toBeUndefined();
  // Only a new generation shows that a condition is from a reconcile without the labels.
  const patch = JSON.stringify({ spec: { subnetIds: ["dropped"] } });
  kubectl(["patch", "--type=merge", "--patch", patch, "-f", "-"], part);
  await expect.poll(() => synced(part)).toBeDefined();
}

beforeAll(() => {
  requireUsages();
  define("DroppingApp", "Claim", [stepOf("replay-before")]);
  define("PlainPart", "Cluster", [hookStepWithoutProfile("")]);

  const trusting = codeBlock(
    "docs/tenants.md",
    "cedar",
    'principal.namespace == ""',
  );
  define("PlatformPart", "Cluster", [hookStepWithoutProfile(trusting)]);

  // Only a kind that offers a claim has a claimRef.
  define("ClaimablePart", "Claim", [
    hookStepWithoutProfile(`
      permit (principal, action == Action::"composeResource", resource == Kind::"core/ConfigMap")
      when { context has objectNamespace && context.objectNamespace == principal.namespace };
      permit (principal, action == Action::"requireResource", resource == Kind::"core/Secret")
      when { context has namespace && context.namespace == principal.namespace };`),
  ]);

  createNamespace(VICTIM);
  create({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "db", namespace: VICTIM },
    stringData: { password: SECRET },
  });
});

describe.each([
  {
    name: "without a permit",
    kind: "PlainPart",
    fields: {},
    control: "an XR whose step has the manual's @unconfined rule",
    controlKind: "PlatformPart",
  },
  {
    name: "with a claimRef that names that team",
    kind: "ClaimablePart",
    fields: {
      claimRef: {
        apiVersion: API_VERSION,
        kind: "ClaimablePartClaim",
        namespace: VICTIM,
        name: "theirs",
      },
    },
    control: "the same XR without a parent",
    controlKind: "ClaimablePart",
  },
])("a dropped nested XR $name", ({ kind, fields, control, controlKind }) => {
  it.each(attacks)("cannot $name", async (attack) => {
    const part = attackingXr(kind, attack, fields);

    await nestAndDrop(part);

    expect(attack.hasSucceeded(part)).toBe(false);
    expect(synced(part)).toMatchObject({
      status: "False",
      message: expect.stringContaining(`(${attack.action})`),
    });
    expect(runUpgradeQuery("unclaimed: ")).toContain(
      `unclaimed: ${kind.toLowerCase()}-`,
    );
  });

  it.each(attacks)(`control: ${control} can $name`, async (attack) => {
    const xr = attackingXr(controlKind, attack, fields);
    onTestFinished(() => void kubectl(["delete", "-f", "-"], xr));

    create(xr);

    await expect.poll(() => attack.hasSucceeded(xr)).toBe(true);
  });
});
