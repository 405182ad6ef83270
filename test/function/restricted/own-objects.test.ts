import { describe, expect, it } from "vitest";

import {
  claimedXr,
  configMap,
  generated,
  namespacedXr,
} from "../response-policy/pipeline.js";
import { adding, RECIPE, useHook } from "./hook.js";

const call = useHook();

const ADOPTED_BY = "wasm.fn.crossplane.io/adopted-by";
const { uid } = namespacedXr.resource.metadata;
const RESTORED = "shop-0123456789ab";
const data = { password: btoa("hunter2-password") };
const secret = (name, metadata = {}) => ({
  resource: {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name, namespace: "team-a", ...metadata },
    data,
  },
});
const observing = (resources, composite = namespacedXr) => ({
  observed: { composite, resources },
});
const adoptedBy = (value) => ({ annotations: { [ADOPTED_BY]: value } });

describe("function/restricted: a hook's own objects", () => {
  const own = secret(generated("hook-a"));

  it.each([
    { name: "a namespaced XR", composite: namespacedXr },
    { name: "a claim", composite: claimedXr },
  ])(
    "shows a hook its own Secret for $name, and no other",
    async ({ composite }) => {
      const resources = { "hook-a": own, access: secret(generated("access")) };

      const { seen, refusal, response } = await call({
        request: observing(resources, composite),
        module(returned, request) {
          const kept = request.observed.resources["hook-a"].resource;
          const resource = { ...kept, metadata: { namespace: "team-a" } };
          returned.desired.resources["hook-a"] = { resource };
        },
      });

      expect(Object.keys(seen.observed.resources)).toEqual(["hook-a"]);
      expect(refusal).toBe("");
      expect(response.desired.resources["hook-a"].resource.data).toEqual(data);
    },
  );

  it("shows text that resembles a Secret in its own ConfigMap, but no connection details", async () => {
    const resource = {
      ...configMap({ name: generated("hook-a") }).resource,
      data: { json: '{"ref":{"kind":"Secret"},"data":1}' },
    };
    const connectionDetails = { password: Buffer.from("hunter2") };

    const { seen, seenBytes } = await call({
      policy: RECIPE.compositionPolicy,
      request: observing({ "hook-a": { resource, connectionDetails } }),
    });

    expect(seen.observed.resources["hook-a"].resource).toEqual(resource);
    expect(seenBytes.includes("hunter2")).toBe(false);
  });

  it.each([
    {
      name: "a name that was generated for another resource",
      request: observing({ "hook-a": secret(generated("access")) }),
    },
    {
      name: "a chosen name",
      request: observing({ "hook-a": secret("db-admin") }),
    },
    {
      name: "another step's prefix",
      input: { namePrefix: "team-" },
      request: observing({ "hook-a": own }),
    },
    {
      name: "a name that an earlier step desires",
      request: {
        ...observing({ "hook-a": own }),
        desired: { resources: { "hook-a": own } },
      },
    },
    {
      name: "another namespace",
      request: observing(
        { "hook-a": secret(generated("hook-a"), { namespace: "platform" }) },
        claimedXr,
      ),
    },
    {
      name: "a kind that the policy does not permit",
      policy: RECIPE.compositionPolicy,
      request: observing({ "hook-a": own }),
    },
    {
      name: "an adoption under a platform name",
      request: observing({ access: secret(RESTORED, adoptedBy(uid)) }),
    },
  ])("hides a Secret with $name", async (row) => {
    const { seen } = await call(row);

    expect(seen.observed.resources).toEqual({});
  });
});

describe("function/restricted: a restored XR", () => {
  const addSecret = adding({
    "hook-a": { resource: { apiVersion: "v1", kind: "Secret", data } },
  });

  it("is refused with the advice to adopt the object, not to delete it", async () => {
    const { refusal } = await call({
      module: addSecret,
      request: observing({ "hook-a": secret(RESTORED) }),
    });

    expect(refusal).toContain("(generated-name)");
    expect(refusal).toContain(ADOPTED_BY);
    expect(refusal).not.toContain("new composition resource name");
  });

  it("sees and keeps an object that was adopted for its UID", async () => {
    const { refusal, seen } = await call({
      module: addSecret,
      request: observing({ "hook-a": secret(RESTORED, adoptedBy(uid)) }),
    });

    expect(refusal).toBe("");
    expect(seen.observed.resources["hook-a"].resource.data).toEqual(data);
  });

  const { resource: xr } = namespacedXr;
  it.each([
    {
      name: "another XR's UID",
      request: observing({ "hook-a": secret(RESTORED, adoptedBy("other")) }),
    },
    {
      name: "a chosen name",
      request: observing({ "hook-a": secret("db-admin", adoptedBy(uid)) }),
    },
    {
      name: "the annotation on the XR",
      request: observing(
        { "hook-a": secret(RESTORED) },
        {
          resource: { ...xr, metadata: { ...xr.metadata, ...adoptedBy(uid) } },
        },
      ),
    },
  ])("cannot adopt an object with $name", async ({ request }) => {
    const { refusal, seen } = await call({ module: addSecret, request });

    expect(refusal).toContain("(generated-name)");
    expect(seen.observed.resources).toEqual({});
  });

  it("cannot have its hook set the annotation", async () => {
    const { refusal } = await call({
      module: adding({ "hook-a": configMap(adoptedBy(uid)) }),
    });

    expect(refusal).toContain("(reserved-key)");
  });
});
