/** An egress `permit` may select hosts and paths, but not exclude them. */
import * as fc from "fast-check";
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
const forbid = (conditions: string) => `forbid (${EGRESS}) ${conditions};`;
const forbidIn = (error: string) => error.slice(error.indexOf("forbid ("));
const ADMIN = 'context.path like "/admin*"';
const ROOT = 'context.path == "/"';
const VAULT = 'HostPattern::"vault.example.com"';
const REFUSAL = /^rule "policy0": a permit for egress may select/u;

describe("an exception for a host or path", () => {
  it.each([
    permit(`unless { ${ADMIN} }`),
    permit(`when { !(${ADMIN}) }`),
    permit(`when { context.method == "GET" && context.path != "/admin" }`),
    permit(`when { if ${ADMIN} then false else true }`),
    permit(
      `when { if resource == ${VAULT} then false else if ${ADMIN} then true else false }`,
    ),
    permit(`when { (${ADMIN}) == false }`),
    permit(`when { [${ADMIN}].contains(false) }`),
    permit(`unless { ${ADMIN} && context.port > 8000 && context.port < 9000 }`),
    permit(`unless { context.path == "" || ${ADMIN} }`),
    permit(`unless { ["", "/admin"].contains(context.path) }`),
    permit(`unless { ["", principal.namespace].contains(context.path) }`),
    permit(`unless { context.path like "/*" }`),
    permit(`unless { context["path"] like "/users/*/keys" }`),
    permit(`unless { { all: context }.all.path == "/admin" }`),
    permit(
      `when { context != { method: "GET", path: "/admin", scheme: "https", port: 443 } }`,
    ),
    permit(`unless { resource == ${VAULT} }`),
    permit(`unless { resource in [${VAULT}] } unless { ${ADMIN} }`),
    permit(`unless { resource is HostPattern in ${VAULT} }`),
    permit(`unless { resource in HostPattern::"*.internal.example.com" }`),
    permit(`when { resource.host != "vault.example.com" }`),
    permit(`when { resource.host != principal.namespace }`),
    permit(`unless { resource.host like "*internal*" }`),
    permit('unless { resource.host == "*.internal.example.com" }'),
    permit('unless { resource.host like "\\*.internal.*" }'),
    permit(`unless { context.path == "" && resource == ${VAULT} }`),
    `permit (principal, action, resource) unless { resource in ${VAULT} };`,
    `permit (${EGRESS} == HostPattern::"*.example.com") unless { ${ADMIN} };`,
    permit(
      `when { resource == HostPattern::"*.example.com" || resource == ${VAULT} } unless { ${ADMIN} }`,
    ),
    permit(
      `when { [HostPattern::"*.example.com", ${VAULT}].contains(resource) } unless { ${ADMIN} }`,
    ),
    // A manifest without a prefix gets around these.
    permit(`unless { ${ROOT} }`),
    permit('when { context.path != "/" }'),
    permit('unless { ["/"].contains(context.path) }'),
    permit('unless { ["/"].containsAny([context.path]) }'),
    permit(`when { if ${ROOT} then false else true }`),
    permit(`unless { ${ROOT} && context.method == "GET" }`),
    permit(
      `unless { ${ROOT} } unless { context.path == "" && context.method != "GET" }`,
    ),
    // These are redundant.
    permit(`unless { ${ADMIN} }`) + forbid(`when { ${ADMIN} }`),
    permit(`when { context.path like "/v1/*" } unless { ${ADMIN} }`),
  ])("is refused with a forbid that loads: %s", async (policy) => {
    for (const layer of ["operator", "composition"]) {
      const error = await errorOf(policy, layer);

      expect(error).toMatch(REFUSAL);
      expect(await errorOf(permit("") + forbidIn(error), layer)).toBeNull();
    }
  });

  it("gets a forbid that keeps the permit's other conditions", async () => {
    const policy = permit(
      `when { principal.namespace == "a" && resource != ${VAULT} }`,
    );

    expect(forbidIn(await errorOf(policy))).toBe(
      `forbid (${EGRESS}) when { resource in HostPattern::"example.com" } when { principal.namespace == "a" } when { resource == ${VAULT} };`,
    );
  });

  it("is told to split a condition that also selects hosts", async () => {
    const mixed = `when { !(${ADMIN}) || resource == ${VAULT} }`;

    expect(await errorOf(permit(mixed))).toContain("split it");
    expect(await errorOf(permit(`unless { ${ADMIN} }`))).not.toContain("split");
  });

  it("is named if its forbid is too deep to print, as is a permit for sources", async () => {
    const names = Array.from({ length: 70 }, (_, at) => `h${at}.example.com`);
    const hosts = names.map((name) => `resource.host == "${name}"`);
    const pulls = names.map(
      (name) =>
        `permit (principal, action == Action::"pullModule", resource in Repository::"${name}");`,
    );

    expect(await errorOf(permit(`unless { ${hosts.join(" || ")} }`))).toMatch(
      REFUSAL,
    );
    expect(await errorOf(pulls.join(""))).toMatch(
      /^rule "policy0" .*: forbid/u,
    );
  });

  it("is found after any number of sound rules, and each such rule is named", async () => {
    const sound = permit("") + forbid(`when { ${ADMIN} }`);
    const named = (id) => `@id("${id}") ${permit(`unless { ${ADMIN} }`)}`;
    const pull = `@id("d") permit (principal, action == Action::"pullModule", resource in Repository::"ghcr.io/a");`;

    expect(
      await errorOf(sound.repeat(200) + [..."abc"].map(named).join("") + pull),
    ).toMatch(/^rule "d": .*; rule "a" \(likewise "b", "c"\): a permit for/u);
  });
});

it.each([
  permit('unless { context.method == "DELETE" || principal.namespace == "b" }'),
  permit("unless { context.port > 8000 && context.port < 9000 }"),
  permit('unless { context.path == "" }'),
  permit('when { context.path != "" && "/" != context.path }'),
  permit('unless { ["", "/"].contains(context.path) }'),
  permit(`unless { context.path == "" || ${ROOT} }`),
  permit(
    `unless { context.method != "GET" && (${ROOT} || context.path == "") }`,
  ),
  permit(`when { ${ROOT} }`),
  permit('unless { resource.host like "\\*.*" }'),
  permit('when { !(resource.host like "\\**") }'),
  permit('unless { context.path == "" && context.method != "GET" }'),
  permit(`when { ${ADMIN} || resource == ${VAULT} }`),
  permit(`unless { context.path != "/v1" }`),
  permit(
    `when { if principal.namespace == "a" then ${ADMIN} else resource == ${VAULT} }`,
  ),
  permit("") + forbid(`unless { ${ADMIN} || resource == ${VAULT} }`),
  'permit (principal, action, resource) unless { resource == Kind::"core/Secret" || resource is HostPattern };',
  `permit (principal, action in [Action::"grantEgress", Action::"requireResource"], resource)
    unless { context has labels && context.labels has host && context.labels.host == "a" };`,
])("a permit that excludes no host or path loads: %s", async (policy) => {
  expect(await errorOf(policy)).toBeNull();
});

describe("generated policies", () => {
  const PRINCIPAL = { namespace: "a", xrKind: "XApp", claimKind: "" };
  /** Each has its Cedar text, and its value for a manifest's rule or a request. */
  const TESTS = [
    [ADMIN, ({ path }) => path.startsWith("/admin")],
    ['context.path like "/v1*"', ({ path }) => path.startsWith("/v1")],
    [`resource == ${VAULT}`, ({ host }) => host === "vault.example.com"],
    ['resource.host like "api.*"', ({ host }) => host.startsWith("api.")],
    [ROOT, ({ path }) => path === "/"],
    ['context.method == "GET"', ({ method }) => method === "GET"],
    ["context.port > 8000", ({ port }) => port > 8000],
    ['context.path == ""', ({ path }) => path === ""],
    ['resource.host like "\\*.*"', ({ host }) => host.startsWith("*.")],
  ];
  /** Every manifest's rule, with each request that it covers. */
  const CALLS = [...callsOf()];

  function* callsOf() {
    for (const host of ["vault.example.com", "api.example.com"])
      for (const path of ["/admin/keys", "/v1/prices", "/"])
        for (const granted of [host, "*.example.com"])
          for (const prefix of ["", path])
            for (const [method, port] of [
              ["GET", 443],
              ["POST", 8443],
            ])
              yield {
                rule: { host: granted, path: prefix, method, port },
                sent: { host, path },
              };
  }

  /**
   * `meant` is what the author expects: the manifest's rule passes the selections, and neither that
   * nor the request matches an exception.
   */
  const leaf = ([text, matches]) => ({
    text,
    meant: ({ rule, sent }, isException) =>
      matches(rule) || (isException && matches({ ...rule, ...sent })),
  });
  const not = (a) => ({
    text: `!(${a.text})`,
    meant: (call, isException) => !a.meant(call, !isException),
  });
  const and = (a, b) => ({
    text: `(${a.text} && ${b.text})`,
    meant: (...args) => a.meant(...args) && b.meant(...args),
  });
  const or = (a, b) => ({
    ...not(and(not(a), not(b))),
    text: `(${a.text} || ${b.text})`,
  });
  const isFalse = (a) => ({ ...not(a), text: `((${a.text}) == false)` });
  const choice = (test, a, b) => ({
    ...or(and(test, a), and(not(test), b)),
    text: `(if ${test.text} then ${a.text} else ${b.text})`,
  });
  const { condition } = fc.letrec((tie) => {
    const combined = (combine) =>
      fc
        .tuple(...Array(combine.length).fill(tie("condition")))
        .map((operands) => combine(...operands));
    return {
      condition: fc.oneof(
        { maxDepth: 2 },
        { arbitrary: fc.constantFrom(...TESTS).map(leaf), weight: 4 },
        ...[not, and, or, isFalse, choice].map(combined),
      ),
    };
  });

  async function isSent(policy, { rule, sent }) {
    const request = { action: "grantEgress", scheme: "https", ...rule };
    const allows = async (one) =>
      (await engine.decide(policy, PRINCIPAL, one)).allowed;
    return (await allows(request)) && (await allows({ ...request, sent }));
  }

  it("one that loads sends no request that an exception excludes", async () => {
    const seen = { refused: 0, sent: 0 };
    const conditions = await fc.sample(fc.tuple(condition, condition), {
      seed: 154,
      numRuns: 300,
    });

    for (const [when, unless] of conditions) {
      const text = permit(`when { ${when.text} } unless { ${unless.text} }`);
      const { kind, policy } = await engine.compile(text, "operator");
      if (kind === "error") seen.refused += 1;
      for (const call of kind === "error" ? [] : CALLS) {
        if (!(await isSent(policy, call))) continue;
        seen.sent += 1;
        expect(
          and(when, not(unless)).meant(call, false),
          `${text} ${JSON.stringify(call)}`,
        ).toBe(true);
      }
    }

    expect(seen.refused).toBeGreaterThan(50);
    expect(seen.sent).toBeGreaterThan(200);
  });

  it("the printed forbid for the root excludes only that path", async () => {
    const error = await errorOf(permit(`unless { ${ROOT} }`));
    const { policy } = await engine.compile(permit("") + forbidIn(error));

    for (const call of CALLS)
      expect(await isSent(policy, call), JSON.stringify(call)).toBe(
        call.sent.path !== "/",
      );
  });

  it("the printed forbid excludes the request under any manifest", async () => {
    const narrowing = TESTS.slice(-2).map(([text]) => text);
    for (const [text, matches] of TESTS.slice(0, 4)) {
      const error = await errorOf(
        permit(`unless { ${[...narrowing, text].join(" || ")} }`),
      );
      const { policy } = await engine.compile(permit("") + forbidIn(error));

      for (const call of CALLS)
        expect(await isSent(policy, call), JSON.stringify([text, call])).toBe(
          !matches(call.sent),
        );
    }
  });
});
