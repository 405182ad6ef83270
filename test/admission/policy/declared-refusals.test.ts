import { afterAll, describe, expect, it } from "vitest";

import { compositeFromJson } from "../../../src/admission/index.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  greeterInput,
  recordingLogger,
  testAdmission,
} from "../../function/fixtures.js";
import { namespacedXr } from "../../function/response-policy/pipeline.js";
import { manifestOf } from "./fixtures.js";

const engine = createTestPolicyEngine();
afterAll(() => engine.close());

describe("admission/policy/declared-refusals", () => {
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
});
