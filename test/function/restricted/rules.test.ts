import { describe, expect, it } from "vitest";

import { Severity, Target } from "../../../src/gen/run_function_pb.js";
import { textOf } from "../../support/committed-files.js";
import {
  claimedXr,
  clusterXr,
  configMap,
  generated,
  namespacedXr,
  object,
} from "../response-policy/pipeline.js";
import { adding, RECIPE, useHook } from "./hook.js";

const call = useHook();
const DOC = textOf("docs/restricted-profile.md");

const own = { namespace: "team-a" };
const observing = (composite, resources = {}) => ({
  observed: { composite, resources },
});
const bucket = (spec = {}, metadata = {}) => ({
  resource: { apiVersion: "s3.example.org/v1", kind: "Bucket", metadata, spec },
});
const platform = () => ({
  desired: {
    resources: {
      bucket: bucket(
        { region: "eu", writeConnectionSecretToRef: { name: "bucket" } },
        {
          annotations: { "crossplane.io/external-name": "shop" },
          labels: { team: "a" },
        },
      ),
    },
  },
  context: { environment: { tier: "small" } },
});
const editing = (edit) => (response) =>
  void edit(response.desired.resources.bucket.resource);
const settingXr = (resource) => (response) => {
  response.desired.composite = { resource };
};
const requiring = (requirements) => (response) => {
  response.requirements = requirements;
};
const many = (count, value, prefix = "hook-") =>
  Object.fromEntries(
    Array.from({ length: count }, (_, at) => [`${prefix}${at}`, value]),
  );
const CONFIG_MAPS = { apiVersion: "v1", kind: "ConfigMap" };

describe("function/restricted default deny", () => {
  const changes = [
    {
      name: "an added resource",
      action: "composeResource",
      module: adding({ "hook-a": bucket() }),
    },
    {
      name: "a modified resource",
      action: "composeResource",
      module: editing((body) => (body.spec.region = "us")),
    },
    {
      name: "a removed resource",
      action: "composeResource",
      module: (response) => void (response.desired = {}),
    },
    {
      name: "a change to the XR",
      action: "composeResource",
      module: settingXr({ status: { a: 1 } }),
    },
    {
      name: "a required resource",
      action: "requireResource",
      module: requiring({ resources: { a: CONFIG_MAPS } }),
    },
    {
      name: "an extra resource",
      action: "requireResource",
      module: requiring({ extraResources: { a: CONFIG_MAPS } }),
    },
    {
      name: "a required schema",
      action: "requireResource",
      module: requiring({ schemas: { a: CONFIG_MAPS } }),
    },
    {
      name: "a condition",
      action: "setCondition",
      module: (response) => void (response.conditions = [{ type: "Approved" }]),
    },
    {
      name: "a changed context",
      action: "setContext",
      module: (response) => void (response.context.added = 1),
    },
    {
      name: "a dropped context",
      action: "setContext",
      module: (response) => void (response.context = {}),
    },
  ];

  describe.each(changes)("$name", ({ action, module }) => {
    it.each([
      { name: "no policy", policy: null },
      { name: "the cookbook's policy", policy: RECIPE.compositionPolicy },
      {
        name: "a policy with only a deny list",
        policy: 'forbid (principal, action, resource == Kind::"core/Secret");',
      },
    ])("is refused with $name", async ({ policy }) => {
      const { refusal, response, sent } = await call({
        policy,
        module,
        request: platform(),
      });

      expect(refusal).toContain(
        `compositionPolicy does not permit (${action})`,
      );
      expect(refusal).toContain("the restricted profile denies by default");
      expect(response.desired).toEqual(sent.desired);
      expect(response.requirements).toBeUndefined();
      expect(response.conditions).toEqual([]);
    });

    it("passes with a permit, unless the operator policy forbids it", async () => {
      const policy = `permit (principal, action == Action::"${action}", resource);`;
      const operator = policy.replace("permit", "forbid");

      const permitted = await call({ policy, module, request: platform() });
      const narrowed = await call({
        policy,
        operator,
        module,
        request: platform(),
      });

      expect(permitted.refusal).toBe("");
      expect(narrowed.refusal).toContain(
        "(--sandbox-policy-file) does not permit",
      );
    });
  });

  it("passes a response that changes nothing, without a policy", async () => {
    const { refusal, response, sent } = await call({
      policy: null,
      request: platform(),
    });

    expect(refusal).toBe("");
    expect([response.desired, response.context]).toEqual([
      sent.desired,
      sent.context,
    ]);
  });

  it.each([
    { name: "a namespaced XR", xr: namespacedXr, metadata: {} },
    { name: "a claim", xr: claimedXr, metadata: own },
  ])(
    "lets the cookbook's hook add and update a ConfigMap for $name",
    async ({ xr, metadata }) => {
      const step = {
        policy: RECIPE.compositionPolicy,
        input: { profile: RECIPE.profile },
      };
      const module = adding({ "hook-a": configMap(metadata) });
      const existing = configMap({
        ...own,
        generateName: "shop-",
        name: generated("hook-a"),
      });

      const first = await call({ ...step, module, request: observing(xr) });
      const later = await call({
        ...step,
        module,
        request: observing(xr, { "hook-a": existing }),
      });

      expect([first.refusal, later.refusal]).toEqual(["", ""]);
      expect(later.response.desired.resources["hook-a"].resource).toEqual(
        configMap(metadata).resource,
      );
    },
  );
});

describe("function/restricted fixed rules", () => {
  const withMetadata = (metadata) => adding({ "hook-a": configMap(metadata) });
  const withSpec = (spec) => adding({ "hook-a": bucket(spec) });
  const secretRef = { name: "db-admin", namespace: "platform" };
  const violations = [
    {
      rule: "name-prefix",
      name: "a composition resource name without the required prefix",
      module: adding({ access: configMap() }),
    },
    {
      rule: "name-prefix",
      name: "the default name prefix when namePrefix is set",
      input: { namePrefix: "team-" },
      module: withMetadata({}),
    },
    {
      rule: "generated-name",
      name: "an explicit metadata.name",
      module: withMetadata({ name: "settings" }),
    },
    {
      rule: "generated-name",
      name: "an observed object whose name was not generated",
      request: observing(namespacedXr, {
        "hook-a": configMap({ name: "unowned" }),
      }),
      module: withMetadata({}),
    },
    {
      rule: "generated-name",
      name: "a resource added in an Operation",
      request: { observed: {} },
      module: withMetadata(own),
    },
    {
      rule: "namespace",
      name: "a resource in another namespace",
      module: withMetadata({ namespace: "team-b" }),
    },
    {
      rule: "namespace",
      name: "a resource outside the claim's namespace",
      request: observing(claimedXr),
      module: withMetadata({ namespace: "team-b" }),
    },
    {
      rule: "namespace",
      name: "a claim's resource without a namespace",
      request: observing(claimedXr),
      module: withMetadata({}),
    },
    {
      rule: "namespace",
      name: "a resource added to a cluster-scoped XR",
      request: observing(clusterXr),
      module: withMetadata({}),
    },
    ...[
      "generateName",
      "finalizers",
      "ownerReferences",
      "uid",
      "resourceVersion",
      "managedFields",
      "future",
    ].flatMap((field) => [
      {
        rule: "metadata",
        name: `${field} in an added resource`,
        module: withMetadata({ [field]: "x" }),
      },
      {
        rule: "metadata",
        name: `${field} in a modified resource`,
        module: editing((body) => (body.metadata[field] = "x")),
      },
    ]),
    {
      rule: "metadata",
      name: "labels that are not strings",
      module: editing((body) => (body.metadata.labels.a = 1)),
    },
    {
      rule: "metadata",
      name: "metadata that is not an object",
      module: adding({
        "hook-a": { resource: { ...CONFIG_MAPS, metadata: [] } },
      }),
    },
    {
      rule: "metadata",
      name: "a changed metadata.name",
      module: editing((body) => (body.metadata.name = "other")),
    },
    {
      rule: "metadata",
      name: "a changed metadata.namespace",
      module: editing((body) => (body.metadata.namespace = "team-a")),
    },
    {
      rule: "metadata",
      name: "a finalizer on the XR",
      module: settingXr({ metadata: { finalizers: ["a"] } }),
    },
    ...[
      "crossplane.io/external-name",
      "crossplane.io/claim-name",
      "Crossplane.IO/paused",
      "upjet.crossplane.io/provider-meta",
      "kubernetes.io/service-account.name",
      "rbac.authorization.k8s.io/aggregate-to-admin",
      "x.app.kubernetes.io/name",
    ].flatMap((key) =>
      ["labels", "annotations"].map((field) => ({
        rule: "reserved-key",
        name: `${key} in ${field}`,
        module: withMetadata({ [field]: { [key]: "x" } }),
      })),
    ),
    {
      rule: "reserved-key",
      name: "a changed external name",
      module: editing(
        (body) =>
          (body.metadata.annotations["crossplane.io/external-name"] = "x"),
      ),
    },
    {
      rule: "reserved-key",
      name: "removed metadata that had reserved keys",
      module: editing((body) => delete body.metadata),
    },
    {
      rule: "identity",
      name: "a changed apiVersion",
      module: editing((body) => (body.apiVersion = "s3.example.org/v2")),
    },
    {
      rule: "identity",
      name: "a changed kind",
      module: editing((body) => (body.kind = "Policy")),
    },
    {
      rule: "identity",
      name: "a change of the XR's kind",
      module: settingXr({ kind: "Other" }),
    },
    {
      rule: "identity",
      name: "a kind that differs from the observed resource's kind",
      request: observing(namespacedXr, {
        "hook-a": object("v1", "Service", { name: generated("hook-a") }),
      }),
      module: withMetadata({}),
    },
    {
      rule: "identity",
      name: "a generated name that a platform resource already uses",
      request: {
        desired: {
          resources: { platform: configMap({ name: generated("hook-a") }) },
        },
      },
      module: withMetadata({}),
    },
    ...[
      { writeConnectionSecretToRef: secretRef },
      { writeConnectionSecretToRef: null },
      { publishConnectionDetailsTo: secretRef },
      { crossplane: { writeConnectionSecretToRef: secretRef } },
      {
        forProvider: {
          manifest: { spec: { writeConnectionSecretToRef: secretRef } },
        },
      },
      { forProvider: { users: [{ passwordSecretRef: secretRef }] } },
      { credentials: { secretRef } },
    ].map((spec) => ({
      rule: "secret-reference",
      name: JSON.stringify(spec).slice(0, 60),
      module: withSpec(spec),
    })),
    {
      rule: "secret-reference",
      name: "a changed connection Secret reference",
      module: editing(
        (body) => (body.spec.writeConnectionSecretToRef = secretRef),
      ),
    },
    {
      rule: "secret-reference",
      name: "a removed connection Secret reference",
      module: editing((body) => delete body.spec),
    },
    {
      rule: "secret-reference",
      name: "connection details",
      module: adding({
        "hook-a": {
          ...configMap(),
          connectionDetails: { a: Uint8Array.of(1) },
        },
      }),
    },
    ...["core/v1", "v2", "/v1"].flatMap((apiVersion) => [
      {
        rule: "core-version",
        name: apiVersion,
        module: adding({ "hook-a": object(apiVersion, "ConfigMap") }),
      },
      {
        rule: "core-version",
        name: `a selector for ${apiVersion}`,
        module: requiring({ resources: { a: { ...CONFIG_MAPS, apiVersion } } }),
      },
    ]),
    {
      rule: "limits.resources",
      name: "21 resources",
      module: adding(many(21, configMap())),
    },
    {
      rule: "limits.resources",
      name: "one resource when the limit is 0",
      input: { limits: { resources: 0 } },
      module: withMetadata({}),
    },
    ...Object.entries({
      "a resource": (text) => withSpec({ text }),
      "the names of resources": (text) =>
        adding(
          Object.fromEntries(
            text
              .match(/.{1,15000}/gu)
              .map((part, at) => [`hook-${at}${part}`, configMap()]),
          ),
        ),
      "a modified resource": (text) =>
        editing((body) => (body.spec.text = text)),
      "the XR's status": (text) => settingXr({ status: { text } }),
      "the context": (text) => (response) =>
        void (response.context.text = text),
      "a condition": (message) => (response) =>
        void (response.conditions = [{ type: "A", message }]),
      "a selector": (text) => requiring({ schemas: { [text]: CONFIG_MAPS } }),
      output: (text) => (response) => void (response.output = { text }),
    }).map(([name, moduleWith]) => ({
      rule: "limits.addedData",
      name: `256 KiB in ${name}`,
      module: moduleWith("x".repeat(256 * 1024)),
    })),
    {
      rule: "limits.selectors",
      name: "11 selectors across resources, extraResources and schemas",
      module: requiring({
        resources: many(4, CONFIG_MAPS),
        extraResources: many(4, CONFIG_MAPS),
        schemas: many(3, CONFIG_MAPS),
      }),
    },
    {
      rule: "hidden-secret",
      name: "the composition resource name of a hidden Secret",
      request: { desired: { resources: { "hook-a": object("v1", "Secret") } } },
      module: withMetadata({}),
    },
  ];

  it.each(violations)(
    "rule $rule refuses $name, although the policy permits everything",
    async ({ rule, request, ...step }) => {
      const { refusal, response, sent } = await call({
        ...step,
        request: { ...platform(), ...request },
      });

      expect(refusal).toMatch(
        new RegExp(
          `which the restricted profile does not allow \\(${rule}\\): \\w`,
          "u",
        ),
      );
      expect(response.desired).toEqual(sent.desired);
      expect(response.meta.ttl.seconds).toBe(0n);
    },
  );

  it.each([
    {
      name: "a custom namePrefix",
      input: { namePrefix: "team-" },
      module: adding({ "team-a": configMap() }),
    },
    {
      name: "ordinary labels and annotations",
      module: withMetadata({
        creationTimestamp: null,
        labels: {
          "app.kubernetes.io/name": "a",
          team: "a",
          "notcrossplane.io/a": "b",
        },
        annotations: { "example.org/crossplane.io": "a" },
      }),
    },
    {
      name: "a label on a resource with reserved keys",
      module: editing((body) => (body.metadata.labels["example.org/a"] = "b")),
    },
    {
      name: "a Pod's own Secret reference",
      module: withSpec({ containers: [{ envFrom: [{ secretRef }] }] }),
    },
    {
      name: "an XR status update that keeps the XR's identity",
      module: settingXr({
        apiVersion: "example.org/v1",
        kind: "App",
        metadata: { name: "shop" },
        status: { a: 1 },
      }),
    },
    { name: "20 resources", module: adding(many(20, configMap())) },
    {
      name: "10 selectors",
      module: requiring({ resources: many(10, CONFIG_MAPS) }),
    },
    {
      name: "more resources under a higher limit",
      input: { limits: { resources: 30 } },
      module: adding(many(30, configMap())),
    },
    {
      name: "more selectors under a higher limit",
      input: { limits: { selectors: 30 } },
      module: requiring({ resources: many(30, CONFIG_MAPS) }),
    },
    {
      name: "more data under a higher limit",
      input: { limits: { addedData: "1Mi" } },
      module: withSpec({ text: "x".repeat(512 * 1024) }),
    },
    {
      name: "a small change to a large resource",
      request: {
        desired: {
          resources: { bucket: bucket({ text: "x".repeat(512 * 1024) }) },
        },
      },
      module: editing((body) => (body.spec.region = "us")),
    },
  ])("accepts $name", async ({ request, ...step }) => {
    const { refusal } = await call({
      ...step,
      request: { ...platform(), ...request },
    });

    expect(refusal).toBe("");
  });

  it("sends the documented refusal message to the claim", async () => {
    const section = DOC.split("## Fixed rules")[1];
    const printed = /```text\n(.*)\n```/u.exec(section)[1];

    const { response } = await call({
      request: observing(claimedXr),
      module: adding({ settings: configMap(own) }),
    });

    expect(response.results).toMatchObject([
      {
        severity: Severity.WARNING,
        target: Target.COMPOSITE_AND_CLAIM,
        message: expect.stringContaining(printed),
      },
      { severity: Severity.FATAL, message: expect.stringContaining(printed) },
    ]);
  });

  it("reports the same violation in any map order", async () => {
    const entries = ["hook-a", "hook-b"].map((name) => [
      name,
      configMap({ uid: "a", finalizers: [] }),
    ]);

    const forward = await call({ module: adding(Object.fromEntries(entries)) });
    const reverse = await call({
      module: adding(Object.fromEntries(entries.toReversed())),
    });

    expect(forward.refusal).toContain(
      'metadata.finalizers of composed resource "hook-a"',
    );
    expect(reverse.refusal).toBe(forward.refusal);
  });

  it("has a test case for every documented rule", () => {
    const section = DOC.split("## Fixed rules")[1].split("\n##")[0];
    const listed = Array.from(
      section.matchAll(/^\| `([\w.-]+)`/gmu),
      ([, rule]) => rule,
    );

    expect(new Set(violations.map(({ rule }) => rule))).toEqual(
      new Set(listed),
    );
  });
});

describe("function/restricted Input", () => {
  const MIB = 1024 * 1024;
  const fromStep = {
    input: { profile: null, module: { type: "Path", from: "spec.hook" } },
    request: observing({
      resource: { ...namespacedXr.resource, spec: { hook: "greeter.wasm" } },
    }),
    module: adding({ access: configMap() }),
  };
  const enforced = { moduleFromProfile: "restricted" };

  it.each([
    {
      name: "the profile's default timeout and memory limits",
      want: [5_000, 128 * MIB],
    },
    {
      name: "the step's limits",
      input: { limits: { timeout: "20s", memory: "256Mi" } },
      want: [20_000, 256 * MIB],
    },
    {
      name: "the operator's ceilings when they are below the defaults",
      ceilings: { timeoutMs: 1_000, memoryBytes: MIB },
      want: [1_000, MIB],
    },
    {
      name: "the operator's ceilings when no profile is set",
      input: { profile: null },
      want: [30_000, 512 * MIB],
    },
  ])("runs with $name", async ({ want, ...step }) => {
    const { limits } = await call(step);

    expect([limits.timeoutMs, limits.memoryBytes]).toEqual(want);
  });

  it("applies --module-from-profile to module.from steps only", async () => {
    const without = await call(fromStep);
    const tenant = await call({ ...fromStep, ceilings: enforced });
    const platformStep = await call({
      ...fromStep,
      input: { profile: null },
      ceilings: enforced,
    });

    expect([without.refusal, platformStep.refusal]).toEqual(["", ""]);
    expect(tenant.refusal).toContain("(name-prefix)");
    expect(tenant.limits.timeoutMs).toBe(5_000);
  });

  it.each([
    ["namePrefix", { namePrefix: "acc" }],
    ["limits.resources", { limits: { resources: 1 } }],
    ["limits.addedData", { limits: { addedData: "1Ki" } }],
    ["limits.selectors", { limits: { selectors: 1 } }],
  ])(
    "refuses %s unless the restricted profile applies",
    async (field, fields) => {
      const step = {
        ...fromStep,
        module: undefined,
        input: { ...fromStep.input, ...fields },
      };

      expect((await call(step)).refusal).toBe(
        `${field} is set but profile is not: add profile: restricted`,
      );
      expect((await call({ ...step, ceilings: enforced })).refusal).toBe("");
    },
  );
});
