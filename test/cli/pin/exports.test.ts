import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import { applyWarnings } from "../../../src/cli/pin/apply-warnings.js";
import { withoutServerFields } from "../../../src/cli/pin/exports.js";

const SERVER = {
  creationTimestamp: "2026-01-01T00:00:00Z",
  generation: 1,
  managedFields: [{ manager: "kubectl", fieldsV1: { "f:spec": {} } }],
  resourceVersion: "4711",
  uid: "0-1",
};
const composition = (metadata) => ({ kind: "Composition", metadata });

describe("cli/pin/exports", () => {
  it("removes only the server's fields, in any order and format", async () => {
    const own = { name: "shop", ownerReferences: [{ uid: "0-2" }] };
    const fields = Object.entries({ ...SERVER, ...own });
    const order = fc.shuffledSubarray(fields, { minLength: fields.length });
    const formats = fc.constantFrom(
      (value) => stringify(value, { indentSeq: false }),
      (value) => `# a\n${stringify(value)}# b\n`.replaceAll("\n", "\r\n"),
      (value) => JSON.stringify(value),
      (value) => JSON.stringify(value, null, 4),
    );
    const listOf = (entries) => {
      const item = () =>
        composition(structuredClone(Object.fromEntries(entries)));
      return { kind: "List", items: [item(), item()] };
    };
    await fc.assert(
      fc.property(order, formats, (entries, format) => {
        const kept = entries.filter(([name]) => name in own);

        expect(withoutServerFields("a", format(listOf(entries)))).toBe(
          format(listOf(kept)),
        );
      }),
    );
  });

  it("removes a last line that has no line break", () => {
    const text = withoutServerFields("a", "metadata:\n  name: a\n  uid: b");

    expect(parse(text)).toEqual({ metadata: { name: "a" } });
  });

  it("leaves a source file and embedded objects unchanged", () => {
    const source = composition({ name: "shop", creationTimestamp: null });
    const text = stringify({ ...source, spec: { metadata: SERVER } });

    expect(withoutServerFields("a", text)).toBe(text);
  });

  it("refuses to remove a field that an alias shares", () => {
    const text = "metadata:\n  name: a\n  uid: &id b\nspec: *id\n";

    expect(() => withoutServerFields("a", text)).toThrow(
      "remove them yourself",
    );
  });
});

describe("cli/pin/apply-warnings", () => {
  const warningsFor = (metadata) => {
    const object = composition({ name: "shop", ...metadata });
    return applyWarnings("a.yaml", [object, object]);
  };
  const ownedBy = (kind, controller = true) => ({
    ownerReferences: [{ kind, name: "apis", controller }],
  });
  const lastApplied = (metadata) => ({
    annotations: {
      "kubectl.kubernetes.io/last-applied-configuration": JSON.stringify({
        metadata,
      }),
    },
  });
  const helm = { annotations: { "meta.helm.sh/release-name": "apis" } };

  it.each([
    ["a Configuration package", ownedBy("ConfigurationRevision")],
    ['the Platform "apis"', ownedBy("Platform")],
    ['the Helm release "apis"', helm],
    ["by Helm", { labels: { "app.kubernetes.io/managed-by": "Helm" } }],
    [
      'the Flux HelmRelease "apis"',
      { ...helm, labels: { "helm.toolkit.fluxcd.io/name": "apis" } },
    ],
    [
      'the Flux Kustomization "apis"',
      { labels: { "kustomize.toolkit.fluxcd.io/name": "apis" } },
    ],
    [
      'the Argo CD Application "apis"',
      {
        annotations: {
          "argocd.argoproj.io/tracking-id": "apis:a/Composition:/shop",
        },
      },
    ],
    [
      'the Argo CD Application "b"',
      { labels: { "argocd.argoproj.io/instance": "b" } },
    ],
    [
      "Argo CD or a similar tool",
      { labels: { "app.kubernetes.io/instance": "apis" } },
    ],
    ["by Argo CD,", { managedFields: [{ manager: "argocd-controller" }] }],
    [
      "kubectl annotate composition/shop ",
      lastApplied({ resourceVersion: "1" }),
    ],
  ])("warns once, with %s", (want, metadata) => {
    expect(warningsFor({ ...SERVER, ...metadata })).toEqual([
      expect.stringContaining(want),
    ]);
  });

  it.each([
    [
      "an export that kubectl manages",
      { ...SERVER, ...lastApplied({ name: "shop" }) },
    ],
    ["an inactive package revision", ownedBy("ConfigurationRevision", false)],
    [
      "the recommended labels in a source file",
      { labels: { "app.kubernetes.io/instance": "apis" } },
    ],
    ["malformed metadata", { ...SERVER, labels: 1, ownerReferences: [null] }],
  ])("does not warn about %s", (_, metadata) => {
    expect(warningsFor(metadata)).toEqual([]);
  });
});
