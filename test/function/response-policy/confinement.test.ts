/** The default that keeps a tenant's module in its namespace. */
import { describe, expect, it } from "vitest";

import { greeterInput } from "../fixtures.js";
import {
  claimedXr,
  clusterXr,
  configMap,
  namespacedXr,
  object,
  useRefusals,
} from "./pipeline.js";

const refusalOf = useRefusals();

const digest = `sha256:${"a".repeat(64)}`;
const SOURCES = {
  OCI: { ref: `ghcr.io/teams/hook@${digest}` },
  HTTP: { url: "https://files.example.com/hook.wasm", digest },
  Path: "greeter.wasm",
};
const rule = (effect: string, action: string, rest = "resource)") =>
  `${effect} (principal, action == Action::"${action}", ${rest};`;
const PULL = rule("permit", "pullModule");

function labelled({ resource }, claimNamespace: string) {
  const labels = { "crossplane.io/claim-namespace": claimNamespace };
  return {
    resource: { ...resource, metadata: { ...resource.metadata, labels } },
  };
}
const nestedXr = labelled(clusterXr, "team-a");

/** Returns the refusal of a response from a module that the XR chooses. */
function refusal(
  { resource },
  response,
  { type = "OCI", rules = "", input = {}, desired = {}, ...rest } = {},
) {
  const spec = { ...resource.spec, module: SOURCES[type] };
  return refusalOf({
    ...rest,
    response: { meta: { tag: "own" }, ...response },
    request: {
      observed: { composite: { resource: { ...resource, spec } } },
      desired,
      input: {
        ...greeterInput,
        module: { type, from: "spec.module" },
        compositionPolicy: PULL + rules,
        ...input,
      },
    },
  });
}

const composing = (a) => ({ desired: { resources: { a } } });
const secrets = { all: { apiVersion: "v1", kind: "Secret" } };
const requiring = { requirements: { resources: secrets } };
const unsafe = object("kubernetes.m.crossplane.io/v1alpha1", "Object");
const status = { resource: { status: { ok: true } } };

const NO_READS = "which no policy permits (requireResource)";
const NO_WRITES = "which no policy permits (composeResource)";

describe("a tenant's required resources", () => {
  it("are refused with the reason and the remedy", async () => {
    expect(await refusal(namespacedXr, requiring)).toBe(
      'required core/Secret (requirements.resources["all"]), which no policy permits (requireResource): Crossplane would use its own permissions to read it for the tenant, in any namespace; to allow it, add a permit that names requireResource to the compositionPolicy or the operator policy',
    );
  });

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
  ])("cannot add %s %s", async (apiVersion, kind) => {
    const response = composing(object(apiVersion, kind));

    expect(await refusal(namespacedXr, response)).toContain(NO_WRITES);
  });

  it.each([
    ["v1", "ConfigMap"],
    ["apps/v1", "Deployment"],
    ["s3.aws.m.upbound.io/v1beta1", "Object"],
    ["ec2.aws.m.upbound.io/v1beta1", "ManagedPrefixList"],
    ["eks.aws.m.upbound.io/v1beta1", "IdentityProviderConfig"],
  ])("can add %s %s", async (apiVersion, kind) => {
    const response = composing(object(apiVersion, kind));

    expect(await refusal(namespacedXr, response)).toBe("");
  });

  it("cannot hide a kind behind an apiVersion without a version", async () => {
    const response = composing(object("helm.m.crossplane.io/", "Release"));

    expect(await refusal(namespacedXr, response)).toContain("composeResource");
  });

  it("can keep or remove an earlier step's unsafe resource, but not change it", async () => {
    const earlier = composing(unsafe);
    const changed = { resource: { ...unsafe.resource, spec: { a: 1 } } };

    expect(await refusal(namespacedXr, earlier, earlier)).toBe("");
    expect(await refusal(namespacedXr, {}, earlier)).toBe("");
    expect(await refusal(namespacedXr, composing(changed), earlier)).toContain(
      `"a" (modify), ${NO_WRITES}`,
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
      `core/ConfigMap "a" (${change}), ${NO_WRITES}`,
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
    { name: "a cluster-scoped XR", xr: clusterXr },
    { name: "the empty label of Crossplane 1", xr: labelled(clusterXr, "") },
  ])("does not apply to $name", async ({ xr, input, type }) => {
    expect(await refusal(xr, both, { input, type })).toBe("");
  });

  describe.each(["rules", "operator"])("with policy %s", (layer) => {
    const under = (policy: string, response) =>
      refusal(claimedXr, response, { [layer]: policy });

    it("is lifted only for the action that a permit names", async () => {
      const reads = rule("permit", "requireResource");
      const writes = rule("permit", "composeResource");

      expect(await under(reads, both)).toContain(NO_WRITES);
      expect(await under(writes, both)).toContain(NO_READS);
      expect(await under(reads + writes, both)).toBe("");
    });

    it("leaves the decision to a permit for one kind", async () => {
      const policy = rule(
        "permit",
        "composeResource",
        'resource == Kind::"core/ConfigMap")',
      );

      expect(await under(policy, composing(configMap()))).toBe("");
      expect(await under(policy, composing(unsafe))).toContain(
        "does not permit (composeResource)",
      );
    });

    it.each([
      'forbid (principal, action, resource == Kind::"core/Service");',
      "permit (principal, action, resource);",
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
