/** No policies let a tenant's module do what the default refuses, except through a lifting `permit`. */
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { claimedXr, namespacedXr, object } from "./pipeline.js";
import { useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();

const KINDS = ["core/Secret", "apps/Deployment", "apps/StatefulSet"];
const ACTIONS = ["composeResource", "requireResource"];
const groupOf = (kind: string) => kind.split("/")[0];

/** A part of a rule, and its meaning in a model that shares no code with the runtime. */
const clause = (text: string, matches, names: string[] = []) => ({
  text,
  matches,
  names,
});

const anyScope = fc.constantFrom(
  clause("", () => true),
  clause("is Kind", () => true),
  ...KINDS.map((id) => clause(`== Kind::"${id}"`, (kind) => kind === id, [id])),
  clause('in Group::"apps"', (kind) => groupOf(kind) === "apps", ["apps"]),
);

const anyCondition = fc.constantFrom(
  clause('when { principal.namespace == "team-a" }', () => true),
  clause('when { principal.namespace == "team-b" }', () => false),
  clause('unless { principal.namespace == "team-b" }', () => true),
  ...KINDS.flatMap((id) => [
    clause(`when { resource in [Kind::"${id}"] }`, (kind) => kind === id, [id]),
    clause(
      `when { resource == Kind::"${id}" || principal.namespace == "team-a" }`,
      () => true,
      [id],
    ),
    clause(`when { resource != Kind::"${id}" }`, (kind) => kind !== id),
    clause(
      `unless { resource == Kind::"${id}" && principal.namespace == "team-b" }`,
      () => true,
    ),
  ]),
);

const anyRule = fc.record({
  effect: fc.constantFrom("permit", "permit", "permit", "forbid"),
  isUnconfined: fc.constantFrom(false, false, false, true),
  actions: fc.subarray(ACTIONS),
  scope: anyScope,
  conditions: fc.array(anyCondition, { maxLength: 2 }),
});

function textOf({ actions, conditions, effect, isUnconfined, scope }) {
  const named = actions.map((action) => `Action::"${action}"`).join(", ");
  const head = `principal, action${named && ` in [${named}]`}, resource ${scope.text}`;
  return `${isUnconfined ? "@unconfined " : ""}${effect} (${head}) ${conditions.map(({ text }) => text).join(" ")};`;
}

function lifts(rule, action: string, kind: string, isStep: boolean) {
  const clauses = [rule.scope, ...rule.conditions];
  const names = clauses.flatMap((one) => one.names);
  const isNamed = names.includes(kind) || names.includes(groupOf(kind));
  return (
    rule.effect === "permit" &&
    (rule.actions.length === 0 || rule.actions.includes(action)) &&
    clauses.every(({ matches }) => matches(kind)) &&
    (rule.isUnconfined || (isStep && isNamed))
  );
}

function responseFor(action: string, id: string) {
  const [group, kind] = id.split("/");
  const apiVersion = group === "core" ? "v1" : `${group}/v1`;
  const namespace = "team-a";
  return action === "composeResource"
    ? {
        desired: {
          resources: { "hook-a": object(apiVersion, kind, { namespace }) },
        },
      }
    : { requirements: { resources: { a: { apiVersion, kind, namespace } } } };
}

it("a module passes only if a permit of its step names the kind, or one is @unconfined", async () => {
  const counts = { passed: 0, refusedByDefault: 0 };
  const anyStep = fc.record({
    step: fc.array(anyRule, { maxLength: 3 }),
    operator: fc.array(anyRule, { maxLength: 2 }),
    xr: fc.constantFrom(namespacedXr, claimedXr),
    input: fc.constantFrom({}, { profile: "restricted" }),
  });

  await fc.assert(
    fc.property(anyStep, async ({ input, operator, step, xr }) => {
      const policies = {
        input,
        rules: step.map(textOf).join(""),
        operator: operator.map(textOf).join(""),
      };
      for (const action of ACTIONS)
        for (const kind of KINDS) {
          const message = await refusal(
            xr,
            responseFor(action, kind),
            policies,
          );
          const isLifted =
            step.some((rule) => lifts(rule, action, kind, true)) ||
            operator.some((rule) => lifts(rule, action, kind, false));

          if (!isLifted) expect(message).toContain(`(${action})`);
          if (message === "") counts.passed++;
          if (message.includes("by kind")) counts.refusedByDefault++;
        }
    }),
    { seed: 146, numRuns: 100 },
  );

  expect(counts.passed).toBeGreaterThan(50);
  expect(counts.refusedByDefault).toBeGreaterThan(50);
}, 60_000);
