import { describe, expect, it } from "vitest";

import { configMap, object, type Response, useRefusals } from "./pipeline.js";

const refusalOf = useRefusals();

const compose = (apiVersion: string, kind: string): Response => ({
  desired: { resources: { a: object(apiVersion, kind) } },
});
const get = (apiVersion: string, kind: string): Response => ({
  requirements: {
    resources: {
      a: { apiVersion, kind, match: { case: "matchName", value: "a" } },
    },
  },
});
const list = (apiVersion: string, kind: string): Response => ({
  requirements: { extraResources: { a: { apiVersion, kind } } },
});
const uses = Object.entries({ compose, get, list });

const rule = (effect: string, rest = "") =>
  `${effect} (principal, action in [Action::"composeResource", Action::"requireResource"], resource) ${rest};`;
const whenKind = (kind: string) => `when { resource == Kind::"${kind}" }`;

describe.each(uses)(
  "function/response-policy kind spellings: %s",
  (use, response) => {
    describe.each([
      ["a forbid", rule("permit") + rule("forbid", whenKind("core/Secret"))],
      [
        "an unless clause",
        rule("permit", 'unless { resource == Kind::"core/Secret" }'),
      ],
      [
        "a lower-case literal",
        rule("permit") + rule("forbid", whenKind("core/secret")),
      ],
      [
        "an unconstrained action",
        `forbid (principal, action, resource) ${whenKind("core/Secret")};`,
      ],
    ])("with a policy that denies Secrets through %s", (_, composition) => {
      it.each([
        "Secret",
        "secret",
        "SecretList",
        "secretList",
        "SecretListList",
      ])("refuses the kind %s", async (kind) => {
        for (const apiVersion of ["v1", "/v1"])
          expect(
            await refusalOf({
              composition,
              response: response(apiVersion, kind),
            }),
          ).toContain(`core/${kind} `);
      });

      it("permits other kinds", async () => {
        for (const kind of ["ConfigMap", "SecretStore"])
          expect(
            await refusalOf({ composition, response: response("v1", kind) }),
          ).toBe("");
      });
    });

    it("permits a real kind that ends in List, but not the kind without that suffix", async () => {
      const composition = rule(
        "permit",
        whenKind("ec2.example.org/ManagedPrefixList"),
      );
      const refusal = (kind: string) =>
        refusalOf({
          composition,
          response: response("ec2.example.org/v1", kind),
        });

      expect(await refusal("ManagedPrefixList")).toBe("");
      expect(await refusal("ManagedPrefix")).toContain("does not permit");
      expect(await refusal("managedprefixlist")).toContain("does not permit");
    });

    it("applies a forbid on the kind Access to the permitted kind AccessList only for list requests", async () => {
      const composition =
        rule("permit", whenKind("example.org/AccessList")) +
        rule("forbid", whenKind("example.org/Access"));

      const refusal = await refusalOf({
        composition,
        response: response("example.org/v1", "AccessList"),
      });

      expect(refusal !== "").toBe(use === "list");
    });
  },
);

describe.each(["composition", "operator"])(
  "function/response-policy forbid with an unconstrained action: %s layer",
  (layer) => {
    const refusal = (policy: string, response: Response) =>
      refusalOf({ [layer]: policy, response });
    const everythingElse: Response = {
      desired: {
        composite: { resource: { status: { a: 1 } } },
        resources: { a: object("apps/v1", "Deployment") },
      },
      ...get("apps/v1", "Deployment"),
      conditions: [{ type: "A" }],
      context: { a: 1 },
    };

    it.each([
      [
        "names a kind in its when clause",
        'forbid (principal, action, resource) when { resource == Kind::"core/Secret" };',
      ],
      [
        "names a kind in its scope",
        'forbid (principal, action, resource == Kind::"core/Secret");',
      ],
      [
        "names a group in its scope",
        'forbid (principal, action, resource in Group::"core");',
      ],
      [
        "exempts other groups in an unless clause",
        'forbid (principal, action, resource is Kind) unless { resource in [Group::"apps", Group::"example.org"] };',
      ],
      [
        "is followed by a forbid on the principal",
        'forbid (principal, action, resource == Kind::"core/Secret"); forbid (principal, action, resource) when { principal.namespace == "team-a" }; permit (principal, action == Action::"setEnv", resource);',
      ],
      [
        "is followed by a composeResource permit",
        'forbid (principal, action, resource == Kind::"core/Secret"); permit (principal, action == Action::"composeResource", resource);',
      ],
      [
        "has a condition that fails to evaluate",
        'forbid (principal, action, resource == Kind::"core/Secret") when { 9223372036854775807 + 1 == 0 };',
      ],
    ])(
      "denies only the matching resources when the forbid %s",
      async (_name, policy) => {
        for (const [, response] of uses)
          expect(await refusal(policy, response("v1", "Secret"))).toContain(
            "core/Secret",
          );
        expect(await refusal(policy, everythingElse)).toBe("");
      },
    );

    it("applies only when its when clause holds", async () => {
      const policy = (namespace: string) =>
        `forbid (principal, action, resource in Group::"core") when { principal.namespace == "${namespace}" };`;
      const response = { desired: { resources: { a: configMap() } } };

      expect(await refusal(policy("team-a"), response)).toContain(
        "does not permit",
      );
      expect(await refusal(policy("team-b"), response)).toBe("");
    });

    it.each([
      ['resource == Condition::"A"', "setCondition"],
      ['resource == ContextKey::"a"', "setContext"],
      ['action == Action::"setContext"', "setContext"],
      ['action == Action::"requireResource"', "requireResource"],
    ])("applies when it mentions %s", async (when, action) => {
      const policy = `forbid (principal, action, resource) when { ${when} };`;

      expect(await refusal(policy, everythingElse)).toContain(`(${action})`);
    });
  },
);
