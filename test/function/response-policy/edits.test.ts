/** Without a `permit` that names its kind, an earlier step's resource keeps all but its labels and readiness. */
import { describe, expect, it } from "vitest";

import { codeBlock } from "../../support/code-blocks.js";
import { claimedXr, configMap, namespacedXr, object } from "./pipeline.js";
import {
  composing,
  NO_WRITES,
  rule,
  status,
  useTenantRefusals,
} from "./tenant-step.js";

const refusal = useTenantRefusals();

const DATABASE = {
  apiVersion: "rds.aws.m.upbound.io/v1beta1",
  kind: "Instance",
  metadata: { namespace: "team-a", labels: { app: "shop" } },
  spec: { forProvider: { region: "eu-west-1" } },
};
const EARLIER = composing({ resource: DATABASE });
const edited = (fields: object) => ({ resource: { ...DATABASE, ...fields } });
const withMetadata = (fields: object) =>
  edited({ metadata: { ...DATABASE.metadata, ...fields } });
const rulesIn = (message: string) =>
  message.slice(message.indexOf("permit (principal"));

/** Under the restricted profile, a refusal ends with a condition for the step's own permit. */
const withCondition = (permit: string, message: string) =>
  permit.replace(/;$/u, ` ${message.slice(message.indexOf("when {"))};`);

const ANY_CHANGE = rule("permit", "composeResource");
const PROFILE = { profile: "restricted" };

describe.each([
  { name: "a namespaced XR", xr: namespacedXr, rules: "" },
  {
    name: "a namespaced XR with a permit for any kind",
    xr: namespacedXr,
    rules: ANY_CHANGE,
  },
  {
    name: "a namespaced XR's hook",
    xr: namespacedXr,
    rules: ANY_CHANGE,
    input: PROFILE,
  },
  { name: "a claim's hook", xr: claimedXr, rules: ANY_CHANGE, input: PROFILE },
])("the module of $name", ({ input, rules, xr }) => {
  const returning = (resource, policy = rules) =>
    refusal(xr, composing(resource), {
      ...EARLIER,
      input,
      rules: policy,
    });

  it.each([
    {
      name: "add a label",
      resource: withMetadata({ labels: { app: "shop", team: "a" } }),
    },
    {
      name: "remove all labels",
      resource: edited({ metadata: { namespace: "team-a" } }),
    },
    { name: "set the readiness", resource: { resource: DATABASE, ready: 1 } },
  ])("may $name", async ({ resource }) => {
    expect(await returning(resource)).toBe("");
  });

  it.each([
    {
      field: "spec",
      resource: edited({
        spec: { ...DATABASE.spec, providerConfigRef: { name: "admin" } },
      }),
    },
    {
      field: "spec",
      resource: edited({
        spec: { ...DATABASE.spec, metadata: { labels: {} } },
      }),
    },
    { field: "status", resource: edited({ status: {} }) },
    { field: "labels", resource: edited({ labels: { team: "a" } }) },
    {
      field: "metadata.annotations",
      resource: withMetadata({
        annotations: { a: "b" },
        labels: { team: "a" },
      }),
    },
  ])("needs the printed rule to change $field", async ({ field, resource }) => {
    const message = await returning(resource);

    expect(message).toContain(
      `"a" (modify), which the compositionPolicy ${NO_WRITES}`,
    );
    expect(message).toContain(`need not change ${field},`);
    const policy = input
      ? withCondition(rules, message)
      : rules + rulesIn(message);
    expect(await returning(resource, policy)).toBe("");
  });
});

describe("the module of a namespaced XR", () => {
  const returning = (resource, rules = "") =>
    refusal(namespacedXr, composing(resource), { ...EARLIER, rules });

  it.each([
    { field: "metadata.name", resource: withMetadata({ name: "other" }) },
    {
      field: "metadata.finalizers",
      resource: withMetadata({ finalizers: ["a"] }),
    },
    { field: "metadata", resource: edited({ metadata: null }) },
    {
      field: "apiVersion",
      resource: edited({ apiVersion: "rds.aws.m.upbound.io/v1" }),
    },
    {
      field: "the connection details",
      resource: {
        resource: DATABASE,
        connectionDetails: { a: Uint8Array.of(1) },
      },
    },
  ])(
    "needs the printed rules to change $field",
    async ({ field, resource }) => {
      const message = await returning(resource);

      expect(message).toContain(`need not change ${field},`);
      expect(await returning(resource, rulesIn(message))).toBe("");
    },
  );

  it("cannot put a ConfigMap under its name, which would choose its object's name", async () => {
    const chosen = configMap({ name: "chosen" });

    expect(await returning(chosen)).toMatch(
      /"a" \(remove\).* a composition resource name of its own$/u,
    );
    expect(
      await refusal(
        namespacedXr,
        { desired: { resources: { b: chosen } } },
        EARLIER,
      ),
    ).toBe("");
  });

  it("may add the first label, and so the metadata", async () => {
    const bare = { apiVersion: "example.org/v1", kind: "DatabaseClaim" };
    const labelled = { ...bare, metadata: { labels: { team: "a" } } };

    expect(
      await refusal(
        namespacedXr,
        composing({ resource: labelled }),
        composing({ resource: bare }),
      ),
    ).toBe("");
  });

  it("may label a resource that has too many keys for the quick comparison", async () => {
    const keys = Array.from({ length: 100 }, (_, at) => [`key-${at}`, "a"]);
    const version = (entries, labels) =>
      composing(
        edited({ metadata: { labels }, spec: Object.fromEntries(entries) }),
      );
    const earlier = version(keys, {});

    expect(
      await refusal(
        namespacedXr,
        version(keys.toReversed(), { a: "b" }),
        earlier,
      ),
    ).toBe("");
    expect(
      await refusal(
        namespacedXr,
        version(keys.with(9, ["key-9", "b"]), {}),
        earlier,
      ),
    ).toContain(NO_WRITES);
  });

  it("may edit a ConfigMap", async () => {
    const version = (data) =>
      composing({ resource: { ...configMap().resource, data } });

    expect(
      await refusal(namespacedXr, version({ a: "2" }), version({ a: "1" })),
    ).toBe("");
  });

  it("may label a resource that is still observed under its former name", async () => {
    const named = (labels) => withMetadata({ name: "db", labels });

    expect(
      await refusal(namespacedXr, composing(named({ team: "a" })), {
        ...composing(named({})),
        observed: { former: named({}) },
        rules: ANY_CHANGE,
      }),
    ).toBe("");
  });

  it("cannot edit it under a second name with a permit to add its kind", async () => {
    const a = withMetadata({ name: "db" });
    const b = { resource: { ...a.resource, spec: {} } };
    const rules = rulesIn(await refusal(namespacedXr, EARLIER));

    expect(
      await refusal(
        namespacedXr,
        { desired: { resources: { a, b } } },
        { ...composing(a), rules },
      ),
    ).toContain(`"a" (modify), which the compositionPolicy ${NO_WRITES}`);
  });

  it("gets no edit from the rules that are printed for another kind", async () => {
    const rules = rulesIn(
      await refusal(namespacedXr, composing(object("v1", "Service"))),
    );

    expect(await returning(edited({ spec: {} }), rules)).toContain(NO_WRITES);
    expect(await returning(withMetadata({ labels: {} }), rules)).toBe("");
  });

  it("gets only additions and its XR from the manual's rules", async () => {
    const rules = codeBlock("docs/tenants.md", "cedar", "core/Service");
    const service = (spec) => ({
      resource: { ...object("v1", "Service").resource, spec },
    });
    const desired = { composite: status, resources: { a: service({}) } };

    expect(await refusal(namespacedXr, { desired }, { rules })).toBe("");
    expect(
      await refusal(
        namespacedXr,
        composing(service({ type: "ExternalName" })),
        { desired, rules },
      ),
    ).toContain("(modify)");
  });
});

it("a claim's hook can edit an earlier resource of another namespace with the printed condition", async () => {
  const version = (spec) =>
    composing(edited({ metadata: { namespace: "platform" }, spec }));
  const editing = (rules: string) =>
    refusal(claimedXr, version({ a: 2 }), {
      ...version({ a: 1 }),
      input: PROFILE,
      rules,
    });

  const message = await editing(ANY_CHANGE);

  expect(message).toContain(NO_WRITES);
  expect(await editing(withCondition(ANY_CHANGE, message))).toBe("");
});

it("the manual's rule lets a hook set a label, and nothing else", async () => {
  const rules = codeBlock("docs/restricted-profile.md", "cedar", "labelKeys");
  const hook = (before, after, composite?) =>
    refusal(
      namespacedXr,
      { desired: { composite, resources: { a: after } } },
      { ...composing(before), input: PROFILE, rules },
    );
  const before = { resource: DATABASE };
  const settings = (data) => ({ resource: { ...configMap().resource, data } });

  expect(
    await hook(before, withMetadata({ labels: { app: "shop", team: "a" } })),
  ).toBe("");
  expect(
    await hook(before, withMetadata({ labels: { app: "other" } })),
  ).not.toBe("");
  expect(await hook(before, edited({ spec: {} }))).not.toBe("");
  expect(await hook(before, before, status)).not.toBe("");
  expect(await hook(settings({ a: "1" }), settings({ a: "2" }))).not.toBe("");
});
