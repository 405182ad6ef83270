import { describe, expect, it } from "vitest";

import { parseManifest } from "../../../../../../src/cli/files/objects/kubernetes-object.js";
import { appliedTo } from "../../../../../../src/cli/module/compare/inputs/xrs/applied-xr.js";

const parsed = ({ metadata = {}, spec = {} }) =>
  parseManifest({
    where: "xr.yaml",
    value: {
      apiVersion: "example.org/v1",
      kind: "XBucket",
      metadata: { name: "shop", ...metadata },
      spec,
    },
  });

describe("an XR's file, applied to its export,", () => {
  // prettier-ignore
  it.each([
    ["keeps a field that neither file has", { a: 1 }, {}, {}, { a: 1 }],
    ["removes a field that only the deployed file has", { a: 2 }, { a: 1 }, {}, {}],
    ["restores a value that was changed in the cluster", { a: 2 }, { a: 1 }, { a: 1 }, { a: 1 }],
    ["replaces a whole list", { a: [1, 2] }, { a: [1] }, { a: [1] }, { a: [1] }],
    ["does not merge a list's items", { a: [{ b: 1, c: 2 }] }, {}, { a: [{ b: 1 }] }, { a: [{ b: 1 }] }],
    ["removes a dropped object whole", { a: { b: 1, c: 2 } }, { a: { b: 1 } }, {}, {}],
    ["keeps the other fields of an emptied object", { a: { b: 1, c: 2 } }, { a: { b: 1 } }, { a: {} }, { a: { c: 2 } }],
    ["removes a field for a new null", { a: 1 }, {}, { a: null }, {}],
    ["keeps a field for a null that both files have", { a: 1 }, { a: null }, { a: null }, { a: 1 }],
  ])("%s", (_name, stored, deployed, file, want) => {
    const applied = appliedTo(parsed({ spec: stored }), parsed({ spec: deployed }), parsed({ spec: file }));

    expect(applied.object["spec"]).toEqual(want);
  });

  const COMPOSITE = { "crossplane.io/composite": "shop" };
  const stored = parsed({
    metadata: {
      labels: { ...COMPOSITE, team: "a", byHand: "yes" },
      annotations: { note: "old", byHand: "yes" },
    },
  });
  const deployed = parsed({
    metadata: { labels: { team: "a" }, annotations: { note: "old" } },
  });

  it.each([
    ["removes a dropped labels map whole, apart from Crossplane's", {}, {}],
    [
      "keeps the other labels of an emptied map",
      { labels: {} },
      { byHand: "yes" },
    ],
  ])("%s", (_name, metadata, want) => {
    const { labels } = appliedTo(stored, deployed, parsed({ metadata }));

    expect(Object.fromEntries(labels)).toEqual({ ...COMPOSITE, ...want });
  });

  it("keeps the other annotations of a dropped map", () => {
    const { annotations } = appliedTo(stored, deployed, parsed({}));

    expect(Object.fromEntries(annotations)).toEqual({ byHand: "yes" });
  });
});
