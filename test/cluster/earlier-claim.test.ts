/**
 * Crossplane binds a claim to any unbound XR that its `resourceRef` names, and gives the claim that
 * XR's connection Secret. A tenant's module must not set that field of an earlier step's claim.
 */
import { beforeAll, describe, expect, it } from "vitest";

import { cannedModule } from "../support/canned-module.js";
import { API_VERSION, define } from "./definitions.js";
import { hookStepWithoutProfile } from "./hook-step.js";
import { create, createNamespace, list, waitFor } from "./kubectl.js";
import { publishCanned, publishModules, stepOf } from "./modules.js";
import {
  encodeResponse,
  replayScript,
  SAW_SECRET,
  SECRET,
} from "./replay-module.js";
import { Tenant } from "./tenant.js";
import { runUpgradeQuery } from "./upgrade-page.js";

const CONNECTIONS = "function-wasm-test-vaults";
/** A Vault with this name prefix is the platform's, and has the planted secret as its password. */
const PLATFORM_PREFIX = "platform-vault";
const TENANT_PASSWORD = "the tenant's own";

await publishModules("replay-before", "replay-hook");

/** A response with the claim that the platform's step composes, and optionally more fields. */
function claimResponse({ labels = {}, spec = {} } = {}): Uint8Array {
  const resource = {
    apiVersion: API_VERSION,
    kind: "VaultClaim",
    metadata: { labels },
    spec: { writeConnectionSecretToRef: { name: "vault" }, ...spec },
  };
  const resources = { vault: { resource, ready: "READY_TRUE" } };
  return encodeResponse({ desired: { resources } });
}

const claimOf = ({ namespace }: Tenant) =>
  list("vaultclaims", "-n", namespace)[0];

/** The password in the connection Secret of the tenant's claim. */
function passwordOf({ namespace }: Tenant): string {
  const [secret] = list("secrets", "-n", namespace);
  return Buffer.from(secret?.["data"]?.password ?? "", "base64").toString();
}

/** Creates an XR, and waits until its claim is bound to a Vault of its own. */
async function newTenant(kind: string): Promise<Tenant> {
  const script = { before: replayScript("before", claimResponse()) };
  const tenant = new Tenant(kind, { script });
  await expect.poll(() => passwordOf(tenant)).toBe(TENANT_PASSWORD);
  return tenant;
}

function setHook(tenant: Tenant, response: Uint8Array): void {
  const hook = replayScript("hook", response, { detectSecrets: true });
  tenant.setHook({ hook }, stepOf("replay-hook").input.module.oci.ref);
}

/** Creates an unbound Vault of the platform, and makes the tenant's module point the claim at it. Returns its name. */
function redirectClaim(tenant: Tenant): string {
  const name = `${PLATFORM_PREFIX}-${tenant.namespace}`;
  const type = { apiVersion: API_VERSION, kind: "Vault" };
  const vault = { ...type, metadata: { name }, spec: {} };
  create(vault);
  waitFor("Ready", vault);
  setHook(tenant, claimResponse({ spec: { resourceRef: { ...type, name } } }));
  return name;
}

beforeAll(async () => {
  const withPassword = (password: string) => ({
    desired: {
      composite: { connectionDetails: { password: Buffer.from(password) } },
    },
  });
  const module = await cannedModule(withPassword(TENANT_PASSWORD), {
    when: PLATFORM_PREFIX,
    then: withPassword(SECRET),
  });
  publishCanned("vault", module);
  createNamespace(CONNECTIONS);
  const spec = { writeConnectionSecretsToNamespace: CONNECTIONS };
  define("Vault", "Claim", [stepOf("vault")], {}, spec);

  const pipeline = (rules: string) => [
    stepOf("replay-before"),
    hookStepWithoutProfile(rules),
  ];
  define("ClaimingApp", "Namespaced", pipeline(""));
  define(
    "KindlessClaimingApp",
    "Namespaced",
    pipeline(
      'permit (principal, action == Action::"composeResource", resource);',
    ),
  );
  define(
    "TrustingClaimingApp",
    "Namespaced",
    pipeline(
      'permit (principal, action == Action::"composeResource", resource == Kind::"example.crossplane.io/VaultClaim");',
    ),
  );
});

describe.each([
  { name: "without a permit", kind: "ClaimingApp" },
  { name: "with a permit that names no kind", kind: "KindlessClaimingApp" },
])("$name, a namespaced XR's module", ({ kind }) => {
  it("cannot bind an earlier step's claim to the platform's XR", async () => {
    const tenant = await newTenant(kind);
    const { resourceRef } = claimOf(tenant)["spec"];

    const vault = redirectClaim(tenant);

    await expect.poll(() => tenant.condition("Synced").status).toBe("False");
    expect(tenant.condition("Synced").message).toMatch(
      /VaultClaim.*does not permit.*\(composeResource\)/u,
    );
    expect(claimOf(tenant)["spec"].resourceRef).toEqual(resourceRef);
    const [{ spec }] = list(
      "vaults",
      `--field-selector=metadata.name=${vault}`,
    );
    expect(spec).not.toHaveProperty("claimRef");
    expect(passwordOf(tenant)).toBe(TENANT_PASSWORD);
    expect(runUpgradeQuery("edits: ")).toContain(
      `edits: ${kind.toLowerCase()}-`,
    );
  });

  it("can label that claim", async () => {
    const tenant = await newTenant(kind);

    setHook(tenant, claimResponse({ labels: { team: "shop" } }));

    await expect.poll(() => claimOf(tenant).metadata.labels.team).toBe("shop");
  });
});

it("control: with a permit that names the claim's kind, the module receives the platform's connection Secret", async () => {
  const tenant = await newTenant("TrustingClaimingApp");

  redirectClaim(tenant);

  await expect.poll(() => passwordOf(tenant)).toBe(SECRET);
  await expect
    .poll(() => tenant.condition("Synced").message)
    .toContain(SAW_SECRET);
});
