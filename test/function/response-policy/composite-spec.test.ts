/** Crossplane follows the `claimRef` of a desired XR whose status the API server rejects. */
import { describe, expect, it } from "vitest";

import { encodeStruct } from "../../../src/function/protobuf/encode-struct.js";
import { bytesField } from "../../../src/function/protobuf/wire.js";
import { claimedXr, clusterXr, namespacedXr, useRefusals } from "./pipeline.js";
import { nestedXr, rule, SOURCES, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();
const pinnedRefusal = useRefusals();

const REFUSED = "changed the spec of the composite resource";
const PROFILE = {
  input: { profile: "restricted" },
  rules: rule(
    "permit",
    "composeResource",
    'resource) when { context.target == "composite" }',
  ),
};

const claimRef = { apiVersion: "v1", kind: "Pod", namespace: "a", name: "b" };
const observedSpec = { ...claimedXr.resource.spec, module: SOURCES.OCI };
const desiring = (spec: unknown) => ({
  desired: { composite: { resource: { spec, status: { ok: true } } } },
});

describe("the spec of a desired XR without a namespace", () => {
  it.each([
    { name: "a claim", xr: claimedXr },
    { name: "a nested XR", xr: nestedXr },
    { name: "an XR without a claim", xr: clusterXr },
    { name: "an HTTP module", type: "HTTP" },
    { name: "the restricted profile", ...PROFILE },
    {
      name: "a permit with @unconfined",
      rules: `@unconfined ${rule("permit", "composeResource")}`,
    },
  ])("is refused with $name", async ({ xr = claimedXr, ...options }) => {
    const statusOnly = { desired: { composite: { resource: { status: {} } } } };

    expect(await refusal(xr, statusOnly, options)).toBe("");
    expect(await refusal(xr, desiring({ claimRef }), options)).toMatch(
      /changed the spec of the composite resource, which no policy can permit \(composeResource\): Crossplane stores only the status, so omit the spec, or return it exactly as received$/u,
    );
  });

  it.each([
    { name: "another field", spec: { size: 1 } },
    { name: "a part of the observed one", spec: claimedXr.resource.spec },
    { name: "more than the observed one", spec: { ...observedSpec, a: null } },
    { name: "a list", spec: [{ claimRef }] },
    { name: "a string", spec: "" },
  ])("is refused if it is $name", async ({ spec }) => {
    expect(await refusal(claimedXr, desiring(spec))).toContain(REFUSED);
  });

  it.each([
    { name: "empty", spec: {} },
    { name: "null", spec: null },
    { name: "the observed one", spec: observedSpec },
    {
      name: "the observed one in another order",
      spec: Object.fromEntries(Object.entries(observedSpec).toReversed()),
    },
  ])("is admitted if it is $name", async ({ spec }) => {
    expect(await refusal(claimedXr, desiring(spec))).toBe("");
    expect(await refusal(claimedXr, desiring(spec), PROFILE)).toBe("");
  });

  it("may stay as an earlier step wrote it, or be omitted, but not change", async () => {
    const desired = { composite: { resource: { spec: { claimRef } } } };
    const after = (spec) => refusal(claimedXr, desiring(spec), { desired });

    expect(await after({ claimRef })).toBe("");
    expect(await after({})).toBe("");
    expect(await after({ claimRef: { ...claimRef, name: "c" } })).toContain(
      REFUSED,
    );
  });

  it("is compared without the Secrets that the restricted profile hides", async () => {
    const secret = { kind: "Secret", data: { password: "hunter2" } };
    const { resource } = claimedXr;
    const xr = {
      resource: { ...resource, spec: { ...resource.spec, secret } },
    };

    expect(await refusal(xr, desiring(observedSpec), PROFILE)).toBe("");
    expect(
      await refusal(xr, desiring({ ...observedSpec, secret }), PROFILE),
    ).toContain(REFUSED);
  });

  it("is read like a decoder reads it, in which the last one wins", async () => {
    const composite = (...specs) =>
      Buffer.concat(
        specs.map((spec) =>
          bytesField(2, bytesField(1, bytesField(1, encodeStruct({ spec })))),
        ),
      );

    expect(await refusal(claimedXr, composite({ claimRef }, {}))).toBe("");
    expect(await refusal(claimedXr, composite({}, { claimRef }))).toContain(
      REFUSED,
    );
  });
});

describe("any spec", () => {
  const response = desiring({ claimRef });

  it("is admitted for a namespaced XR, which has no claim", async () => {
    expect(await refusal(namespacedXr, response)).toBe("");
  });

  it("is admitted from a Path module, and from a pinned step", async () => {
    const composition = rule("permit", "composeResource");
    const request = { observed: { composite: claimedXr } };

    expect(await refusal(claimedXr, response, { type: "Path" })).toBe("");
    expect(await pinnedRefusal({ composition, request, response })).toBe("");
  });
});
