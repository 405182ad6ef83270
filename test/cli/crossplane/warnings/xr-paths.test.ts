import { describe, expect, it } from "vitest";

import { xrPathWarnings } from "../../../../src/cli/crossplane/warnings/xr-paths.js";
import { storedSchema } from "../../../../src/cli/crossplane/xr/definition.js";
import { parseObjects } from "../../../../src/cli/files/objects/kubernetes-object.js";
import { xrdJson } from "../../render/fixtures.js";

const string = { type: "string" };
const hook = { type: "object", properties: { module: string } };
const properties = {
  hook,
  open: { ...hook, "x-kubernetes-preserve-unknown-fields": true },
  map: { additionalProperties: hook },
  any: { additionalProperties: true },
  list: { type: "array", items: hook },
  embedded: { ...hook, "x-kubernetes-embedded-resource": true },
};
const [xrd] = parseObjects(
  xrdJson({ spec: { properties }, status: hook }),
  "xrd.yaml",
);
const schema = storedSchema(
  { apiVersion: "example.org/v1", kind: "XThing" },
  xrd,
);
const warningsOf = (path: string) =>
  xrPathWarnings({ module: { from: path }, configFrom: path }, [schema]);

describe("cli/crossplane/warnings/xr-paths", () => {
  it.each([
    "spec.hook.module",
    "spec.open.a[0].b",
    "spec.map[a.b].module",
    "spec.any.a",
    "spec.any.a[0]",
    "spec.list[2].module",
    "spec.embedded.metadata.annotations.a",
    "spec.crossplane.compositionRef.name",
    "status.module",
    "status.conditions[0].message",
    "metadata.name",
  ])("does not warn about %s", (path) => {
    expect(warningsOf(path)).toEqual([]);
  });

  it.each([
    ["spec.hooks.module", "write spec.hook.module"],
    ["spec.map.a.b.module", 'write spec.map["a.b"].module'],
    ["spec.list[0].modul", "write spec.list[0].module"],
    ["spec.any.a[0].b", "does not declare"],
    ["spec.list.module", "correct the path"],
    ["spec.hook[0]", "correct the path"],
    ["spec.open.module.ref", "correct the path"],
    ["status.other", "correct the path"],
  ])("warns about %s", (path, remedy) => {
    const message = expect.stringContaining(remedy);

    expect(warningsOf(path)).toMatchObject([
      { field: ["module", "from"], message },
      { field: ["configFrom"], message },
    ]);
  });
});
