/** Which `permit` rules lift the default for tenants. */
import { describe, expect, it } from "vitest";

import { claimedXr, configMap, namespacedXr, object } from "./pipeline.js";
import {
  composing,
  labelled,
  nestedXr,
  NO_READS,
  NO_WRITES,
  rule,
  status,
  useTenantRefusals,
} from "./tenant-step.js";

const refusal = useTenantRefusals();

const compose = (rest?: string) => rule("permit", "composeResource", rest);
const read = (rest?: string) => rule("permit", "requireResource", rest);
const when = (test: string) => compose(`resource) when { ${test} }`);

const DEPLOYMENT = 'Kind::"apps/Deployment"';
const SERVICE = 'Kind::"core/Service"';
const OWN_NAMESPACE =
  "context has objectNamespace && context.objectNamespace == principal.namespace";
const deployment = (metadata = {}) => object("apps/v1", "Deployment", metadata);
const addsDeployment = composing(deployment());

const selector = (kind: string, namespace?: string) => ({
  apiVersion: "v1",
  kind,
  namespace,
  match: { case: "matchName", value: "settings" },
});
const requiring = (kind: string, namespace?: string) => ({
  requirements: { resources: { a: selector(kind, namespace) } },
});

describe("a permit in the compositionPolicy", () => {
  it.each([
    compose(`resource == ${DEPLOYMENT})`),
    `@unconfined ${compose('resource in Group::"apps")')}`,
    compose(`resource in Group::"apps") when { resource == ${DEPLOYMENT} }`),
    when(`resource in [${SERVICE}, ${DEPLOYMENT}]`),
    when(`[${SERVICE}, ${DEPLOYMENT}].contains(resource)`),
    when(`context.target == "composite" || resource == ${DEPLOYMENT}`),
    when(
      `if resource == ${SERVICE} then true else if resource == ${DEPLOYMENT} then ${OWN_NAMESPACE} else false`,
    ),
    compose(`resource) unless { resource != ${DEPLOYMENT} }`),
    `permit (principal, action, resource == ${DEPLOYMENT});`,
    `@unconfined ${compose()}`,
    `@unconfined("trusted team") ${when('principal.namespace == "team-a"')}`,
  ])("lifts the default: %s", async (rules) => {
    expect(await refusal(namespacedXr, addsDeployment, { rules })).toBe("");
  });

  it.each([
    compose(),
    compose("resource is Kind)"),
    compose('resource in Group::"apps")'),
    compose('resource is Kind in Group::"apps")'),
    when(`resource in Group::"apps" && ${OWN_NAMESPACE}`),
    when(`resource in Group::"apps" || resource == ${SERVICE}`),
    when(OWN_NAMESPACE),
    when(`resource != ${SERVICE}`),
    when(`resource == ${SERVICE} || ${OWN_NAMESPACE}`),
    when(
      `if resource == ${DEPLOYMENT} then principal.namespace != "team-c" else true`,
    ),
    compose(
      `resource) unless { resource == ${DEPLOYMENT} && principal.namespace == "team-c" }`,
    ),
    compose() +
      rule(
        "forbid",
        "composeResource",
        `resource == ${DEPLOYMENT}) when { principal.namespace == "team-c" }`,
      ),
    compose() +
      compose(
        `resource == ${DEPLOYMENT}) when { principal.namespace == "team-b" }`,
      ),
    `${compose()} @unconfined ${when('principal.namespace == "team-b"')}`,
    read(`resource == ${DEPLOYMENT})`),
    `@unconfined ${read()}`,
    `@unconfined("false") ${compose()}`,
    `// @unconfined\n@id("unconfined") ${compose()}`,
    `@id("a") ${compose()} @id("a") ${compose(`resource == ${DEPLOYMENT}) when { context.name == "b" }`)}`,
  ])("does not lift it: %s", async (rules) => {
    expect(await refusal(namespacedXr, addsDeployment, { rules })).toContain(
      NO_WRITES,
    );
  });

  it("lifts it only for the resources that it matches", async () => {
    const rules =
      compose() +
      compose(`resource == ${DEPLOYMENT}) when { context.name == "a" }`);
    const both = {
      desired: { resources: { a: deployment(), b: deployment() } },
    };

    expect(await refusal(namespacedXr, addsDeployment, { rules })).toBe("");
    expect(await refusal(namespacedXr, both, { rules })).toContain('"b" (add)');
  });

  it("lifts it after more matching rules than a decision lists", async () => {
    const rules = compose().repeat(40) + compose(`resource == ${DEPLOYMENT})`);

    expect(await refusal(namespacedXr, addsDeployment, { rules })).toBe("");
  });

  it("keeps its exception for another spelling of the kind", async () => {
    const rules =
      `${compose()} @unconfined ` +
      compose(
        'resource in Group::"core") unless { resource == Kind::"core/Secret" }',
      );
    const adding = (kind: string) =>
      refusal(namespacedXr, composing(object("v1", kind)), { rules });

    expect(await adding("Service")).toBe("");
    for (const kind of ["Secret", "secret", "SecretList"])
      expect(await adding(kind)).toContain(NO_WRITES);
  });

  it("does not override the operator policy", async () => {
    const rules = `@unconfined ${compose(`resource == ${DEPLOYMENT})`)}`;
    const operator = compose(`resource == ${SERVICE})`);

    expect(
      await refusal(namespacedXr, addsDeployment, { rules, operator }),
    ).toContain("the operator policy (--sandbox-policy-file) does not permit");
  });

  it("lets a module read only the kind that it names", async () => {
    const rules = read() + read('resource == Kind::"core/ConfigMap")');

    expect(await refusal(namespacedXr, requiring("ConfigMap"), { rules })).toBe(
      "",
    );
    expect(
      await refusal(namespacedXr, requiring("Secret"), { rules }),
    ).toContain(NO_READS);
  });
});

describe("a permit in the operator policy", () => {
  it("does not lift the default by naming a kind", async () => {
    const operator = compose(`resource == ${DEPLOYMENT})`);

    expect(await refusal(namespacedXr, addsDeployment, { operator })).toContain(
      NO_WRITES,
    );
  });

  it("lifts it with @unconfined, for the teams that it matches", async () => {
    const trusting = (team: string) => ({
      operator: `${read()} @unconfined ${read(`resource) when { principal.namespace == "${team}" }`)}`,
    });
    const response = requiring("Secret", "crossplane-system");

    expect(await refusal(namespacedXr, response, trusting("team-a"))).toBe("");
    expect(await refusal(namespacedXr, response, trusting("team-b"))).toContain(
      NO_READS,
    );
  });

  it("does not override the compositionPolicy", async () => {
    const policies = {
      operator: `@unconfined ${compose()}`,
      rules: compose(`resource == ${SERVICE})`),
    };

    expect(await refusal(namespacedXr, addsDeployment, policies)).toContain(
      "the compositionPolicy does not permit (composeResource)",
    );
  });
});

describe("a refusal's remedy", () => {
  const remedyIn = (message: string) =>
    message.slice(message.indexOf("permit (principal"));

  it("names the kind, and gives the rules", async () => {
    expect(await refusal(namespacedXr, addsDeployment)).toBe(
      `composed apps/Deployment "a" (add), which the compositionPolicy does not permit by kind (composeResource): Crossplane would apply it with its own permissions, and if the kind is cluster-scoped, no namespace limits it; if that is safe for every tenant, add this to the compositionPolicy: ${compose(`resource == ${DEPLOYMENT}) when { context.change == "add" && ${OWN_NAMESPACE} }`)} ${when('context.change != "add" || resource == Kind::"core/ConfigMap"')}`,
    );
  });

  it.each([
    { name: "a namespaced XR", xr: namespacedXr, metadata: {} },
    { name: "a claim", xr: claimedXr, metadata: { namespace: "team-a" } },
    {
      name: "a claim's nested XR",
      xr: nestedXr,
      metadata: { namespace: "team-a" },
    },
    { name: "a claim's cluster-scoped resource", xr: claimedXr, metadata: {} },
  ])(
    "works for $name that also sets its status, and allows no other kind",
    async ({ xr, metadata }) => {
      const adding = (a) => ({
        desired: { composite: status, resources: { a } },
      });
      const rules = remedyIn(await refusal(xr, adding(deployment(metadata))));

      expect(await refusal(xr, adding(deployment(metadata)), { rules })).toBe(
        "",
      );
      expect(
        await refusal(xr, adding(object("v1", "Secret", metadata)), { rules }),
      ).toContain("(composeResource)");
    },
  );

  it("keeps what the default allows", async () => {
    const rules = remedyIn(await refusal(namespacedXr, addsDeployment));

    expect(await refusal(namespacedXr, composing(configMap()), { rules })).toBe(
      "",
    );
  });

  it("permits only the change that was refused, and warns of an unsafe kind", async () => {
    const release = (annotations) =>
      composing(
        object("helm.m.crossplane.io/v1beta1", "Release", { annotations }),
      );
    const earlier = release({});
    const message = await refusal(namespacedXr, release({ a: "b" }), earlier);
    const rules = remedyIn(message);

    expect(message).toContain("this kind reaches other namespaces");
    expect(
      await refusal(namespacedXr, release({ a: "b" }), { rules, ...earlier }),
    ).toBe("");
    expect(await refusal(namespacedXr, earlier, { rules })).toContain(
      '"a" (add)',
    );
  });

  it("does not widen the step's own rules", async () => {
    const message = await refusal(namespacedXr, addsDeployment, {
      rules: when(OWN_NAMESPACE),
    });

    expect(remedyIn(message)).toBe(
      compose(
        `resource == ${DEPLOYMENT}) when { context.change == "add" && ${OWN_NAMESPACE} }`,
      ),
    );
  });

  it("keeps each team that shares a nested XR's Composition in its own namespace", async () => {
    const rules = remedyIn(
      await refusal(nestedXr, requiring("ConfigMap", "team-a")),
    );
    const reads = (xr, namespace: string) =>
      refusal(xr, requiring("ConfigMap", namespace), { rules });

    expect(await reads(nestedXr, "team-a")).toBe("");
    expect(await reads(labelled(nestedXr, "team-b"), "team-b")).toBe("");
    expect(await reads(nestedXr, "team-b")).toContain("(requireResource)");
    // A tenant writes the labels of a namespaced XR.
    expect(await reads(labelled(namespacedXr, "team-b"), "team-b")).toContain(
      "(requireResource)",
    );
  });

  it("says when Crossplane may ignore a selector's namespace", async () => {
    const extraResources = { a: selector("ConfigMap", "team-a") };

    expect(
      await refusal(
        namespacedXr,
        { requirements: { extraResources } },
        { capabilities: [] },
      ),
    ).toContain("use requirements.resources");
  });

  it.each([
    object("v1", 'A"); @unconfined permit (principal, action, resource); //'),
    configMap({ namespace: 'a" || true || "' }),
  ])("has no rule that a tenant could write", async (a) => {
    const message = await refusal(claimedXr, composing(a));

    expect(message).toMatch(/add a permit [^;]* docs\/tenants\.md\)?$/u);
  });
});

describe("under the restricted profile", () => {
  const input = { profile: "restricted" };
  const adding = (a) => ({ desired: { resources: { "hook-a": a } } });
  const ANY_ADDITION = when('context.change == "add"');

  it("adding a kind needs a permit that names it", async () => {
    const provider = adding(object("pkg.crossplane.io/v1", "Provider"));
    const rules = ANY_ADDITION + compose(`resource == ${DEPLOYMENT})`);

    expect(await refusal(namespacedXr, provider, { input, rules })).toContain(
      NO_WRITES,
    );
    expect(
      await refusal(namespacedXr, adding(deployment()), { input, rules }),
    ).toBe("");
  });

  it("a claim needs such a permit for a ConfigMap too", async () => {
    const response = adding(configMap({ namespace: "team-a" }));

    expect(
      await refusal(claimedXr, response, { input, rules: ANY_ADDITION }),
    ).toContain(NO_WRITES);
  });

  it("requiring a resource needs one, but a schema does not", async () => {
    const schemas = { a: { apiVersion: "v1", kind: "Secret" } };
    const policies = { input, rules: read() };

    expect(
      await refusal(namespacedXr, requiring("Secret", "team-a"), policies),
    ).toContain(NO_READS);
    expect(
      await refusal(namespacedXr, { requirements: { schemas } }, policies),
    ).toBe("");
  });

  it("an open permit still lets a claim's hook label an earlier step's resource", async () => {
    const changed = composing(deployment({ labels: { team: "a" } }));
    const rules = when('context.change == "modify"');

    expect(
      await refusal(claimedXr, changed, { input, rules, ...addsDeployment }),
    ).toBe("");
  });
});
