import { describe, expect, it } from "vitest";

import { inputOf, validate } from "../../../cli/validate/fixtures.js";

describe("unsafe-kind", () => {
  const permit = (scope: string) =>
    `permit (principal, action == Action::"composeResource", ${scope};`;
  const HELM = 'resource in Group::"helm.m.crossplane.io")';
  const unsafeKinds = async (
    compositionPolicy: string,
    module: object = { type: "OCI", from: "spec.m" },
  ) => {
    const input = inputOf({
      module,
      compositionPolicy,
      profile: "restricted",
    });
    const { code, stdout } = await validate(["-", "--output=json"], {
      stdin: JSON.stringify(input),
    });
    expect(code).toBe(0);
    return JSON.parse(stdout)
      .warnings.filter((warning) => warning.code === "unsafe-kind")
      .flatMap(({ message }) => /permits (.*): /u.exec(message)[1].split(", "));
  };

  it.each([
    "http.m.crossplane.io/Request",
    "http.m.crossplane.io/DisposableRequest",
    "kubernetes.m.crossplane.io/Object",
    "kubernetes.crossplane.io/Object",
    "kubernetes.m.crossplane.io/ObservedObjectCollection",
    "helm.m.crossplane.io/Release",
    "tf.m.upbound.io/Workspace",
    "opentofu.upbound.io/Workspace",
    "protection.crossplane.io/Usage",
    "aws.m.upbound.io/ProviderConfig",
    "sql.example.org/ClusterProviderConfig",
  ])("warns about %s, whatever the permit's condition", async (kind) => {
    const scope = `resource == Kind::"${kind}") when { principal.namespace == "team-a" }`;

    expect(await unsafeKinds(permit(scope))).toEqual([kind]);
  });

  it.each([
    {
      name: "a group",
      policy: permit(HELM),
      want: [
        "helm.m.crossplane.io/Release",
        "helm.m.crossplane.io/ProviderConfig",
      ],
    },
    {
      name: "a kind in a condition",
      policy: permit(
        'resource) when { resource in [Kind::"core/ConfigMap", Kind::"helm.m.crossplane.io/Release"] }',
      ),
      want: ["helm.m.crossplane.io/Release"],
    },
    {
      name: "a group with a forbidden kind",
      policy: `${permit(HELM)} forbid (principal, action, resource == Kind::"helm.m.crossplane.io/ProviderConfig");`,
      want: ["helm.m.crossplane.io/Release"],
    },
    {
      name: "every kind",
      policy: `@unconfined ${permit('resource) when { context.change == "add" }')}`,
      want: expect.arrayContaining(["kubernetes.m.crossplane.io/Object"]),
    },
    {
      name: "additions, without naming a kind",
      policy: permit('resource) when { context.change == "add" }'),
      want: [],
    },
    {
      name: "ConfigMaps",
      policy: permit('resource == Kind::"core/ConfigMap")'),
      want: [],
    },
    {
      name: "a service's group",
      policy: permit('resource in Group::"s3.aws.m.upbound.io")'),
      want: [],
    },
  ])(
    "lists the unsafe kinds of a policy that permits $name",
    async ({ policy, want }) => {
      expect(await unsafeKinds(policy)).toEqual(want);
    },
  );

  it("does not warn about a module that the Composition chooses", async () => {
    expect(
      await unsafeKinds(permit(HELM), {
        type: "OCI",
        oci: { ref: `a.example/b@sha256:${"0".repeat(64)}` },
      }),
    ).toEqual([]);
  });
});
