/** The promise of the default for tenants, for generated policies, selectors and required resources. */
import { fromBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import { claimedXr, namespacedXr, object } from "./pipeline.js";
import { selecting, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();

const KINDS = ["core/ConfigMap", "apps/Deployment"];
const ACTIONS = ["composeResource", "requireResource"];
const TENANT = "team-a";
const NAMESPACES = [TENANT, "shared-1", "platform", undefined];
const NAMES = ["a", "b"];
const LABELS = [
  {},
  { app: "shop" },
  { private: "yes" },
  { other: "1" },
  { app: "shop", private: "yes" },
  { app: "shop", private: "yes", other: "1" },
];

/**
 * A part of a rule, and its meaning in a model that shares no code with the runtime.
 * @param matches gets the kind, and the namespace, name and labels of a selector or object
 */
const clause = (text: string, matches, names: string[] = []) => ({
  text,
  matches,
  names,
});

const anyScope = fc.constantFrom(
  clause("", () => true),
  clause("is Kind", () => true),
  ...[...KINDS, ...KINDS].map((id) =>
    clause(`== Kind::"${id}"`, ({ kind }) => kind === id, [id]),
  ),
  clause('in Group::"apps"', ({ kind }) => kind.startsWith("apps/")),
);

const GENERAL_CONDITIONS = [
  clause('when { principal.namespace == "team-a" }', () => true),
  clause('when { principal.namespace == "team-b" }', () => false),
  ...KINDS.flatMap((id) => [
    clause(`when { resource in [Kind::"${id}"] }`, ({ kind }) => kind === id, [
      id,
    ]),
    clause(
      `when { resource == Kind::"${id}" || principal.namespace == "team-a" }`,
      () => true,
      [id],
    ),
    clause(`when { resource != Kind::"${id}" }`, ({ kind }) => kind !== id),
    clause(
      `unless { resource == Kind::"${id}" && principal.namespace == "team-b" }`,
      () => true,
    ),
  ]),
];

function namespaceConditions(attribute: string) {
  const testing = (test: string, matches) =>
    clause(
      `when { context has ${attribute} && context.${attribute} ${test} }`,
      ({ namespace }) => namespace !== undefined && matches(namespace),
    );
  return [
    testing("== principal.namespace", (one) => one === TENANT),
    testing("!= principal.namespace", (one) => one !== TENANT),
    testing('== "platform"', (one) => one === "platform"),
    testing('like "shared-*"', (one) => one.startsWith("shared-")),
    clause(
      `unless { context has ${attribute} }`,
      ({ namespace }) => !namespace,
    ),
  ];
}

const SELECTOR_CONDITIONS = [
  ...namespaceConditions("namespace"),
  clause(
    'when { context has name && context.name == "a" }',
    ({ name }) => name === "a",
  ),
  clause("when { context has labels }", ({ labels }) => labels !== undefined),
  clause(
    'when { context has labels && context.labels has app && context.labels.app == "shop" }',
    ({ labels }) => labels?.app === "shop",
  ),
  clause(
    "when { context has labels && context.labels has app && !(context.labels has private) }",
    ({ labels }) => labels?.app !== undefined && labels.private === undefined,
  ),
];

const anyRuleFor = (actions: fc.Arbitrary<string[]>, conditions) =>
  fc.record({
    effect: fc.constantFrom(...Array(5).fill("permit"), "forbid"),
    isUnconfined: fc.constantFrom(false, false, true),
    actions,
    scope: anyScope,
    conditions: fc.array(fc.constantFrom(...conditions), { maxLength: 2 }),
  });

function anyStepFor(action: string, conditions) {
  const ownRule = anyRuleFor(fc.constant([action]), conditions);
  const anyRule = fc.oneof(
    ownRule,
    ownRule,
    anyRuleFor(fc.subarray(ACTIONS), GENERAL_CONDITIONS),
  );
  return fc.record({
    step: fc.array(anyRule, { minLength: 1, maxLength: 3 }),
    operator: fc.oneof(fc.constant([]), fc.array(anyRule, { maxLength: 2 })),
    xr: fc.constantFrom(namespacedXr, claimedXr),
    input: fc.constantFrom({}, {}, { profile: "restricted" }),
  });
}

function textOf({ actions, conditions, effect, isUnconfined, scope }) {
  const named = actions.map((action) => `Action::"${action}"`).join(", ");
  const head = `principal, action${named && ` in [${named}]`}, resource ${scope.text}`;
  return `${isUnconfined ? "@unconfined " : ""}${effect} (${head}) ${conditions.map(({ text }) => text).join(" ")};`;
}

const policiesOf = ({ input, operator, step }) => ({
  input,
  rules: step.map(textOf).join(""),
  operator: operator.map(textOf).join(""),
});

/** Whether a permit lifts the default for a selector, or for a composed object. */
function isLifted({ operator, step }, action: string, request): boolean {
  const isOutside = request.namespace
    ? request.namespace !== TENANT
    : request.labels !== undefined;
  const lifts = (rule, mayName: boolean) => {
    const clauses = [rule.scope, ...rule.conditions];
    const isNamed = clauses.some(({ names }) => names.includes(request.kind));
    return (
      rule.effect === "permit" &&
      (rule.actions.length === 0 || rule.actions.includes(action)) &&
      clauses.every(({ matches }) => matches(request)) &&
      (rule.isUnconfined || (mayName && isNamed && !isOutside))
    );
  };
  return (
    step.some((rule) => lifts(rule, true)) ||
    operator.some((rule) => lifts(rule, false))
  );
}

function typeOf(id: string) {
  const [group, kind] = id.split("/");
  return { apiVersion: group === "core" ? "v1" : `${group}/v1`, kind };
}

function resourceOf({ kind: id, ...metadata }) {
  const { apiVersion, kind } = typeOf(id);
  return object(apiVersion, kind, JSON.parse(JSON.stringify(metadata)));
}

/** As in Kubernetes, which ignores the selector's namespace for a cluster-scoped object. */
function selects(selector, { kind, labels, name, namespace }): boolean {
  const isInScope =
    namespace === undefined ||
    selector.namespace === namespace ||
    (selector.namespace === undefined && selector.name === undefined);
  const isMatch = selector.labels
    ? Object.keys(selector.labels).every((key) => key in labels)
    : selector.name === name;
  return selector.kind === kind && isInScope && isMatch;
}

const PLACES = KINDS.flatMap((kind) =>
  NAMESPACES.map((namespace) => ({ kind, namespace })),
);
const SELECTORS = PLACES.flatMap((place) => [
  ...NAMES.map((name) => ({ ...place, name })),
  ...LABELS.map((labels) => ({ ...place, labels })),
]);
const OBJECTS = PLACES.flatMap((place) =>
  NAMES.flatMap((name) =>
    [LABELS[0], LABELS[1], LABELS.at(-1)].map((labels) => ({
      ...place,
      name,
      labels,
    })),
  ),
);

it("a module adds an object only if a permit lifts the default, and in another namespace only with @unconfined", async () => {
  const counts = { inside: 0, outside: 0, refusedByDefault: 0 };
  const anyStep = anyStepFor("composeResource", [
    ...GENERAL_CONDITIONS,
    ...namespaceConditions("objectNamespace"),
  ]);

  await fc.assert(
    fc.asyncProperty(anyStep, async (step) => {
      for (const stated of PLACES) {
        const resources = { "hook-a": resourceOf(stated) };
        const message = await refusal(
          step.xr,
          { desired: { resources } },
          policiesOf(step),
        );
        if (message.includes("its own permissions")) counts.refusedByDefault++;
        if (message !== "") continue;

        // Crossplane moves what a namespaced XR composes into its namespace.
        const isNamespaced = step.xr === namespacedXr;
        const added = isNamespaced ? { ...stated, namespace: TENANT } : stated;
        const isDefault = isNamespaced && added.kind === "core/ConfigMap";
        expect(isDefault || isLifted(step, "composeResource", added)).toBe(
          true,
        );
        counts[(added.namespace ?? TENANT) === TENANT ? "inside" : "outside"]++;
      }
    }),
    { seed: 152, numRuns: 100 },
  );

  expect(Math.min(...Object.values(counts))).toBeGreaterThan(10);
}, 300_000);

it("a module receives exactly the objects that its permitted selectors return, and those of another namespace only with @unconfined", async () => {
  const counts = { inside: 0, outside: 0, refused: 0 };

  await fc.assert(
    fc.asyncProperty(
      anyStepFor("requireResource", SELECTOR_CONDITIONS),
      async (step) => {
        const policies = policiesOf(step);
        const permitted = [];
        for (const selector of SELECTORS) {
          const { kind, apiVersion } = typeOf(selector.kind);
          const response = selecting(kind, selector, apiVersion);
          if ((await refusal(step.xr, response, policies)) !== "") continue;
          expect(isLifted(step, "requireResource", selector)).toBe(true);
          permitted.push(selector);
        }

        const [admitted, refused] = [[], []];
        for (const stored of OBJECTS) {
          let isSeen = false;
          const message = await refusal(
            step.xr,
            {},
            {
              ...policies,
              required: {
                requiredResources: { a: { items: [resourceOf(stored)] } },
              },
              onRun: (bytes) => (isSeen = hasItem(bytes)),
            },
          );
          const isReturned = permitted.some((one) => selects(one, stored));

          expect(isSeen, JSON.stringify(stored)).toBe(message === "");
          // The restricted profile tries neither a subset of the labels, nor an ignored namespace.
          const isSpecial = stored.labels.private || !stored.namespace;
          if (isSeen || !step.input.profile || !isSpecial)
            expect(isSeen, JSON.stringify(stored)).toBe(isReturned);
          (isSeen ? admitted : refused).push(stored);
          if (message !== "") counts.refused++;
          if (isSeen)
            counts[
              (stored.namespace ?? TENANT) === TENANT ? "inside" : "outside"
            ]++;
        }

        // The objects of one call do not affect each other's verdicts.
        const receiving = (objects) =>
          refusal(
            step.xr,
            {},
            {
              ...policies,
              required: {
                requiredResources: { a: { items: objects.map(resourceOf) } },
              },
            },
          );
        expect(await receiving(admitted)).toBe("");
        for (const { kind, namespace } of PLACES) {
          const stored = refused.findLast(
            (one) => one.kind === kind && one.namespace === namespace,
          );
          const before = admitted.findLast(
            (one) => one.namespace === namespace,
          );
          if (stored && before)
            expect(await receiving([before, stored])).not.toBe("");
        }
      },
    ),
    { seed: 152, numRuns: 60 },
  );

  expect(Math.min(...Object.values(counts))).toBeGreaterThan(50);
}, 300_000);

function hasItem(bytes: Uint8Array): boolean {
  const { requiredResources } = fromBinary(RunFunctionRequestSchema, bytes);
  return requiredResources["a"].items.length > 0;
}
