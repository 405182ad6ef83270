import { beforeAll, describe, expect, it } from "vitest";

import { type Cedar, loadCedar } from "../../../src/admission/cedar/cedar.js";
import { validatePolicy } from "../../../src/admission/cedar/validation.js";

let cedar: Cedar;
beforeAll(async () => {
  ({ cedar } = await loadCedar());
});

describe("admission/cedar/validation", () => {
  describe("valid policies", () => {
    it.each([
      { name: "an empty policy", text: "", rules: 0 },
      {
        name: "comments only",
        text: "// nothing\n// at all",
        rules: 0,
      },
      {
        name: "a rule with an unconstrained action",
        text: "permit (principal, action, resource);",
        rules: 1,
      },
      {
        name: "a rule with an unconstrained action that reads the principal",
        text: 'permit (principal, action, resource) when { principal.namespace == "a" && principal.xrKind == "X" };',
        rules: 1,
      },
      {
        name: "CRLF",
        text: "// a\r\npermit (principal, action, resource)\r\nwhen { true };\r\n",
        rules: 1,
      },
      {
        name: "annotations",
        text: '@id("a") @note("b") permit (principal, action, resource);',
        rules: 1,
      },
      {
        name: "two rules with the same @id",
        text: '@id("a") permit (principal, action, resource);'.repeat(2),
        rules: 2,
      },
      {
        name: 'context.repository after a "has" test',
        text: 'permit (principal, action == Action::"spendCredential", resource) when { context has repository && context.repository in Repository::"ghcr.io" };',
        rules: 1,
      },
      {
        name: 'context.repository without a "has" test',
        text: 'permit (principal, action == Action::"spendCredential", resource) when { context.repository in Repository::"ghcr.io" };',
        rules: 1,
      },
      {
        name: "every capability and source attribute",
        text: `permit (principal, action == Action::"pullModule", resource)
            when { principal.namespace == "a" && principal.xrKind == "b" && principal.composition == "" };
          permit (principal, action == Action::"usePrivateTmp", resource == Capability::"privateTmp");
          permit (principal, action == Action::"setEnv", resource == Capability::"env")
            when { context.keys.contains("A") };
          permit (principal, action == Action::"grantEgress", resource)
            when { resource.host like "*.com" && context.method == "GET" && context.path like "/v1/*" && context.scheme == "https" && context.port == 443 };
          permit (principal == Module::"module", action == Action::"requireSignature", resource in Repository::"ghcr.io");
          permit (principal, action == Action::"dialAddress", resource == Module::"module")
            when { context.ip.isLoopback() };`,
        rules: 6,
      },
      {
        name: "a rule with an unconstrained action that tests the principal's type and reads its attributes",
        text: 'permit (principal is Request, action, resource) when { principal.namespace == "a" };',
        rules: 1,
      },
      {
        name: "a rule that never applies",
        text: 'permit (principal, action == Action::"pullModule", resource in HostPattern::"x");',
        rules: 1,
      },
    ])("accepts $name", ({ text, rules }) => {
      const validated = validatePolicy(cedar, text);

      expect(validated).toMatchObject({ kind: "ok" });
      expect(validated.kind === "ok" && validated.value.rules).toHaveLength(
        rules,
      );
    });
  });

  it("refuses more than 10,000 rules", () => {
    const text = "permit(principal,action,resource);".repeat(10_001);

    expect(validatePolicy(cedar, text)).toEqual({
      kind: "error",
      message: "expected at most 10000 rules, got 10001",
    });
  });

  describe("rules that never apply", () => {
    const impossible =
      "policy is impossible: the policy expression evaluates to false for all valid requests";

    it.each([
      {
        name: "warns about a forbid whose resource type does not match its action",
        text: '\nforbid (principal, action == Action::"setEnv", resource in Repository::"ghcr.io/a");',
        want: [
          "line 2: for policy `policy0`, unable to find an applicable action given the policy scope constraints",
          `line 2: for policy \`policy0\`, ${impossible}`,
        ],
      },
      {
        name: "warns about a condition that is always false",
        text: 'permit (principal, action == Action::"setEnv", resource) when { false };',
        want: [`line 1: for policy \`policy0\`, ${impossible}`],
      },
      {
        name: "does not warn about rules that test for context.repository",
        text: `permit (principal, action == Action::"spendCredential", resource) when { context has repository };
          permit (principal, action == Action::"spendCredential", resource) unless { context has repository };
          permit (principal, action == Action::"spendCredential", resource) when { context.repository in Repository::"ghcr.io/a" };`,
        want: [],
      },
    ])("$name", ({ text, want }) => {
      const validated = validatePolicy(cedar, text);

      expect(
        validated.kind === "ok" && [...validated.value.warnings].sort(),
      ).toEqual([...want].sort());
    });
  });

  it("returns the rules in text order", () => {
    const text = Array.from(
      { length: 12 },
      (_, i) => `@id("${i}") permit (principal, action, resource);`,
    ).join("");

    const validated = validatePolicy(cedar, text);

    expect(
      validated.kind === "ok" &&
        validated.value.rules.map(({ annotations }) => annotations?.["id"]),
    ).toEqual(Array.from({ length: 12 }, (_, i) => String(i)));
  });

  describe("invalid policies", () => {
    it.each([
      {
        name: "a syntax error",
        text: "permit (principal,\naction, resource)\n\n",
        want: "line 2: unexpected end of input (expected `;` or identifier)",
      },
      {
        name: "a variable that does not exist",
        text: "permit (principal, action, resource)\nwhen { nope == 1 };",
        want: "line 2: invalid variable: nope; the valid Cedar variables are `principal`, `action`, `resource`, and `context`; did you mean to enclose `nope` in quotes to make a string?",
      },
      {
        name: "an action that does not exist",
        text: '// é€𝄞\r\npermit (principal, action == Action::"pullModul", resource);',
        want: 'line 2: for policy `policy0`, unrecognized action `Action::"pullModul"`; did you mean `Action::"pullModule"`?',
      },
      {
        name: "an entity type that does not exist",
        text: 'permit (principal, action, resource in Repositry::"x");',
        want: "line 1: for policy `policy0`, unrecognized entity type `Repositry`; did you mean `Repository`?",
      },
      {
        name: "a User principal",
        text: 'permit (principal == User::"alice", action == Action::"setEnv", resource);',
        want: "line 1: for policy `policy0`, unrecognized entity type `User`; the principal is the composite resource, not a user: write `principal`, and in `when` what its namespace, xrKind or claimKind must be",
      },
      {
        name: "a capability that does not exist",
        text: 'permit (principal, action, resource == Capability::"tmp");',
        want: 'line 1: for policy `policy0`: entity `Capability::"tmp"` is of an enumerated entity type, but `"tmp"` is not declared as a valid eid; valid entity eids: "privateTmp", "env"',
      },
      {
        name: "an attribute of the principal that does not exist",
        text: 'permit (principal, action == Action::"setEnv", resource) when { principal.namespce == "a" };',
        want: "line 1: for policy `policy0`, attribute `namespce` on entity type `Request` not found; did you mean `namespace`?",
      },
      {
        name: "an unknown context attribute, next to a broad permit",
        text: 'permit (principal, action, resource);\nforbid (principal, action == Action::"setEnv", resource) when { context.nope == 1 };',
        want: 'line 2: for policy `policy1`, attribute `nope` in context for Action::"setEnv" not found; did you mean `keys`?',
      },
      {
        name: "a comparison of different types",
        text: 'permit (principal, action == Action::"grantEgress", resource) when { context.port == "443" };',
        want: "line 1: the types Long and String are not compatible; for policy `policy0`, both operands to a `==` expression must have compatible types. Types must be exactly equal to be compatible",
      },
      {
        name: "an invalid IP address",
        text: 'permit (principal, action == Action::"dialAddress", resource) when { context.ip.isInRange(ip("10.0.0")) };',
        want: 'line 1: for policy `policy0`, error during extension function argument validation: failed to parse as IP address: `"10.0.0"`; valid IP strings are IPv4/IPv6 addresses or CIDR ranges like `127.0.0.1`, `127.0.0.1/24`, or `ffee::/64`',
      },
      {
        name: "a policy with several errors, reporting the first",
        text: 'permit (principal, action == Action::"setEnv", resource) when { principal.namespce == "a" };\npermit (principal, action == Action::"b", resource);',
        want: "line 1: for policy `policy0`, attribute `namespce` on entity type `Request` not found; did you mean `namespace`?",
      },
      {
        name: "a byte order mark",
        text: "\ufeffpermit (principal, action, resource);",
        want: "line 1: invalid token \\u{feff}",
      },
      {
        name: "UTF-16 text",
        text: "\np\0e\0r\0m\0i\0t\0",
        want: "line 2: invalid token \\u{0}; this may be UTF-16, save it as UTF-8",
      },
      {
        name: "curly quotes",
        text: "permit (principal, action, resource)\nwhen { principal.namespace == “é” };",
        want: 'line 2: invalid token “; strings must use straight quotes (")',
      },
      {
        name: "a Markdown code fence",
        text: "```cedar\npermit (principal, action, resource);\n```\n",
        want: "line 1: invalid token `; remove the Markdown code fence",
      },
      {
        name: "a rule without a closing semicolon",
        text: "permit (principal, action, resource)\nwhen { true }\npermit (principal, action, resource);",
        want: "line 3: unexpected token `(` (expected `{`); the rule before may lack the `;` at its end",
      },
      {
        name: "a policy in JSON",
        text: '\n{"effect": "permit"}',
        want: "line 2: unexpected token `{` (expected `@` or identifier); this is JSON, expected rules in Cedar's own language",
      },
      {
        name: "an HTML page",
        text: "<!DOCTYPE html>",
        want: "line 1: unexpected token `<` (expected `@` or identifier); this is an HTML or XML page, expected rules in Cedar's own language",
      },
      {
        name: "a whole ConfigMap",
        text: "apiVersion: v1\ndata:\n  a.cedar: |\n    permit (principal, action, resource);",
        want: "line 3: invalid token |; this is a Kubernetes object, expected the rules alone",
      },
      {
        name: "a template with ?principal",
        text: "permit (principal, action, resource);\npermit (principal ==\n?principal, action, resource);",
        want: "line 3: failed to parse policy from string: expected a static policy, got a template containing the slot ?principal; try removing the template slot(s) from this policy",
      },
      {
        name: "a template with ?resource, omitting the line if a comment repeats it",
        text: "// permit (principal, action, resource in ?resource);\npermit (principal, action, resource in ?resource);",
        want: "failed to parse policy from string: expected a static policy, got a template containing the slot ?resource; try removing the template slot(s) from this policy",
      },
      {
        name: "a template slot in a condition",
        text: "permit (principal, action, resource) when { ?resource == resource };",
        want: "line 1: found template slot ?resource in a `when` clause; slots are currently unsupported in `when` clauses",
      },
    ])(
      "refuses $name, with Cedar's message and the line number",
      ({ text, want }) => {
        expect(validatePolicy(cedar, text)).toEqual({
          kind: "error",
          message: want,
        });
      },
    );

    it("always reports the same error for a rule with many errors", () => {
      const text = "permit (principal, action, resource) when { context.x };";
      const messages = Array.from({ length: 20 }, () =>
        validatePolicy(cedar, text),
      );

      expect(new Set(messages.map((m) => JSON.stringify(m))).size).toBe(1);
    });
  });
});
