/** Only `@unconfined` lets a tenant's module read or write in another namespace. */
import { describe, expect, it } from "vitest";

import { codeBlock } from "../../support/code-blocks.js";
import { claimedXr, configMap, namespacedXr, object } from "./pipeline.js";
import {
  composing,
  nestedXr,
  NO_READS,
  OUTSIDE,
  rule,
  selecting,
  useTenantRefusals,
} from "./tenant-step.js";

const refusal = useTenantRefusals();

const read = (rest: string) => rule("permit", "requireResource", rest);
const SECRETS = 'resource == Kind::"core/Secret")';
const compose = (kind: string) =>
  rule("permit", "composeResource", `resource == Kind::"${kind}")`);
const FOREIGN = selecting("Secret", { name: "a", namespace: "platform" });

describe.each([
  { name: "a namespaced XR", xr: namespacedXr },
  { name: "a claim", xr: claimedXr },
  { name: "a claim's nested XR", xr: nestedXr },
  { name: "a hook", xr: namespacedXr, input: { profile: "restricted" } },
])("for $name, a permit that names a kind", ({ input, xr }) => {
  const reading = (rules: string, response) =>
    refusal(xr, response, { input, rules });

  it.each([
    { name: "a", namespace: "team-a" },
    { labels: { app: "shop" }, namespace: "team-a" },
    { name: "cluster-scoped" },
  ])("admits the selector %j", async (selector) => {
    expect(await reading(read(SECRETS), selecting("Secret", selector))).toBe(
      "",
    );
  });

  it.each([
    { name: "a", namespace: "platform" },
    { labels: { app: "shop" }, namespace: "platform" },
    { labels: { app: "shop" } },
    { name: "" },
    { labels: {}, namespace: "" },
    { name: "platform/a" },
  ])("needs @unconfined for the selector %j", async (selector) => {
    const response = selecting("Secret", selector);

    expect(await reading(read(SECRETS), response)).toContain(OUTSIDE);
    expect(await reading(`@unconfined ${read(SECRETS)}`, response)).toBe("");
  });

  it.each([
    "when { context has name }",
    'when { principal.namespace == "team-a" }',
    'when { context has namespace && context.namespace == "platform" }',
  ])("does not reach another namespace with %s", async (condition) => {
    expect(await reading(read(`${SECRETS} ${condition}`), FOREIGN)).toContain(
      OUTSIDE,
    );
  });
});

it("a pinned module reads another namespace with a named kind", async () => {
  const input = { module: { type: "Path", path: "greeter.wasm" } };

  expect(
    await refusal(namespacedXr, FOREIGN, { input, rules: read(SECRETS) }),
  ).toBe("");
});

it("a list in the old field needs a Crossplane that honours its namespace", async () => {
  const { resources } = selecting("Secret", {
    labels: {},
    namespace: "team-a",
  }).requirements;
  const response = { requirements: { extraResources: resources } };
  const rules = read(SECRETS);

  expect(await refusal(namespacedXr, response, { rules })).toBe("");
  expect(
    await refusal(namespacedXr, response, { rules, capabilities: [] }),
  ).toMatch(/use requirements\.resources$/u);
});

it("a name with a slash in the old field needs a Crossplane that honours its namespace", async () => {
  const { resources } = selecting("Secret", {
    name: "platform/a",
    namespace: "team-a",
  }).requirements;
  const response = { requirements: { extraResources: resources } };
  const rules = read(SECRETS);

  expect(await refusal(namespacedXr, response, { rules })).toBe("");
  expect(
    await refusal(namespacedXr, response, { rules, capabilities: [] }),
  ).toContain(OUTSIDE);
});

describe("a claim's module with a permit for ConfigMaps", () => {
  const rules = compose("core/ConfigMap");
  const changes = (namespace: string) => {
    const a = configMap({ name: "settings", namespace });
    const earlier = composing(a);
    return {
      add: [earlier, {}],
      modify: [composing({ ...a, ready: 1 }), earlier],
      remove: [{}, earlier],
      "keep an observed": [
        composing(configMap({ namespace: "team-a" })),
        { observed: { a } },
      ],
      move: [composing(configMap({ namespace: "team-a" })), earlier],
    };
  };

  it.each(Object.keys(changes("")))(
    "can %s one in another namespace only with @unconfined",
    async (change) => {
      const attempt = (namespace: string, policy: string) => {
        const [response, request] = changes(namespace)[change];
        return refusal(claimedXr, response, { ...request, rules: policy });
      };

      expect(await attempt("team-a", rules)).toBe("");
      expect(await attempt("platform", rules)).toContain(
        `in namespace "platform", which the compositionPolicy ${OUTSIDE}`,
      );
      expect(await attempt("platform", `@unconfined ${rules}`)).toBe("");
    },
  );

  it("is refused for its second resource, although the first got the same decision", async () => {
    const [a, b] = ["team-a", "platform"].map((namespace) =>
      configMap({ namespace }),
    );

    expect(
      await refusal(claimedXr, { desired: { resources: { a, b } } }, { rules }),
    ).toContain('"b" (add) in namespace "platform"');
  });

  it("can change an earlier step's one in another namespace under the restricted profile", async () => {
    const [response, request] = changes("platform").modify;
    const input = { profile: "restricted" };

    expect(
      await refusal(claimedXr, response, { ...request, input, rules }),
    ).toBe("");
  });
});

describe("a refusal for another namespace", () => {
  const OWN = read(
    `${SECRETS} when { context has namespace && context.namespace == principal.namespace }`,
  );

  it.each([
    { name: "without a permit", response: FOREIGN },
    { name: "with a named kind", response: FOREIGN, rules: read(SECRETS) },
    { name: "with a rule for the tenant's", response: FOREIGN, rules: OWN },
    { name: "of a list", response: selecting("Secret", { labels: {} }) },
    {
      name: "of a composed resource",
      response: composing(configMap({ namespace: "platform" })),
    },
  ])(
    "$name names @unconfined, and prints no rule",
    async ({ response, rules }) => {
      const message = await refusal(claimedXr, response, { rules });

      expect(message).toMatch(
        /@unconfined.*"Other namespaces" in docs\/tenants\.md$/u,
      );
      expect(message).not.toContain("permit (principal");
    },
  );

  it.each(["", OWN])(
    "first advises the tenant's namespace for a list that has none, with the rules %j",
    async (rules) => {
      const response = selecting("Secret", { labels: {} });

      expect(await refusal(namespacedXr, response, { rules })).toMatch(
        /in the tenant's namespace.*@unconfined/u,
      );
    },
  );

  it("points to an example that opens one object", async () => {
    const rules = codeBlock("docs/tenants.md", "cedar", "ca-bundle");
    const reading = (selector) =>
      refusal(namespacedXr, selecting("ConfigMap", selector), { rules });
    const namespace = "crossplane-system";

    expect(await reading({ name: "ca-bundle", namespace })).toBe("");
    expect(await reading({ name: "other", namespace })).not.toBe("");
    expect(await reading({ labels: {}, namespace })).not.toBe("");
  });

  it("points to an example that adds to one namespace", async () => {
    const rules = codeBlock("docs/tenants.md", "cedar", "dashboards");
    const adding = (metadata) =>
      refusal(claimedXr, composing(configMap(metadata)), { rules });

    expect(await adding({ namespace: "dashboards" })).toBe("");
    expect(await adding({ namespace: "dashboards", name: "a" })).not.toBe("");
    expect(await adding({ namespace: "platform" })).not.toBe("");
  });

  it("is not avoided by the rule for a forgotten namespace", async () => {
    const forgotten = selecting("Secret", { name: "db" });
    const message = await refusal(namespacedXr, forgotten);
    const rules = message.slice(message.indexOf("permit (principal"));

    expect(await refusal(namespacedXr, forgotten, { rules })).toBe("");
    expect(
      await refusal(namespacedXr, selecting("Secret", { labels: {} }), {
        rules,
      }),
    ).toContain("does not permit (requireResource)");
  });
});

describe("a list type", () => {
  const listing = (kind: string) =>
    selecting(kind, { labels: {}, namespace: "team-a" });

  it.each(["ConfigMapList", "configmapList", "configmap"])(
    "%s is refused under a group's permit, and the refusal has no rule for it",
    async (kind) => {
      const rules = read('resource in Group::"core")');

      const message = await refusal(namespacedXr, listing(kind), { rules });

      expect(message).toContain(NO_READS);
      expect(message).not.toContain("Kind::");
    },
  );

  it("is not assumed for a provider's kind that a module composes", async () => {
    const response = composing(object("ec2.example.org/v1", "PrefixList"));

    expect(await refusal(namespacedXr, response)).toContain(
      'Kind::"ec2.example.org/PrefixList"',
    );
  });

  it("differs from a real kind that ends in List, which a permit can name", async () => {
    const rules = read('resource == Kind::"core/PrefixList")');
    const response = selecting("PrefixList", { name: "a" });

    expect(await refusal(namespacedXr, response, { rules })).toBe("");
  });
});

describe("another spelling of a kind", () => {
  it("does not get @unconfined from a rule that excludes the kind", async () => {
    const rules =
      read(
        'resource) when { resource in [Kind::"core/secret", Kind::"core/Secret"] }',
      ) +
      `@unconfined ${read('resource) unless { resource == Kind::"core/Secret" }')}`;
    const reading = (kind: string, namespace: string) =>
      refusal(namespacedXr, selecting(kind, { name: "a", namespace }), {
        rules,
      });

    expect(await reading("secret", "platform")).toContain(OUTSIDE);
    expect(await reading("secret", "team-a")).toBe("");
    expect(await reading("ConfigMap", "platform")).toBe("");
  });
});

it("a pinned module's forbid for a namespace covers a name with that namespace before a slash", async () => {
  const input = { module: { type: "Path", path: "greeter.wasm" } };
  const rules =
    read("resource)") +
    rule(
      "forbid",
      "requireResource",
      'resource) when { context has namespace && context.namespace == "platform" }',
    );
  const reading = (name: string) =>
    refusal(namespacedXr, selecting("Secret", { name }), { input, rules });

  expect(await reading("platform/a")).toContain(
    "does not permit (requireResource)",
  );
  expect(await reading("team-a/a")).toBe("");
});
