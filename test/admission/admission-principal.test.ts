import { afterAll, describe, expect, it } from "vitest";

import {
  compositeFromJson,
  createAdmission,
  type JsonObject,
} from "../../src/admission/index.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";
import { sourceParsers } from "../support/source-parsers.js";
import { recordingLogger } from "../function/fixtures.js";

/**
 * Shared by all test cases, so that they also catch a decision that is wrongly cached across
 * principals.
 */
const engine = createTestPolicyEngine();
afterAll(() => engine.close());

const admission = createAdmission({
  ceilings: {
    timeoutMs: 1000,
    timeoutText: "1s",
    memoryBytes: 65536,
    memoryText: "64Ki",
    moduleDirSet: true,
    allowUnpinnedTags: false,
  },
  parsers: sourceParsers,
  engine,
  operatorPolicy: () => null,
  gate: null,
});

const claimRef = (namespace: string, kind = "Greeting") => ({
  apiVersion: "example.org/v1",
  kind,
  name: "one",
  namespace,
});
const claimedXr = {
  metadata: { name: "one-x7k2p" },
  spec: { claimRef: claimRef("dev") },
};
const namespaced = { metadata: { name: "one", namespace: "dev" } };
const forged = { ...namespaced, spec: { claimRef: claimRef("prod") } };
const clusterWide = { metadata: { name: "one" } };

const permitWhen = (condition: string) =>
  `permit (principal, action == Action::"pullModule", resource) when { ${condition} };`;
const forbidWhen = (condition: string) =>
  `permit (principal, action == Action::"pullModule", resource);
   forbid (principal, action == Action::"pullModule", resource) when { ${condition} };`;
const isDev = 'principal.namespace == "dev"';
const isProd = 'principal.namespace == "prod"';
const isGreeting = 'principal.claimKind == "Greeting"';

/** Whether the compositionPolicy permits the module that the XR names. */
async function isAdmitted(policy: string, xr: JsonObject): Promise<boolean> {
  const input = admission.readInput({
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "OCI", from: "status.module" },
    compositionPolicy: policy,
  });
  const module = { ref: `ghcr.io/example/greeter@sha256:${"a".repeat(64)}` };
  try {
    await admission.chooseSource(
      input,
      compositeFromJson({ kind: "XGreeting", ...xr, status: { module } }),
      recordingLogger().logger,
    );
    return true;
  } catch (thrown) {
    expect(thrown).toMatchObject({ code: "pull-refused" });
    return false;
  }
}

describe("admission/admission principal", () => {
  it.each([
    {
      name: "the claim's namespace for a cluster-scoped XR",
      xr: claimedXr,
      rows: [
        [permitWhen(isDev), true],
        [forbidWhen(isDev), false],
        [permitWhen(isProd), false],
        [forbidWhen(isProd), true],
      ],
    },
    {
      name: "the namespace of a namespaced XR",
      xr: namespaced,
      rows: [
        [permitWhen(isDev), true],
        [forbidWhen(isDev), false],
      ],
    },
    {
      name: "the first 253 characters of a claimRef's fields",
      xr: {
        spec: { claimRef: claimRef("a".repeat(60_000), "K".repeat(60_000)) },
      },
      rows: [
        [permitWhen(`principal.namespace == "${"a".repeat(253)}"`), true],
        [permitWhen(`principal.claimKind == "${"K".repeat(253)}"`), true],
      ],
    },
    {
      name: "the XR's own namespace, ignoring a forged claimRef",
      xr: forged,
      rows: [
        [permitWhen(isProd), false],
        [forbidWhen(isDev), false],
        [permitWhen(isGreeting), false],
        [permitWhen('principal.claimKind == ""'), true],
      ],
    },
    {
      name: "an empty namespace for a cluster-scoped XR without a claim",
      xr: clusterWide,
      rows: [
        [permitWhen('principal.namespace == ""'), true],
        [forbidWhen(isDev), true],
        [permitWhen(isGreeting), false],
      ],
    },
    {
      name: "the claim's kind and the XR's kind as separate attributes",
      xr: claimedXr,
      rows: [
        [permitWhen(isGreeting), true],
        [permitWhen('principal.xrKind == "XGreeting"'), true],
        [permitWhen('principal.xrKind == "Greeting"'), false],
      ],
    },
    {
      name: "a different claimKind for another kind of claim in the same namespace",
      xr: { ...claimedXr, spec: { claimRef: claimRef("dev", "Farewell") } },
      rows: [[permitWhen(isGreeting), false]],
    },
  ] satisfies { name: string; xr: JsonObject; rows: [string, boolean][] }[])(
    "the Cedar principal has $name",
    async ({ xr, rows }) => {
      for (const [policy, want] of rows)
        expect([policy, await isAdmitted(policy, xr)]).toEqual([policy, want]);
    },
  );

  it("refuses a policy that has only comments", async () => {
    const input = admission.readInput({
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path: "a.wasm" },
      compositionPolicy: "// none yet",
    });

    await expect(
      admission.chooseSource(
        input,
        compositeFromJson(namespaced),
        recordingLogger().logger,
      ),
    ).rejects.toThrow("it has no rule");
  });
});
