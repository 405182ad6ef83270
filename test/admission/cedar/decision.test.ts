import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  decisionKey,
  decisionOf,
} from "../../../src/admission/cedar/decision.js";
import type { PolicyRule } from "../../../src/admission/cedar/rules/structure.js";
import type { AuthorizationRequest } from "../../../src/admission/cedar/actions.js";
import type {
  CompiledPolicy,
  Principal,
} from "../../../src/admission/cedar/policy.js";

const RULES: PolicyRule[] = [
  { id: "allow", effect: "permit" },
  { id: "deny", effect: "forbid" },
  { id: "policy2", effect: "permit" },
];

const PULL: AuthorizationRequest = { action: "pullModule", location: "a/b" };
const SIGNATURE: AuthorizationRequest = {
  action: "requireSignature",
  location: "a/b",
};

describe("admission/cedar/decision", () => {
  describe("decisionOf", () => {
    it.each([
      {
        name: "a permit matches",
        verdict: { allowed: true, deciding: [0], failed: [] },
        want: { allowed: true, rules: ["allow"] },
      },
      {
        name: "no rule matches",
        verdict: { allowed: false, deciding: [], failed: [] },
        want: { allowed: false, rules: [] },
      },
      {
        name: "a forbid matches",
        verdict: { allowed: false, deciding: [1], failed: [] },
        want: { allowed: false, rules: ["deny"] },
      },
      {
        name: "a permit matches and another permit errors",
        verdict: { allowed: true, deciding: [0], failed: [2] },
        want: { allowed: true, rules: ["allow", "policy2"] },
      },
      {
        name: "a permit matches and a forbid errors",
        verdict: { allowed: true, deciding: [0, 2], failed: [1] },
        want: { allowed: false, rules: ["allow", "policy2", "deny"] },
      },
      {
        name: "a permit matches and an unidentified rule errors",
        verdict: { allowed: true, deciding: [0], failed: [NaN] },
        want: { allowed: false, rules: ["allow"] },
      },
      {
        name: "a permit matches and a rule at an unknown position errors",
        verdict: { allowed: true, deciding: [0], failed: [3] },
        want: { allowed: false, rules: ["allow"] },
      },
    ])("returns allowed=$want.allowed when $name", ({ verdict, want }) => {
      expect(decisionOf(verdict, RULES, PULL)).toEqual(want);
    });

    it.each([
      {
        name: "a permit matches",
        verdict: { allowed: true, deciding: [0], failed: [] },
      },
      {
        name: "a permit errors",
        verdict: { allowed: false, deciding: [], failed: [2] },
      },
      {
        name: "a forbid errors",
        verdict: { allowed: true, deciding: [0], failed: [1] },
      },
      {
        name: "an unidentified rule errors",
        verdict: { allowed: false, deciding: [], failed: [NaN] },
      },
    ])("requires a signature when $name", ({ verdict }) => {
      const { allowed } = decisionOf(verdict, RULES, SIGNATURE);

      expect(allowed).toBe(true);
    });

    it.each([
      {
        name: "no rule matches",
        verdict: { allowed: false, deciding: [], failed: [] },
      },
      {
        name: "a forbid matches",
        verdict: { allowed: false, deciding: [1], failed: [] },
      },
    ])("requires no signature when $name", ({ verdict }) => {
      const { allowed } = decisionOf(verdict, RULES, SIGNATURE);

      expect(allowed).toBe(false);
    });

    it("lists at most 32 rule IDs", () => {
      const rules = Array.from({ length: 40 }, (_, i): PolicyRule => {
        return { id: `r${i}`, effect: "permit" };
      });
      const deciding = rules.map((_, i) => i);

      const decision = decisionOf(
        { allowed: true, deciding, failed: [] },
        rules,
        PULL,
      );

      expect(decision.rules).toHaveLength(32);
      expect(decision.rules[31]).toBe("r31");
    });

    it("returns a frozen decision, because callers share it", () => {
      const decision = decisionOf(
        { allowed: true, deciding: [0], failed: [] },
        RULES,
        PULL,
      );

      expect(Object.isFrozen(decision)).toBe(true);
      expect(Object.isFrozen(decision.rules)).toBe(true);
    });
  });

  describe("decisionKey", () => {
    const text = fc.constantFrom("", "a", "b", 'a","b', "null", "[", "\\");
    const request: fc.Arbitrary<AuthorizationRequest> = fc.oneof(
      fc.record({
        action: fc.constant("pullModule" as const),
        location: text,
      }),
      fc.record({
        action: fc.constant("spendCredential" as const),
        credential: text,
        repository: fc.option(text),
      }),
      fc.constant({ action: "usePrivateTmp" as const }),
      fc.record({
        action: fc.constant("setEnv" as const),
        keys: fc.array(text, { maxLength: 2 }),
      }),
      fc.record({
        action: fc.constant("grantEgress" as const),
        host: text,
        method: text,
        path: text,
        scheme: text,
        port: fc.constantFrom(80, 443),
      }),
    );
    const keyInputs = fc.tuple(
      fc.record({ hash: text }),
      fc.record({ namespace: text, xrKind: text, claimKind: text }),
      request,
    );

    it("is equal exactly when policy, principal and request are equal", async () => {
      await fc.assert(
        fc.property(keyInputs, keyInputs, (a, b) => {
          expect(keyOf(a) === keyOf(b)).toBe(
            JSON.stringify(a) === JSON.stringify(b),
          );
        }),
        { numRuns: 500 },
      );
    });

    it.each([
      { name: "the policy", other: { hash: "other" } },
      { name: "the namespace", other: { namespace: "other" } },
      { name: "the kind", other: { xrKind: "other" } },
      { name: "the claim's kind", other: { claimKind: "other" } },
      { name: "the host", other: { host: "other" } },
      { name: "the method", other: { method: "other" } },
      { name: "the path", other: { path: "other" } },
      { name: "the scheme", other: { scheme: "other" } },
      { name: "the port", other: { port: 1 } },
    ])("depends on $name", ({ other }) => {
      const all = {
        hash: "h",
        namespace: "n",
        xrKind: "k",
        claimKind: "c",
        host: "h",
        method: "m",
        path: "p",
        scheme: "s",
        port: 0,
        action: "grantEgress" as const,
      };
      const changed = { ...all, ...other };

      expect(keyOf([changed, changed, changed])).not.toBe(
        keyOf([all, all, all]),
      );
    });

    it("differs for principals that differ only in a new attribute", () => {
      const principal = { namespace: "n", xrKind: "k", claimKind: "c" };
      const [a, b] = ["a", "b"].map((added) =>
        keyOf([
          { hash: "h" },
          { ...principal, added },
          { action: "usePrivateTmp" },
        ]),
      );

      expect(a).not.toBe(b);
    });
  });
});

function keyOf([policy, principal, request]: readonly [
  Pick<CompiledPolicy, "hash">,
  Principal,
  AuthorizationRequest,
]): string {
  return decisionKey(policy as CompiledPolicy, principal, request);
}
