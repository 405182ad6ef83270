import { afterAll, describe, expect, it } from "vitest";

import { compositeFromJson } from "../../../../src/admission/index.js";
import { createTestPolicyEngine } from "../../../support/policy-engine.js";
import {
  greeterInput,
  recordingLogger,
  testAdmission,
} from "../../../function/fixtures.js";
import {
  claimedXr,
  clusterXr,
  namespacedXr,
} from "../../../function/response-policy/pipeline.js";
import { manifestOf } from "../fixtures.js";

const engine = createTestPolicyEngine();
afterAll(() => engine.close());

describe("admission/policy/predictions/declared-refusals", () => {
  it("denies by default under the restricted profile, and assumes the policy's apiVersion and the name prefix", async () => {
    const admission = testAdmission({ engine });
    const { logger } = recordingLogger();
    const xr = compositeFromJson(namespacedXr.resource);
    const input = admission.readInput({
      ...greeterInput,
      profile: "restricted",
      compositionPolicy: `permit (principal, action == Action::"composeResource", resource)
        when { context.apiVersion == "s3.example.org/v1beta1" && context.name like "hook-*" };`,
    });
    const { policy } = await admission.chooseSource(input, xr, logger);
    const declares = {
      composes: [{ kind: "s3.example.org/Bucket", changes: ["add"] }],
      resources: [{ kind: "core/ConfigMap", by: ["name"] }],
    };

    const refusals = await admission.declaredRefusals(
      {
        compositionPolicy: policy,
        input,
        manifest: manifestOf({}, { declares }),
        module: "m",
        xr,
      },
      logger,
    );

    expect(refusals).toEqual([
      expect.stringContaining("requires core/ConfigMap (by name)"),
    ]);
  });

  it("reports a Secret, which the restricted profile refuses despite a permit", async () => {
    const admission = testAdmission({ engine });
    const input = admission.readInput({
      ...greeterInput,
      profile: "restricted",
      compositionPolicy: "permit (principal, action, resource);",
    });
    const resources = ["core/Secret", "core/ConfigMap"].map((kind) => ({
      kind,
      by: ["name"],
    }));

    const refusals = await admission.declaredRefusals(
      {
        compositionPolicy: (await engine.compile(input.compositionPolicy))
          .policy,
        input,
        manifest: manifestOf({}, { declares: { composes: [], resources } }),
        module: "m",
        xr: compositeFromJson(namespacedXr.resource),
      },
      recordingLogger().logger,
    );

    expect(refusals).toEqual([
      expect.stringMatching(
        /core\/Secret, which the restricted profile refuses/u,
      ),
    ]);
  });

  const ALL_DECLARED = [
    "composes core/ConfigMap",
    "composes apps/Deployment",
    "composes helm.m.crossplane.io/Release",
    "requires core/Secret",
  ];

  it.each([
    {
      name: "a namespaced XR",
      xr: namespacedXr,
      want: ["composes helm.m.crossplane.io/Release", "requires core/Secret"],
    },
    { name: "a claim", xr: claimedXr, want: ALL_DECLARED },
    { name: "a cluster-scoped XR", xr: clusterXr, want: ALL_DECLARED },
  ])("applies the default for tenants to $name", async ({ xr, want }) => {
    const admission = testAdmission({ engine });
    const input = admission.readInput({
      ...greeterInput,
      module: { type: "OCI", from: "spec.module" },
      compositionPolicy:
        'permit (principal, action == Action::"pullModule", resource);',
    });
    const declares = {
      composes: [
        { kind: "example.org/App", changes: ["modify"] },
        { kind: "core/ConfigMap", changes: ["add"] },
        { kind: "apps/Deployment", changes: ["modify"] },
        { kind: "helm.m.crossplane.io/Release", changes: ["modify"] },
      ],
      resources: [{ kind: "core/Secret", by: ["name"] }],
    };

    const refusals = await admission.declaredRefusals(
      {
        compositionPolicy: (await engine.compile(input.compositionPolicy))
          .policy,
        input,
        manifest: manifestOf({}, { declares }),
        module: "m",
        xr: compositeFromJson(xr.resource),
      },
      recordingLogger().logger,
    );

    expect(refusals).toEqual(want.map((what) => expect.stringContaining(what)));
  });
});
