import { describe, expect, it } from "vitest";

import { adding, RECIPE, useHook } from "../restricted/hook.js";
import { configMap, useRefusals } from "./pipeline.js";

const refusalOf = useRefusals();
const call = useHook();

const permitting = (condition) =>
  `permit (principal, action == Action::"composeResource", resource) when { ${condition} };`;
const stateOf = (metadata) => ({
  desired: { resources: metadata ? { a: configMap(metadata) } : {} },
});

describe("labelKeys and annotationKeys", () => {
  const platform = {
    labels: { kept: "1", changed: "1", removed: "1" },
    annotations: { note: "1" },
  };

  it.each([
    {
      name: "every key of an added resource",
      after: { labels: { b: "", a: "" }, annotations: { c: "" } },
      labels: ["a", "b"],
      annotations: ["c"],
    },
    {
      name: "only the keys that a modification sets, changes or removes",
      before: platform,
      after: { ...platform, labels: { kept: "1", changed: "2", added: "1" } },
      labels: ["added", "changed", "removed"],
      annotations: [],
    },
    {
      name: "the keys of a map that is replaced with a string",
      before: platform,
      after: { ...platform, annotations: "text" },
      labels: [],
      annotations: ["note"],
    },
    {
      name: "no key of a removed resource",
      before: platform,
      labels: [],
      annotations: [],
    },
  ])("hold $name", async ({ before, after, labels, annotations }) => {
    const is = (attribute, keys) =>
      keys.length === 0
        ? `context.${attribute}.isEmpty()`
        : `context.${attribute} == ${JSON.stringify(keys)}`;
    const condition = `${is("labelKeys", labels)} && ${is("annotationKeys", annotations)}`;
    const exchange = { request: stateOf(before), response: stateOf(after) };

    expect(
      await refusalOf({ ...exchange, composition: permitting(condition) }),
    ).toBe("");
    expect(
      await refusalOf({ ...exchange, operator: permitting(`!(${condition})`) }),
    ).toContain("(composeResource)");
  });

  it("do not share a decision between resources with different keys", async () => {
    const resources = {
      a: configMap({ labels: { team: "a" } }),
      b: configMap({ labels: { other: "a" } }),
    };

    expect(
      await refusalOf({
        composition: permitting('["team"].containsAll(context.labelKeys)'),
        response: { desired: { resources } },
      }),
    ).toBe(
      'composed core/ConfigMap "b" (add), which the compositionPolicy does not permit (composeResource); its labelKeys are "other"',
    );
  });

  it("refuse too many keys, but only if a rule reads them", async () => {
    const keys = Array.from({ length: 3000 }, (_, index) => [
      `key-${index}`,
      "",
    ]);
    const response = stateOf({ labels: Object.fromEntries(keys) });

    expect(
      await refusalOf({
        response,
        composition: permitting("!context.labelKeys.isEmpty()"),
      }),
    ).toContain("exceed 16384 characters");
    expect(await refusalOf({ response, composition: permitting("true") })).toBe(
      "",
    );
  });

  it.each([
    ["labels", "app.kubernetes.io/instance"],
    ["labels", "kustomize.toolkit.fluxcd.io/name"],
    ["labels", "grafana_dashboard"],
    ["annotations", "argocd.argoproj.io/tracking-id"],
    ["annotations", "meta.helm.sh/release-name"],
    ["annotations", "replicator.v1.mittwald.de/replicate-to"],
  ])(
    "let the cookbook's recipe refuse metadata.%s with %s",
    async (field, key) => {
      const { refusal } = await call({
        policy: RECIPE.compositionPolicy,
        module: adding({ "hook-a": configMap({ [field]: { [key]: "x" } }) }),
      });

      expect(refusal).toContain("does not permit (composeResource)");
      expect(refusal).toContain(`Keys are "${key}"`);
    },
  );

  it("let the cookbook's recipe accept its listed keys", async () => {
    const metadata = {
      labels: { "app.kubernetes.io/managed-by": "function-wasm" },
      annotations: { description: "x" },
    };

    const { refusal } = await call({
      policy: RECIPE.compositionPolicy,
      module: adding({ "hook-a": configMap(metadata) }),
    });

    expect(refusal).toBe("");
  });
});
