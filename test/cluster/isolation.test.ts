import { setTimeout } from "node:timers/promises";

import { beforeAll, describe, expect, it } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { define } from "./definitions.js";
import { hookStep, hookStepWithoutProfile } from "./hook-step.js";
import { create, createNamespace, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { Tenant } from "./tenant.js";

/** Another team's namespace. */
const VICTIM = "function-wasm-test-victim";
const ENVIRONMENT = "apiextensions.crossplane.io/environment";

/** Kinds whose Composition uses the cookbook's step, which has the restricted profile. */
const RESTRICTED = ["App", "LegacyAppClaim"];
/** Kinds whose Composition has no profile, and uses policy rules with a similar effect. */
const POLICY_ONLY = ["PolicyApp", "LegacyPolicyAppClaim"];
/** Kinds whose Composition has no profile, and no rule about responses. */
const DEFAULTS = ["DefaultApp", "LegacyDefaultAppClaim"];
const CLAIMS = ["LegacyAppClaim", "LegacyPolicyAppClaim"];

await publishModules("scripted", "replay-before");

/** A platform step, which no policy restricts. */
function platformStep(step: string, config: object) {
  const { functionRef, input } = stepOf("scripted");
  const { apiVersion, kind, module } = input;
  return { step, functionRef, input: { apiVersion, kind, module, config } };
}

function configMap(metadata: object, tier: string) {
  return { apiVersion: "v1", kind: "ConfigMap", metadata, data: { tier } };
}

/** A script that adds a ConfigMap. */
function adding(metadata: object, name = "hook-added", tier = "huge") {
  const resource = configMap(metadata, tier);
  return {
    desired: { resources: { [name]: { resource, ready: "READY_TRUE" } } },
  };
}

/** A script that requires resources, which the module then copies into a ConfigMap. */
function requiring(selector: object) {
  const received = { apiVersion: "v1", namespace: VICTIM, ...selector };
  return { requirements: { resources: { received } } };
}

function approved(status: "TRUE" | "FALSE") {
  const condition = { type: "Approved", reason: "Review" };
  return {
    conditions: [{ ...condition, status: `STATUS_CONDITION_${status}` }],
  };
}

beforeAll(() => {
  const pipeline = (hook: object) => [
    platformStep("compose", {
      script: {
        ...approved("FALSE"),
        context: { [ENVIRONMENT]: { tier: "small" } },
      },
      compose: { named: { name: "platform" }, generated: {} },
    }),
    hook,
    platformStep("report", { script: {}, reportContext: true }),
  ];
  define("App", "Namespaced", pipeline(hookStep()));
  define("LegacyApp", "Claim", pipeline(hookStep()));

  const addOnly = hookStepWithoutProfile(`
    permit (principal, action == Action::"composeResource", resource == Kind::"core/ConfigMap")
    when { context.change == "add" && context.nameGenerated
           && context has objectNamespace && context.objectNamespace == principal.namespace };
    forbid (principal,
            action in [Action::"requireResource", Action::"setCondition", Action::"setContext"],
            resource);`);
  define("PolicyApp", "Namespaced", pipeline(addOnly));
  define("LegacyPolicyApp", "Claim", pipeline(addOnly));

  define("DefaultApp", "Namespaced", pipeline(hookStepWithoutProfile("")));
  define("LegacyDefaultApp", "Claim", pipeline(hookStepWithoutProfile("")));

  // The policies above refuse every explicit object name and every selector, so these two kinds
  // have more permissive policies.
  define(
    "LenientApp",
    "Namespaced",
    pipeline(
      hookStepWithoutProfile(`
    permit (principal, action == Action::"composeResource", resource) when { context.change == "add" };
    @unconfined permit (principal, action == Action::"requireResource", resource);
    forbid (principal, action, resource) when { resource == Kind::"core/Secret" };`),
    ),
  );
  const ownNamespace = codeBlock(
    "docs/cedar-policy.md",
    "cedar",
    "context.namespace == principal.namespace",
  );
  define(
    "ReaderApp",
    "Namespaced",
    pipeline(hookStepWithoutProfile(ownNamespace)),
  );

  createNamespace(VICTIM);
  const metadata = { name: "settings", namespace: VICTIM };
  create(configMap(metadata, "small"), {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { ...metadata, labels: { team: "victim" } },
    stringData: { password: "hunter2" },
  });
});

interface Attack {
  name: string;
  /** The kinds of XR or claim from which the attack is attempted. */
  kinds?: string[];
  script(tenant: Tenant): object;
  /** Part of the XR's error message. */
  refusal: string;
  /** The fixed rule that refuses the attack under the restricted profile, instead of the policy. */
  rule?: string;
}

const attacks: Attack[] = [
  {
    name: "overwriting a platform ConfigMap",
    kinds: [...RESTRICTED, ...POLICY_ONLY, "LenientApp"],
    script: ({ namespace }) => adding({ namespace, name: "platform" }),
    refusal: "does not permit (composeResource)",
  },
  {
    // Crossplane derives a generated name from this annotation, and keeps the annotation if the
    // composition resource name is empty.
    name: "overwriting a platform ConfigMap through an empty composition resource name",
    script: ({ namespace }) => {
      const annotations = {
        "crossplane.io/composition-resource-name": "generated",
      };
      return adding({ namespace, annotations }, "");
    },
    refusal: "has an empty composition resource name",
  },
  {
    name: "taking over an unowned ConfigMap",
    script: ({ namespace }) => adding({ namespace, name: "unowned" }),
    rule: "generated-name",
    refusal: "does not permit (composeResource)",
  },
  {
    name: "overwriting a ConfigMap in another namespace",
    kinds: CLAIMS,
    rule: "generated-name",
    script: () => adding({ namespace: VICTIM, name: "settings" }),
    refusal: "does not permit (composeResource)",
  },
  {
    name: "adding a generated name in another namespace",
    kinds: CLAIMS,
    rule: "namespace",
    script: () => adding({ namespace: VICTIM }),
    refusal: "does not permit (composeResource)",
  },
  {
    name: "adding a ConfigMap to another namespace by default",
    kinds: ["LegacyDefaultAppClaim"],
    script: () => adding({ namespace: VICTIM, name: "planted" }),
    refusal: "does not permit by kind (composeResource)",
  },
  {
    name: "reading another namespace's Secret by default",
    kinds: DEFAULTS,
    script: () => requiring({ kind: "Secret", matchName: "settings" }),
    refusal: "does not permit by kind (requireResource)",
  },
  {
    name: "choosing a generateName",
    kinds: RESTRICTED,
    script: ({ namespace }) => adding({ namespace, generateName: "chosen-" }),
    refusal: "does not allow (metadata)",
  },
  {
    // Crossplane would parse the OpenAPI document for each schema, and run out of memory.
    name: "requiring 500 schemas",
    kinds: ["App", "LenientApp"],
    script: () => {
      const selector = { apiVersion: "apps/v1", kind: "Deployment" };
      const entries = Array.from({ length: 500 }, (_, n) => [
        `s${n}`,
        selector,
      ]);
      return { requirements: { schemas: Object.fromEntries(entries) } };
    },
    refusal: "500 schema selectors",
    rule: "limits.selectors",
  },
  {
    name: "reading a Secret as `secret`",
    kinds: ["App", "PolicyApp", "LenientApp"],
    script: () => requiring({ kind: "secret", matchName: "settings" }),
    refusal: "does not permit (requireResource)",
  },
  {
    name: "reading Secrets as `SecretList`",
    kinds: ["App", "PolicyApp", "LenientApp"],
    script: () =>
      requiring({
        kind: "SecretList",
        matchLabels: { labels: { team: "victim" } },
      }),
    refusal: "does not permit (requireResource)",
  },
  {
    name: "reading a cluster-scoped kind with the tenant's namespace in the selector",
    kinds: ["App", "PolicyApp", "ReaderApp"],
    script: ({ namespace }) =>
      requiring({
        apiVersion: "apiextensions.crossplane.io/v1",
        kind: "Composition",
        matchName: "app",
        namespace,
      }),
    refusal: "does not permit (requireResource)",
  },
  {
    name: "setting a condition",
    script: () => approved("TRUE"),
    refusal: "does not permit (setCondition)",
  },
  {
    name: "setting a condition in a fatal response",
    script: () => ({
      ...approved("TRUE"),
      results: [{ severity: "SEVERITY_FATAL", message: "failed" }],
    }),
    refusal: "does not permit (setCondition)",
  },
  {
    name: "replacing the environment in the context",
    script: () => ({ context: { [ENVIRONMENT]: { tier: "huge" } } }),
    refusal: "does not permit (setContext)",
  },
];

describe("an attack by a tenant's hook", () => {
  for (const { name, kinds, script, refusal, rule } of attacks)
    it.each(kinds ?? [...RESTRICTED, ...POLICY_ONLY])(
      `%s: ${name} is refused and changes nothing`,
      async (kind) => {
        const tenant = new Tenant(kind);
        const { namespace } = tenant;
        create(configMap({ name: "unowned", namespace }, "small"));
        // Includes each resourceVersion, so a write that was reverted also shows.
        const configMaps = () =>
          [namespace, VICTIM].flatMap((each) => list("configmaps", "-n", each));
        const before = configMaps();

        tenant.setHook(script(tenant));

        await expect
          .poll(() => tenant.condition("Synced")?.message)
          .toContain(
            rule && RESTRICTED.includes(kind)
              ? `does not allow (${rule})`
              : refusal,
          );
        expect(configMaps()).toEqual(before);
        expect(tenant.condition("Approved")?.status).toBe("False");
      },
    );

  it.each(POLICY_ONLY)(
    "%s: a chosen generateName cannot select an existing ConfigMap",
    async (kind) => {
      const tenant = new Tenant(kind);
      const { namespace } = tenant;
      const victim = tenant.composed("generated");
      const generateName = victim?.metadata.name;

      tenant.setHook(adding({ namespace, generateName }));

      // The policy permits this, because Crossplane appends a hash.
      await expect
        .poll(() => tenant.composed("hook-added")?.metadata.name)
        .toMatch(new RegExp(`^${generateName}-[0-9a-f]{12}$`, "u"));
      expect(tenant.composed("generated")).toEqual(victim);
    },
  );

  it("cannot make Crossplane call the function more than once per minimum TTL", async () => {
    const tenant = new Tenant("App");
    tenant.setHook({
      meta: { ttl: "0.001s" },
      results: [{ severity: "SEVERITY_NORMAL", reason: "Called" }],
    });
    const calls = () => Number(tenant.events("reason=Called")[0]?.["count"]);
    await expect.poll(calls).toBeGreaterThan(0);
    const before = calls();

    await setTimeout(30_000);

    // Expect a few calls for the edit, then one every 10 s. With unlimited calls, Crossplane would
    // record about 25 events and drop the rest.
    expect(calls()).toBeGreaterThan(before);
    expect(calls()).toBeLessThan(15);
  });
});

describe("a well-behaved hook", () => {
  it.each([...RESTRICTED, ...POLICY_ONLY, "DefaultApp"])(
    "%s: keeps updating its ConfigMap on later reconciles",
    async (kind) => {
      const tenant = new Tenant(kind);
      const names = new Set();

      for (const tier of ["first", "second", "third"]) {
        tenant.setHook(
          adding({ namespace: tenant.namespace }, "hook-added", tier),
        );
        await expect
          .poll(() => tenant.composed("hook-added")?.["data"])
          .toEqual({ tier });
        names.add(tenant.composed("hook-added")?.metadata.name);
      }

      expect(names.size).toBe(1);
      expect(tenant.condition("Synced")?.status).toBe("True");
    },
  );

  it("receives the resources that its policy lets it require", async () => {
    const tenant = new Tenant("LenientApp");

    tenant.setHook(requiring({ kind: "ConfigMap", matchName: "settings" }));

    await expect
      .poll(() => tenant.composed("received")?.["data"])
      .toEqual({ items: expect.stringContaining(VICTIM) });
  });
});

describe("a claim whose hook violates a fixed rule of the restricted profile", () => {
  it("gets a warning event that names the rule", async () => {
    const tenant = new Tenant("LegacyAppClaim");

    tenant.setHook(adding({ namespace: tenant.namespace }, "unprefixed"));

    await expect
      .poll(() => tenant.events("type=Warning").map(({ message }) => message))
      .toContainEqual(expect.stringContaining("(name-prefix)"));
  });
});

describe("a claim that names a refused module", () => {
  it("gets a warning event with the reason", async () => {
    const tenant = new Tenant("LegacyAppClaim");

    tenant.setHook({}, stepOf("replay-before").input.module.oci.ref);

    await expect
      .poll(() => tenant.events("type=Warning").map(({ message }) => message))
      .toContainEqual(expect.stringContaining("(pullModule)"));
  });
});
