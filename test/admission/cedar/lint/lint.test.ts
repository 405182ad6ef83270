import { afterAll, describe, expect, it } from "vitest";

import { policyWarnings } from "../../../../src/admission/policy/warnings.js";
import { createTestPolicyEngine } from "../../../support/policy-engine.js";

const engine = createTestPolicyEngine();
afterAll(() => engine.close());

async function warningsOf(text, isDefaultDeny = false) {
  const result = await engine.compile(text);
  if (result.kind === "error") throw new Error(result.message);
  return policyWarnings(result.policy, "composition", isDefaultDeny);
}

const on = (scope) => `forbid (principal, action, resource ${scope});`;
const when = (condition, action = "composeResource") =>
  `forbid (principal, action == Action::"${action}", resource) when { ${condition} };`;
const general = (conditions) =>
  `forbid (principal, action, resource) ${conditions};`;
const TEAM = general('when { principal.namespace == "team-a" }');

describe("admission/cedar/lint", () => {
  // prettier-ignore
  it.each([
    [on('== Credential::"prod-*"'), /"prod-\*" never matches.*list the credentials/u],
    [on('== Condition::"Hook*"'), "resource.type with the like operator"],
    [on('in ContextKey::"example.org/*"'), "resource.key with the like operator"],
    [on('== Kind::"core/Secret*"'), 'resource in Group::"core"'],
    [on('== Kind::"core/secrets"'), 'Kind::"core/secrets" never matches: write Kind::"core/Secret"'],
    [on('== Kind::"core/Deployment"'), 'write Kind::"apps/Deployment"'],
    [on('== Kind::"networking.k8s.io/NetworkPolicies"'), '/NetworkPolicy"'],
    [on('== Kind::"networking.k8s.io/ingresses"'), '/Ingress"'],
    [on('== Kind::"s3.aws.upbound.io/buckets"'), "not a plural"],
    [on('== Kind::"core/cm"'), "short name"],
    [on('in Group::"rbac"'), "a whole API group"],
    [on('== Repository::"ghcr.io"'), "write in instead of =="],
    [when('resource == HostPattern::"*.example.com"', "grantEgress"), "write in instead of =="],
    [when('principal.namespace == "team-*"'), /"team-\*" never matches principal.namespace.*like/u],
    [when('"X*" != principal.xrKind'), '"X*" never matches principal.xrKind'],
    [when('["a", "b-*"].contains(context.name)'), '"b-*" never matches context.name'],
    [when('context.keys.containsAny(["AWS_*"])', "setEnv"), "list the keys"],
    [when('context has labels.team && context.labels.team == "*"', "requireResource"), "context.labels.team"],
    [when('principal.namespace like "team-.*"'), "only lower-case letters"],
    [when('principal.xrKind == "xbuckets"'), "expected a kind"],
    [when('principal.composition like "prod-*"'), "always empty"],
    [when('context.change == "delete"'), "add, modify, remove"],
    [when('context.method == "post"', "grantEgress"), "GET, HEAD, POST"],
    [when('resource.host == "https://example.com"', "grantEgress"), "without scheme"],
    ['permit (principal, action == Action::"composeResource", resource == Kind::"core/secret");', "core/Secret"],
    [TEAM, /"policy0" is a forbid for every action.*add a permit/u],
    [on('== Kind::"core/Secret"') + TEAM, '"policy1" is a forbid for every action'],
    [general('unless { action == Action::"pullModule" }'), "does not restrict what a module composes"],
    [general('unless { resource == Credential::"a" }'), "does not restrict what a module composes"],
  ])("warns about %s", async (policy, want) => {
    const warnings = await warningsOf(policy);

    expect(warnings).toHaveLength(1);
    expect(warnings[0]).toMatch(want);
  });

  it.each([
    on('== Kind::"core/secret"'),
    on('== Kind::"core/Endpoints"'),
    on('== Kind::"cache.example.org/Redis"'),
    on('== Kind::"secretsmanager.aws.upbound.io/Secret"'),
    on('== Credential::"prod"'),
    on('in HostPattern::"*.example.com"'),
    on('in Repository::"ghcr.io"'),
    when('resource.host == "*.example.com"', "grantEgress"),
    when('principal.namespace like "team-*" || principal.claimKind == ""'),
    when(
      '{ "like": "*", contains: "*" } == { "like": context.name, contains: "" }',
    ),
    general('when { action in [Action::"setEnv", Action::"grantEgress"] }'),
    general('when { resource has host && resource.host like "*.internal" }'),
    general('when { resource is Kind && principal.namespace == "a" }'),
    `${TEAM} permit (principal, action == Action::"composeResource", resource);`,
    'permit (principal, action == Action::"grantEgress", resource == HostPattern::"*.example.com");',
  ])("does not warn about %s", async (policy) => {
    expect(await warningsOf(policy)).toEqual([]);
  });

  it("does not warn about a forbid for every action under the restricted profile", async () => {
    expect(await warningsOf(TEAM, true)).toEqual([]);
  });
});
