import { setTimeout } from "node:timers/promises";

import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { textOf } from "../repo/committed-files.js";
import { define } from "./definitions.js";
import { create, createNamespace, list } from "./kubectl.js";
import { stepOf } from "./modules.js";
import { Tenant } from "./tenant.js";

/** Another team's namespace. */
const VICTIM = "function-wasm-test-victim";
const ENVIRONMENT = "apiextensions.crossplane.io/environment";

const hookRef: string = stepOf("scripted").input.module.oci.ref;
const hookRepository = hookRef.slice(0, hookRef.lastIndexOf("/"));

/** The cookbook's hook step, with the test's registry. */
function hookStep() {
  const step = [...textOf("docs/cookbook.md").matchAll(/```yaml\n(.*?)```/gsu)]
    .map(([, text = ""]) => text)
    .filter((text) => text.includes("name: app-with-hook"))
    .map((text) => parse(text.replaceAll("ghcr.io/acme/hooks", hookRepository)))
    .flatMap(({ spec }) => spec.pipeline ?? [])
    .find(({ step }) => step === "hook");
  if (step === undefined)
    throw new Error('docs/cookbook.md: app-with-hook has no step "hook"');
  return step;
}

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
function adding(metadata: object, name = "added", tier = "huge") {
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

  // The cookbook's policy refuses every selector. This one refuses only Secrets.
  const reader = hookStep();
  reader.input.compositionPolicy = `
    permit (principal, action == Action::"pullModule", resource in Repository::"${hookRepository}");
    permit (principal, action == Action::"requireResource", resource);
    forbid (principal, action, resource) when { resource == Kind::"core/Secret" };`;
  define("Reader", "Namespaced", pipeline(reader));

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
  /** The kinds of XR or claim that it is tried from. */
  kinds?: string[];
  script(tenant: Tenant): object;
  /** The action in the refusal. */
  action: string;
}

const attacks: Attack[] = [
  {
    name: "overwriting a platform ConfigMap",
    script: ({ namespace }) => adding({ namespace, name: "platform" }),
    action: "composeResource",
  },
  {
    // Crossplane derives a generated name from this annotation, and keeps it if the pipeline name is empty.
    name: "overwriting a platform ConfigMap through an empty pipeline name",
    script: ({ namespace }) => {
      const annotations = {
        "crossplane.io/composition-resource-name": "generated",
      };
      return adding({ namespace, annotations }, "");
    },
    action: "composeResource",
  },
  {
    name: "taking over an unowned ConfigMap",
    script: ({ namespace }) => adding({ namespace, name: "unowned" }),
    action: "composeResource",
  },
  {
    name: "overwriting a ConfigMap in another namespace",
    kinds: ["LegacyAppClaim"],
    script: () => adding({ namespace: VICTIM, name: "settings" }),
    action: "composeResource",
  },
  {
    name: "adding a generated name in another namespace",
    kinds: ["LegacyAppClaim"],
    script: () => adding({ namespace: VICTIM }),
    action: "composeResource",
  },
  {
    name: "choosing a generateName",
    script: ({ namespace }) => adding({ namespace, generateName: "platform-" }),
    action: "composeResource",
  },
  {
    name: "reading a Secret as `secret`",
    kinds: ["App", "Reader"],
    script: () => requiring({ kind: "secret", matchName: "settings" }),
    action: "requireResource",
  },
  {
    name: "reading Secrets as `SecretList`",
    kinds: ["App", "Reader"],
    script: () =>
      requiring({
        kind: "SecretList",
        matchLabels: { labels: { team: "victim" } },
      }),
    action: "requireResource",
  },
  {
    name: "reading a cluster-scoped kind with the tenant's namespace in the selector",
    kinds: ["App"],
    script: ({ namespace }) =>
      requiring({
        apiVersion: "apiextensions.crossplane.io/v1",
        kind: "Composition",
        matchName: "app",
        namespace,
      }),
    action: "requireResource",
  },
  {
    name: "setting a condition",
    script: () => approved("TRUE"),
    action: "setCondition",
  },
  {
    name: "setting a condition in a fatal response",
    script: () => ({
      ...approved("TRUE"),
      results: [{ severity: "SEVERITY_FATAL", message: "failed" }],
    }),
    action: "setCondition",
  },
  {
    name: "replacing the environment in the context",
    script: () => ({ context: { [ENVIRONMENT]: { tier: "huge" } } }),
    action: "setContext",
  },
];

describe("an attack by a tenant's hook", () => {
  for (const { name, kinds, script, action } of attacks)
    it.each(kinds ?? ["App", "LegacyAppClaim"])(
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
          .toContain(`does not permit (${action})`);
        expect(configMaps()).toEqual(before);
        expect(tenant.condition("Approved")?.status).toBe("False");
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
    await setTimeout(5000);
    const before = calls();

    await setTimeout(25_000);

    // Every 10 s. A flood fails either way: Crossplane soon stops recording its events.
    expect(calls() - before).toBeOneOf([2, 3]);
  });
});

describe("a well-behaved hook", () => {
  it.each(["App", "LegacyAppClaim"])(
    "%s: keeps updating its ConfigMap on later reconciles",
    async (kind) => {
      const tenant = new Tenant(kind);
      const names = new Set();

      for (const tier of ["first", "second", "third"]) {
        tenant.setHook(adding({ namespace: tenant.namespace }, "added", tier));
        await expect
          .poll(() => tenant.composed("added")?.["data"])
          .toEqual({ tier });
        names.add(tenant.composed("added")?.metadata.name);
      }

      expect(names.size).toBe(1);
      expect(tenant.condition("Synced")?.status).toBe("True");
    },
  );

  it("receives the resources that its policy lets it require", async () => {
    const tenant = new Tenant("Reader");

    tenant.setHook(requiring({ kind: "ConfigMap", matchName: "settings" }));

    await expect
      .poll(() => tenant.composed("received")?.["data"])
      .toEqual({ items: expect.stringContaining(VICTIM) });
  });
});

describe("a claim that names a refused module", () => {
  it("gets a warning event with the reason", async () => {
    const tenant = new Tenant("LegacyAppClaim");

    tenant.setHook({}, stepOf("greeter").input.module.oci.ref);

    await expect
      .poll(() => tenant.events("type=Warning").map(({ message }) => message))
      .toContainEqual(expect.stringContaining("(pullModule)"));
  });
});
