/** The tenant of a cluster-scoped XR, and what its module may do. */
import { describe, expect, it } from "vitest";

import { codeBlock } from "../../support/code-blocks.js";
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
  NO_READS,
  NO_WRITES,
  OUTSIDE,
  rule,
  selecting,
  status,
  useTenantRefusals,
} from "./tenant-step.js";

const refusal = useTenantRefusals();

const read = (rest: string) => rule("permit", "requireResource", rest);
const compose = (kind: string) =>
  rule("permit", "composeResource", `resource == Kind::"${kind}")`);
const withMetadata = ({ resource }, metadata: object) => ({
  resource: { ...resource, metadata: { ...resource.metadata, ...metadata } },
});
const annotations = { "crossplane.io/composition-resource-name": "inner" };
const owner = (controller: boolean) => ({
  kind: "Site",
  name: "a",
  controller,
});

const READS_SECRET = selecting("Secret", { name: "db", namespace: "team-a" });
const ADDS_CONFIG_MAP = composing(configMap({ namespace: "team-a" }));
const ADDS_BUCKET = composing(object("s3.aws.upbound.io/v1beta1", "Bucket"));
const TRUST_PLATFORM = codeBlock(
  "docs/tenants.md",
  "cedar",
  'principal.namespace == ""',
);

describe.each([
  { name: "a cluster-scoped XR without a claim", xr: clusterXr },
  {
    name: "an XR with the empty label of Crossplane 1",
    xr: labelled(clusterXr, ""),
  },
  {
    name: "a nested XR that its parent has dropped",
    xr: withMetadata(claimedXr, {
      annotations,
      ownerReferences: [owner(true)],
    }),
  },
])("the module of $name", ({ xr }) => {
  it("may change only its XR", async () => {
    const earlier = ADDS_BUCKET;

    expect(await refusal(xr, READS_SECRET)).toContain(NO_READS);
    expect(await refusal(xr, ADDS_CONFIG_MAP)).toContain(NO_WRITES);
    expect(await refusal(xr, ADDS_BUCKET)).toContain(NO_WRITES);
    expect(await refusal(xr, {}, earlier)).toContain("(remove)");
    expect(
      await refusal(
        xr,
        { desired: { ...earlier.desired, composite: status } },
        earlier,
      ),
    ).toBe("");
  });

  it("reaches only objects without a namespace with a named kind", async () => {
    const rules =
      compose("s3.aws.upbound.io/Bucket") +
      compose("core/ConfigMap") +
      read('resource == Kind::"core/Secret")');

    expect(await refusal(xr, ADDS_BUCKET, { rules })).toBe("");
    for (const response of [
      ADDS_CONFIG_MAP,
      READS_SECRET,
      selecting("Secret", { labels: {}, namespace: "" }),
    ])
      expect(await refusal(xr, response, { rules })).toContain(OUTSIDE);
  });

  it("is refused with a pointer to the manual's rule, which admits it", async () => {
    for (const response of [READS_SECRET, ADDS_CONFIG_MAP, ADDS_BUCKET]) {
      const message = await refusal(xr, response);

      expect(message).toContain(
        '"Cluster-scoped XRs without a claim" in docs/tenants.md',
      );
      expect(message).not.toContain("@unconfined permit");
      expect(await refusal(xr, response, { rules: TRUST_PLATFORM })).toBe("");
    }
  });
});

describe("the manual's rules", () => {
  it.each([namespacedXr, claimedXr])(
    "for the platform's XRs let a tenant's module change only its XR",
    async (xr) => {
      expect(
        await refusal(xr, READS_SECRET, { rules: TRUST_PLATFORM }),
      ).not.toBe("");
      expect(
        await refusal(
          xr,
          { desired: { composite: status } },
          { rules: TRUST_PLATFORM },
        ),
      ).toBe("");
      expect(await refusal(xr, READS_SECRET)).not.toContain("without a claim");
    },
  );

  it("for one team's XRs give nothing to a cluster-scoped XR with that team's label", async () => {
    const operator = codeBlock("docs/tenants.md", "cedar", '"platform"');
    const own = withMetadata(namespacedXr, { namespace: "platform" });
    const forged = labelled(
      { resource: { ...clusterXr.resource, kind: "Site" } },
      "platform",
    );

    expect(await refusal(own, READS_SECRET, { operator })).toBe("");
    expect(await refusal(forged, READS_SECRET, { operator })).toContain(
      NO_READS,
    );
  });
});

describe("the tenant of a cluster-scoped XR", () => {
  const operator = `${read("resource)")} @unconfined ${read('resource) when { principal.namespace == "platform" }')}`;
  const xrWith = (label: string | null, namespace: string) => {
    const xr = {
      resource: { ...claimedXr.resource, spec: { claimRef: { namespace } } },
    };
    return label === null ? xr : labelled(xr, label);
  };

  it.each([
    { label: "team-a", claim: "platform", isPlatform: false },
    { label: "platform", claim: "team-a", isPlatform: true },
    { label: "", claim: "platform", isPlatform: true },
    { label: null, claim: "platform", isPlatform: true },
  ])(
    "is the label $label, or else the claimRef's $claim",
    async ({ claim, isPlatform, label }) => {
      const response = selecting("Secret", { name: "a", namespace: "shared" });

      const message = await refusal(xrWith(label, claim), response, {
        operator,
      });

      expect(message === "", message).toBe(isPlatform);
    },
  );
});

describe("the claimRef", () => {
  const forClaims = (condition: string) =>
    read(`resource == Kind::"core/Secret") when { ${condition} }`);
  const BY_NAMESPACE = forClaims('principal.namespace == "team-a"');
  const BY_KIND = forClaims('principal.claimKind == "AppClaim"');
  const boundXr = labelled(claimedXr, "team-a");

  it.each([
    { name: "Crossplane's annotation", metadata: { annotations } },
    {
      name: "a controller",
      metadata: { ownerReferences: [owner(false), owner(true)] },
    },
  ])("names no tenant in an XR with $name", async ({ metadata }) => {
    const xr = withMetadata(claimedXr, metadata);

    expect(await refusal(xr, READS_SECRET, { rules: BY_NAMESPACE })).not.toBe(
      "",
    );
    expect(
      await refusal(claimedXr, READS_SECRET, { rules: BY_NAMESPACE }),
    ).toBe("");
  });

  it("gives no claim kind to a nested XR, whose label names its tenant", async () => {
    const xr = withMetadata(boundXr, {
      annotations,
      ownerReferences: [owner(true)],
    });

    expect(await refusal(xr, READS_SECRET, { rules: BY_NAMESPACE })).toBe("");
    expect(await refusal(xr, READS_SECRET, { rules: BY_KIND })).not.toBe("");
  });

  it.each([
    { name: "the annotation of a composed claim", metadata: { annotations } },
    {
      name: "an owner that is not its controller",
      metadata: { ownerReferences: [owner(false)] },
    },
  ])("holds in a claim's XR with $name", async ({ metadata }) => {
    const xr = withMetadata(boundXr, metadata);

    expect(await refusal(xr, READS_SECRET, { rules: BY_KIND })).toBe("");
  });
});

describe.each([
  { name: "a claim", xr: claimedXr },
  { name: "an XR without a claim", xr: clusterXr },
])("the refusal of a resource without a namespace, for $name,", ({ xr }) => {
  const queue = composing(object("example.org/v1", "Queue"));

  it("only says to set one for a ConfigMap", async () => {
    expect(await refusal(xr, composing(configMap()))).toMatch(
      /; set metadata\.namespace in the module$/u,
    );
  });

  it("says that first for another kind, and then prints a rule that works", async () => {
    const message = await refusal(xr, queue);
    const rules = message.slice(message.indexOf("permit (principal"));

    expect(message).toMatch(
      /; if the kind is namespaced, set metadata\.namespace .*permit \(/u,
    );
    expect(await refusal(xr, queue, { rules })).toBe("");
  });

  it("says so too if the step's rule tests the namespace", async () => {
    const rules = codeBlock("docs/tenants.md", "cedar", "core/Service");

    expect(await refusal(xr, composing(configMap()), { rules })).toMatch(
      /; set metadata\.namespace in the module$/u,
    );
  });

  it("does not say so for a label or a removal", async () => {
    const labelledQueue = composing(
      object("example.org/v1", "Queue", { labels: { a: "b" } }),
    );

    expect(await refusal(xr, labelledQueue, queue)).not.toContain(
      "metadata.namespace",
    );
    expect(await refusal(xr, {}, queue)).not.toContain("metadata.namespace");
  });
});
