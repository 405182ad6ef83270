/** An exception in a `permit` for egress either holds, or the policy is refused. */
import { afterAll, describe, expect, it } from "vitest";

import { createTestPolicyEngine } from "../../../support/policy-engine.js";

const engine = createTestPolicyEngine();
afterAll(() => engine.close());

async function errorOf(text: string, layer = "operator") {
  const result = await engine.compile(text, layer);
  return result.kind === "error" ? result.message : null;
}

const EGRESS = 'principal, action == Action::"grantEgress", resource';
const permit = (conditions: string) =>
  `permit (${EGRESS} in HostPattern::"example.com") ${conditions};`;
const permitAny = (conditions: string) => `permit (${EGRESS}) ${conditions};`;
const forbid = (conditions: string) => `forbid (${EGRESS}) ${conditions};`;
const ADMIN = 'context.path like "/admin*"';
const VAULT = 'HostPattern::"vault.example.com"';

describe("an exception that a wider manifest gets around", () => {
  it.each([
    permit(`unless { ${ADMIN} }`),
    permit(`when { !(${ADMIN}) }`),
    permit(`when { context.method == "GET" && context.path != "/admin" }`),
    permit(`when { if ${ADMIN} then false else true }`),
    permit(`unless { ${ADMIN} && context.method == "DELETE" }`),
    permit(
      `unless { context.path == "" || context.path == "/" || context.path like "/v1/admin*" }`,
    ),
    permit(`unless { ["/admin", "/debug"].contains(context.path) }`),
    permit(
      `when { context.path like "/v1*" } unless { context.path like "/v1/keys*" }`,
    ),
    permit(
      `when { context.path == "/v1" } unless { context.path like "*/keys" }`,
    ),
    permit(`unless { context.path like "/users/*/keys" }`),
    permit(`unless { resource == ${VAULT} }`),
    permit(`unless { resource in [${VAULT}] } unless { ${ADMIN} }`),
    permit(`unless { resource in HostPattern::"*.internal.example.com" }`),
    permit(`when { resource.host != "vault.example.com" }`),
    permit(`unless { resource.host like "admin.*" }`),
    permit(`unless { resource.host like "*internal*" }`),
    permitAny(`unless { resource in HostPattern::"example.org" }`),
    `permit (principal, action, resource) unless { resource in ${VAULT} };`,
    permit(`unless { ${ADMIN} }`) +
      forbid('when { context.method == "DELETE" }'),
    permit(`unless { ${ADMIN} }`) +
      forbid('when { context.path like "/debug*" }'),
    permit(`unless { ${ADMIN} }`) +
      forbid(`when { resource in HostPattern::"example.org" && ${ADMIN} }`),
    permit(`unless { ${ADMIN} }`) +
      forbid(`when { context.method == "DELETE" && ${ADMIN} }`),
    permit(`unless { resource == ${VAULT} }`) +
      forbid(`when { principal.namespace == "c" && resource == ${VAULT} }`),
    permitAny(
      `when { resource in [HostPattern::"api.example.com", ${VAULT}] } unless { ${ADMIN} }`,
    ) + forbid(`when { resource.host == "api.example.com" && ${ADMIN} }`),
    permit('unless { resource.host == "*.internal.example.com" }'),
    permit(
      `when { principal.namespace like "team-*" && context.port == 8443 && context.scheme == "http" } unless { ${ADMIN} }`,
    ),
    `permit (${EGRESS} == HostPattern::"*.example.com") unless { ${ADMIN} };`,
  ])(
    "is refused, and loads with the forbid of the message: %s",
    async (policy) => {
      for (const layer of ["operator", "composition"]) {
        const error = await errorOf(policy, layer);

        expect(error).toMatch(/^rule "policy0": its exception does not hold/u);
        expect(
          await errorOf(policy + error.slice(error.indexOf("forbid (")), layer),
        ).toBeNull();
      }
    },
  );

  it("gets a forbid that keeps the permit's other conditions", async () => {
    const policy = permit(
      `when { principal.namespace == "a" && resource != ${VAULT} }`,
    );

    expect(await errorOf(policy)).toBe(
      `rule "policy0": its exception does not hold, because a manifest with the hostPattern "*.example.com" still reaches "vault.example.com": move the exception to a forbid, which applies to each request: forbid (${EGRESS}) when { resource in HostPattern::"example.com" } when { principal.namespace == "a" } when { resource == ${VAULT} };`,
    );
  });
});

it.each([
  permit('unless { context.method == "DELETE" || principal.namespace == "b" }'),
  permit('unless { context.path == "" }'),
  permit('when { context.path != "" && context.path != "/" }'),
  permit('unless { resource.host like "\\*.*" }'),
  permit('unless { resource.host == "*.example.com" }'),
  permit(`unless { resource.host like "\\*.*" || resource == ${VAULT} }`),
  permit(`unless { context.path == "" || context.path == "/" || ${ADMIN} }`),
  permit(`when { context.path like "/v1/*" } unless { ${ADMIN} }`),
  permit('unless { resource.host == "example.com" }'),
  permit('unless { resource in HostPattern::"example.org" }'),
  permit(
    `when { if resource.host == "api.example.com" then context.path like "/v1*" else false }`,
  ),
  permitAny(
    `when { ["api.example.com", "vault.example.com"].contains(resource.host) } unless { resource == ${VAULT} && context.method != "GET" }`,
  ),
  permitAny(
    'unless { resource.host == "10.0.0.1" || resource.host like "192.168.*" || resource.host == "localhost" }',
  ),
  permitAny('unless { resource.host like "*.internal" }'),
  permit(`unless { ${ADMIN} }`) + forbid(`when { ${ADMIN} }`),
  permit(`unless { ${ADMIN} }`) +
    forbid('unless { context.path like "/v1/*" }'),
  permit(`unless { resource == ${VAULT} }`) +
    `forbid (principal, action, resource in ${VAULT});`,
  permit(`unless { ${ADMIN} }`) +
    forbid('when { context.path == "" || context.path == "/" }'),
  permit(`unless { resource == ${VAULT} }`) +
    forbid('when { resource.host like "\\*.*" }'),
  permit(
    'when { if context.path like "/upload*" then ["GET", "POST"].contains(context.method) else context.method == "GET" }',
  ),
  permit(`when { context.method == "GET" } unless { ${ADMIN} }`) +
    permit(`when { ${ADMIN} }`),
  permit(`when { context.path == "/v1" } unless { ${ADMIN} }`),
  permit(`unless { resource == ${VAULT} }`) +
    permit('when { principal.namespace == "platform" }') +
    forbid(
      `when { resource == ${VAULT} } unless { principal.namespace == "platform" }`,
    ),
])("an exception that holds loads: %s", async (policy) => {
  expect(await errorOf(policy)).toBeNull();
});
