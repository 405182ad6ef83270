/** What a tenant's module may do without a `permit`. */
import { describe, expect, it } from "vitest";

import {
  claimedXr,
  clusterXr,
  configMap,
  namespacedXr,
  object,
} from "./pipeline.js";
import {
  composing,
  labelled,
  nestedXr,
  NO_READS,
  NO_WRITES,
  rule,
  SOURCES,
  status,
  useTenantRefusals,
} from "./tenant-step.js";

const refusal = useTenantRefusals();

const secrets = { all: { apiVersion: "v1", kind: "Secret" } };
const requiring = { requirements: { resources: secrets } };
const unsafe = object("kubernetes.m.crossplane.io/v1alpha1", "Object");

describe("a tenant's required resources", () => {
  const own = {
    apiVersion: "v1",
    kind: "ConfigMap",
    namespace: "team-a",
    match: { case: "matchName", value: "settings" },
  };

  it.each([
    { name: "for a claim", xr: claimedXr },
    { name: "for a claim's nested XR", xr: nestedXr },
    { name: "from an HTTP module", type: "HTTP" },
    { name: "in its own namespace", requirements: { resources: { own } } },
    { name: "in the old field", requirements: { extraResources: secrets } },
  ])("are refused $name", async ({ xr, type, requirements }) => {
    const response = requirements ? { requirements } : requiring;

    expect(await refusal(xr ?? namespacedXr, response, { type })).toContain(
      NO_READS,
    );
  });

  it("may be schemas", async () => {
    const response = { requirements: { schemas: secrets } };

    expect(await refusal(claimedXr, response)).toBe("");
  });
});

describe("the module of a namespaced XR", () => {
  it.each([
    ["apiextensions.crossplane.io/v1beta1", "EnvironmentConfig"],
    ["apiextensions.crossplane.io/v1", "Composition"],
    ["protection.crossplane.io/v1beta1", "Usage"],
    ["s3.aws.m.upbound.io/v1beta1", "Bucket"],
    ["apps/v1", "Deployment"],
    ["example.org/v1", "App"],
    ["example.org/v1", "ConfigMap"],
    ["v1", "Secret"],
    ["v1", "ConfigMapList"],
  ])("cannot add %s %s", async (apiVersion, kind) => {
    const response = composing(
      object(apiVersion, kind, { namespace: "team-a" }),
    );

    expect(await refusal(namespacedXr, response)).toContain(
      `"a" (add), which the compositionPolicy ${NO_WRITES}`,
    );
  });

  it("can add a ConfigMap, and set its XR's status", async () => {
    const desired = { resources: { a: configMap() }, composite: status };

    expect(await refusal(namespacedXr, { desired })).toBe("");
  });

  it("cannot put another kind under the name of an observed or earlier resource", async () => {
    const a = configMap({ name: "shared", namespace: "team-a" });
    const response = composing(object("v1", "Namespace"));

    expect(
      await refusal(namespacedXr, response, { observed: { a } }),
    ).toContain(NO_WRITES);
    expect(await refusal(namespacedXr, response, composing(a))).toContain(
      NO_WRITES,
    );
  });

  it("can label or remove an earlier step's resource, but not copy it", async () => {
    const bucket = (metadata) =>
      object("s3.aws.m.upbound.io/v1beta1", "Bucket", metadata);
    const earlier = composing(bucket({}));
    const labelled = composing(bucket({ labels: { team: "a" } }));
    const copied = { desired: { resources: { a: bucket({}), b: bucket({}) } } };

    expect(await refusal(namespacedXr, labelled, earlier)).toBe("");
    expect(await refusal(namespacedXr, {}, earlier)).toBe("");
    expect(await refusal(namespacedXr, copied, earlier)).toContain('"b" (add)');
  });

  it("cannot hide a kind behind an apiVersion without a version", async () => {
    const response = composing(object("helm.m.crossplane.io/", "Release"));

    expect(await refusal(namespacedXr, response)).toContain("composeResource");
  });

  it.each([
    ["kubernetes.m.crossplane.io/v1alpha1", "Object"],
    ["kubernetes.m.crossplane.io/v1alpha1", "object"],
    ["kubernetes.m.crossplane.io/v1alpha1", "ObjectList"],
    ["kubernetes.m.crossplane.io/v1alpha1", "ObservedObjectCollection"],
    ["kubernetes.crossplane.io/v1alpha2", "Object"],
    ["helm.m.crossplane.io/v1beta1", "Release"],
    ["http.m.crossplane.io/v1alpha2", "Request"],
    ["http.m.crossplane.io/v1alpha2", "DisposableRequest"],
    ["aws.m.upbound.io/v1beta1", "ProviderConfig"],
    ["sql.example.org/v1", "clusterproviderconfig"],
    ["protection.crossplane.io/v1beta1", "Usage"],
    ["tf.m.upbound.io/v1beta1", "Workspace"],
    ["opentofu.m.upbound.io/v1beta1", "Workspace"],
  ])(
    "is refused for an edit of %s %s with a warning against a permit",
    async (apiVersion, kind) => {
      const unsafe = object(apiVersion, kind);
      const changed = { resource: { ...unsafe.resource, spec: { a: 1 } } };

      expect(
        await refusal(namespacedXr, composing(changed), composing(unsafe)),
      ).toContain("this kind reaches other namespaces, so never permit it");
    },
  );

  it("cannot add a ConfigMap under an empty composition resource name", async () => {
    const desired = { resources: { "": configMap() } };

    expect(await refusal(namespacedXr, { desired })).toContain(
      "empty composition resource name",
    );
  });

  it("is not taken for a claim's because of a label", async () => {
    const xr = labelled(namespacedXr, "team-a");

    expect(await refusal(xr, composing(configMap()))).toBe("");
  });
});

describe.each([
  { name: "a claim", xr: claimedXr },
  { name: "a claim's nested XR", xr: nestedXr },
])("the module of $name", ({ xr }) => {
  const earlier = composing(configMap({ namespace: "team-a" }));

  it.each([
    { change: "add", response: earlier, request: {} },
    { change: "modify", response: composing(configMap()), request: earlier },
    { change: "remove", response: {}, request: earlier },
  ])("cannot $change a resource", async ({ change, response, request }) => {
    expect(await refusal(xr, response, request)).toContain(
      `core/ConfigMap "a" (${change}), which the compositionPolicy ${NO_WRITES}`,
    );
  });

  it("can change the XR beside an earlier step's resources", async () => {
    const desired = { ...earlier.desired, composite: status };

    expect(await refusal(xr, { desired }, earlier)).toBe("");
  });
});

describe("the default for tenants", () => {
  const both = { ...requiring, ...composing(unsafe) };
  const pinned = { module: { type: "OCI", oci: SOURCES.OCI } };

  it.each([
    { name: "a pinned module", xr: claimedXr, input: pinned },
    { name: "a Path module", xr: claimedXr, type: "Path" },
    {
      name: "a pinned module of a cluster-scoped XR",
      xr: clusterXr,
      input: pinned,
    },
    {
      name: "a Path module of a cluster-scoped XR",
      xr: clusterXr,
      type: "Path",
    },
  ])("does not apply to $name", async ({ xr, input, type }) => {
    expect(await refusal(xr, both, { input, type })).toBe("");
  });

  describe.each(["rules", "operator"])("with policy %s", (layer) => {
    const under = (policy: string, response) =>
      refusal(claimedXr, response, { [layer]: policy });

    it.each([
      'forbid (principal, action, resource == Kind::"core/Service");',
      "permit (principal, action, resource);",
      rule("permit", "requireResource") + rule("permit", "composeResource"),
      rule("forbid", "requireResource", 'resource == Kind::"core/Service")') +
        rule("forbid", "composeResource", 'resource == Kind::"core/Service")') +
        "permit (principal, action, resource);",
    ])("is not lifted by %s", async (policy) => {
      expect(await under(policy, requiring)).toContain(NO_READS);
      expect(await under(policy, composing(unsafe))).toContain(NO_WRITES);
    });

    it("does not suggest a permit where a forbid would override it", async () => {
      expect(
        await under(rule("forbid", "requireResource"), requiring),
      ).toContain("does not permit (requireResource)");
    });

    it("does not replace a forbid", async () => {
      const policy =
        'forbid (principal, action, resource == Kind::"core/ConfigMap");';

      expect(
        await refusal(namespacedXr, composing(configMap()), {
          [layer]: policy,
        }),
      ).toContain("does not permit (composeResource)");
    });
  });
});
