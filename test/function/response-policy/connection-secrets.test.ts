/** Crossplane sends a module the connection Secret that its resource selects, whoever owns it. */
import { describe, expect, it } from "vitest";

import { claimedXr, clusterXr, namespacedXr, object } from "./pipeline.js";
import { composing, OUTSIDE, rule, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();

const compose = (kind: string) =>
  rule("permit", "composeResource", `resource == Kind::"${kind}")`);

describe("the connection Secret of a claim's managed resource", () => {
  const rules = compose("s3.aws.upbound.io/Bucket");
  const bucket = (namespace: string, name = "a", region = "eu") => {
    const { resource } = object("s3.aws.upbound.io/v1beta1", "Bucket");
    const spec = { region, writeConnectionSecretToRef: { name, namespace } };
    return composing({ resource: { ...resource, spec } });
  };

  it("needs @unconfined in another namespace, because the module would receive it", async () => {
    expect(await refusal(claimedXr, bucket("team-a"), { rules })).toBe("");
    expect(await refusal(claimedXr, bucket("platform"), { rules })).toContain(
      `with a connection Secret in namespace "platform", which the compositionPolicy ${OUTSIDE}`,
    );
    expect(
      await refusal(claimedXr, bucket("platform"), {
        rules: `@unconfined ${rules}`,
      }),
    ).toBe("");
  });

  it("is refused with the remedy that keeps other Secrets closed", async () => {
    expect(await refusal(claimedXr, bucket("platform"), { rules })).toMatch(
      /set spec\.writeConnectionSecretToRef\.namespace .* every Secret$/u,
    );
  });

  it("may stay where an earlier step put it, but not change to another one there", async () => {
    const request = { ...bucket("platform"), rules };

    expect(
      await refusal(claimedXr, bucket("platform", "a", "us"), request),
    ).toBe("");
    expect(await refusal(claimedXr, {}, request)).toBe("");
    expect(
      await refusal(claimedXr, bucket("platform", "b"), request),
    ).toContain(OUTSIDE);
  });
});

describe("a reference without a namespace", () => {
  const rules = compose("example.org/Store");
  const store = (reference?: unknown, metadata = {}) => ({
    resource: {
      ...object("example.org/v1", "Store", metadata).resource,
      spec:
        reference === undefined
          ? {}
          : { writeConnectionSecretToRef: reference },
    },
  });
  const observed = {
    a: store({ name: "u-2", namespace: "crossplane-system" }, { name: "db" }),
  };
  const UNSTATED = "with a connection Secret whose namespace it does not state";

  it.each([
    { name: "cloud" },
    { name: "cloud", namespace: "" },
    { name: "cloud", namespace: null },
    {},
    null,
  ])("is refused in an object without a namespace: %j", async (reference) => {
    const response = composing(store(reference));

    for (const request of [{ observed }, {}, composing(store())])
      expect(
        await refusal(claimedXr, response, { ...request, rules }),
      ).toContain(UNSTATED);
  });

  it("is refused if the module removes the namespace that an earlier step stated", async () => {
    const earlier = composing(store({ name: "a", namespace: "team-a" }));

    expect(
      await refusal(claimedXr, composing(store({ name: "a" })), {
        ...earlier,
        rules,
      }),
    ).toContain(UNSTATED);
  });

  it.each([
    {
      name: "the observed object has none",
      resources: { a: store({ name: "cloud" }, { namespace: "team-a" }) },
    },
    {
      name: "it is written under a second name",
      resources: {
        b: store({ name: "cloud" }, { name: "db", namespace: "team-a" }),
      },
    },
  ])(
    "is refused despite metadata.namespace, if $name",
    async ({ resources }) => {
      expect(
        await refusal(
          claimedXr,
          { desired: { resources } },
          { observed, rules },
        ),
      ).toContain(UNSTATED);
    },
  );

  it("is read from the resource that writes an object, not from the object's own", async () => {
    const app = store(undefined, { name: "db" });
    const writing = (reference) => {
      const copy = store(reference, { name: "db", namespace: "team-a" });
      return refusal(
        claimedXr,
        { desired: { resources: { app, copy } } },
        { desired: { resources: { app } }, rules },
      );
    };

    expect(await writing({ name: "a", namespace: "team-a" })).toBe("");
    expect(await writing({ name: "a" })).toContain(
      `"app" (modify) ${UNSTATED}`,
    );
  });

  it.each([
    {
      name: "a claim's namespaced object",
      xr: claimedXr,
      metadata: { namespace: "team-a" },
    },
    { name: "a namespaced XR's object", xr: namespacedXr, metadata: {} },
  ])("is admitted in $name", async ({ metadata, xr }) => {
    expect(
      await refusal(xr, composing(store({ name: "db" }, metadata)), { rules }),
    ).toBe("");
  });

  it("may stay as an earlier step wrote it, or be omitted", async () => {
    const earlier = { ...composing(store({ name: "a" })), rules };
    const labelled = store({ name: "a" }, { labels: { team: "a" } });

    expect(await refusal(claimedXr, composing(labelled), earlier)).toBe("");
    expect(await refusal(claimedXr, composing(store()), earlier)).toBe("");
  });

  it("has no remedy but its omission for an XR without a claim", async () => {
    expect(
      await refusal(clusterXr, composing(store({ name: "a" })), { rules }),
    ).toContain("omit spec.writeConnectionSecretToRef");
    expect(await refusal(clusterXr, composing(store()), { rules })).toBe("");
  });
});
