/** The expected results are those of Crossplane's writes to an API server of Kubernetes 1.34. */
import { beforeEach, describe, expect, it } from "vitest";

import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import { serve } from "./compared-server.js";
import {
  composes,
  compositionOf,
  containerStep,
  expectReport,
  listOf,
  moduleStep,
  synced,
  usePipelines,
  xrdOf,
} from "./pipelines.js";

const FILES =
  "--xrs xrs.yaml -o observed.yaml --composition base.yaml --xrd xrd.yaml";
const GATE = `${FILES} --new-composition head.yaml --allow-changes`;

const TEXT = { type: "string" };
const INTEGER = { type: "integer" };
const PRESERVE = { "x-kubernetes-preserve-unknown-fields": true };
const object = (properties, rest) => ({ type: "object", properties, ...rest });
const list = (items, rest) => ({ type: "array", items, ...rest });
const keyed = (key) =>
  list(object({ key, a: TEXT }), {
    "x-kubernetes-list-type": "map",
    "x-kubernetes-list-map-keys": ["key"],
  });
const byBoth = (protocol = TEXT) =>
  list(object({ port: INTEGER, protocol }), {
    "x-kubernetes-list-type": "map",
    "x-kubernetes-list-map-keys": ["port", "protocol"],
  });

/** @param rules the keywords of the schema of `spec` itself */
function xrdWith(rules, fields = { owner: TEXT, team: TEXT }) {
  const xrd = xrdOf(fields);
  const { properties } = xrd.spec.versions[0].schema.openAPIV3Schema;
  Object.assign(properties.spec, rules);
  return xrd;
}

const OTHER_TYPE = xrdOf({ days: TEXT });
const REQUIRED = xrdWith(
  { required: ["owner"] },
  { days: INTEGER, owner: TEXT },
);
const SHOP = { resources: ["db"], spec: { days: 30 } };
const DB = [moduleStep("db", composes("db"))];

describe.skipIf(missingTool("go"))("the gate on an edited XRD", () => {
  const { compare, run, write, writeExport, writePipeline } = usePipelines();

  function gate(xrd, args = GATE) {
    write("xrd.yaml", xrd);
    return compare(args);
  }

  beforeEach(() => {
    writePipeline("base.yaml", DB);
    writePipeline("head.yaml", DB);
    writeExport(SHOP);
  });

  it.each([
    ["a number", 1, TEXT, "spec.f: got number, want string"],
    ["a string", "1", INTEGER, "spec.f: got string, want integer"],
    ["a nullable field", "1", { ...INTEGER, nullable: true }, "spec.f: "],
    ["a nested field", { a: 1 }, object({ a: TEXT }), "spec.f.a: "],
    ["a list item", [1], list(TEXT), "spec.f[]: "],
    ["an item's field", [{ a: 1 }], list(object({ a: TEXT })), "spec.f[].a: "],
    [
      "a map's value",
      { a: 1 },
      { type: "object", additionalProperties: TEXT },
      "spec.f.a: ",
    ],
    ["an object", { a: 1 }, TEXT, "spec.f: got object"],
    ["a date's object", {}, { ...TEXT, format: "date" }, "spec.f: got object"],
    ["a list", [], object({}), "spec.f: got array"],
    ["a scalar", "a", list(TEXT), "spec.f: got string, want array"],
    ["an open object's field", { a: 1 }, object({ a: TEXT }, PRESERVE), "f.a"],
    ["an item without a key", [{ a: "a" }], keyed(TEXT), "spec.f[]: missing"],
    [
      "an item without one of two keys",
      [{ port: 80 }],
      byBoth(),
      /key protocol\. .* a default/u,
    ],
    [
      "such an item in another map list",
      [{ key: "k", a: [{ port: 80 }] }],
      { ...keyed(TEXT), items: object({ key: TEXT, a: byBoth() }) },
      "key protocol",
    ],
    [
      "an item without any key in an atomic list",
      [[{}]],
      list(byBoth()),
      "key port, protocol",
    ],
    [
      "a number despite an empty format",
      1,
      { ...TEXT, format: "" },
      "want string",
    ],
  ])("fails if it cannot read %s", async (_name, f, schema, text) => {
    writeExport({ ...SHOP, spec: { f } });

    expectReport(await gate(xrdOf({ f: schema })), 1, text);
  });

  it.each([
    ["an integer as a number", 1, { type: "number" }],
    ["a fraction as an integer", 1.5, INTEGER],
    [
      "a boolean as int-or-string",
      true,
      { "x-kubernetes-int-or-string": true },
    ],
    ["a number as a date", 1, { ...TEXT, format: "date-time" }],
    ["null", null, { ...INTEGER, nullable: true }],
    ["an absent field", undefined, INTEGER],
    ["an empty list", [], list(INTEGER)],
    ["an undeclared field", { b: 1 }, object({ a: TEXT }, PRESERVE)],
    ["a key with a default", [{ a: "a" }], keyed({ ...TEXT, default: "k" })],
    ["an item with both keys", [{ port: 80, protocol: "TCP" }], byBoth()],
    [
      "a second key with a default",
      [{ port: 80 }],
      byBoth({ ...TEXT, default: "TCP" }),
    ],
    [
      "a missing second key in an atomic list",
      [[{ port: 80 }]],
      list(byBoth()),
    ],
    ["a value outside an enum", "a", { ...TEXT, enum: ["b"] }],
    ["an incomplete object", {}, object({ a: TEXT }, { required: ["a"] })],
  ])("passes %s, which keeps working", async (_name, f, schema) => {
    writeExport({ ...SHOP, spec: { f } });

    expectReport(await gate(xrdOf({ f: schema })), 0, /1 of 1 the same/u);
  });

  it.each([
    ["a", { type: "", ...PRESERVE }],
    ["a", { type: null, ...PRESERVE }],
    ["a", { ...TEXT, enum: [], oneOf: [], maxLength: null, default: null }],
    ["a", { ...TEXT, "x-kubernetes-validations": [] }],
    [
      [{ a: "a" }, { a: "b" }],
      list(object({ a: TEXT }), { "x-kubernetes-list-map-keys": [] }),
    ],
  ])("accepts %j under the empty keywords of %j", async (f, schema) => {
    writeExport({ ...SHOP, spec: { f } });
    writePipeline("head.yaml", [
      moduleStep("db", [{ compose: "db" }, { status: { f } }]),
    ]);

    const result = await gate(xrdOf({ f: schema }, { f: schema }));

    expectReport(result, 0, "1 changed");
    expect(result.stdout + result.stderr).not.toMatch(/invalid|unchecked|CEL/u);
  });

  it("applies an empty default", async () => {
    const xrd = xrdOf({ days: INTEGER, f: { ...TEXT, default: "" } });

    expectReport(await gate(xrd), 0, "sets spec.f");
  });

  it.each([
    ["the referenceable version", { served: false }, {}, 1],
    [
      "a new referenceable version",
      { referenceable: false },
      { referenceable: true, served: false },
      1,
    ],
    ["another version", { served: true }, { served: false }, 0],
  ])("evaluates served: false on %s", async (_name, v1, v2, code) => {
    const xrd = xrdOf({ days: INTEGER });
    const [{ schema }] = xrd.spec.versions;
    xrd.spec.versions = [
      { name: "v1", referenceable: true, schema, ...v1 },
      { name: "v2", schema, ...v2 },
    ];

    expectReport(
      await gate(xrd),
      code,
      code === 0 ? "1 of 1" : /fails: .* set served: true/u,
    );
  });

  it("reports that it does not evaluate CEL rules", async () => {
    const rules = { "x-kubernetes-validations": [{ rule: "self > 0" }] };

    const { code, stdout } = await gate(
      xrdOf({ days: { ...INTEGER, ...rules } }),
    );

    expect(stdout).toMatch(
      /note: the CEL rules .* XBucket were not evaluated/u,
    );
    expect(code).toBe(0);
  });

  describe("if a later file replaces the export", () => {
    const FROM_GIT = { uid: undefined };
    function gateWithCopy(xrd, spec, metadata, files = "--xrs copy.yaml") {
      write("copy.yaml", xr("a/shop", spec, metadata));
      write("deployed.yaml", xr("a/shop", SHOP.spec, FROM_GIT));
      const deployed =
        metadata === FROM_GIT ? "--deployed-xrs deployed.yaml" : "";
      return gate(xrd, `${GATE} ${files} ${deployed}`);
    }

    it.each([
      ["an XR from Git", FROM_GIT, undefined],
      ["two XRs from Git", FROM_GIT, "--xrs copy.yaml copy.yaml"],
      ["an edited copy", {}, undefined],
    ])("fails the stored type despite %s", async (_name, metadata, files) => {
      expectReport(
        await gateWithCopy(OTHER_TYPE, { days: "30" }, metadata, files),
        1,
        /a\/shop +fails: .*spec\.days: got number.* Add a new field/u,
      );
    });

    it("passes a newer export of the repaired XR", async () => {
      const metadata = { resourceVersion: "2" };

      expectReport(
        await gateWithCopy(OTHER_TYPE, { days: "30" }, metadata),
        0,
        "1 of 1",
      );
    });

    it("passes a required field that the later XR has", async () => {
      const result = await gateWithCopy(
        REQUIRED,
        { days: 30, owner: "ml" },
        FROM_GIT,
      );

      expectReport(result, 0, "1 of 1 the same");
      expect(result.stdout + result.stderr).not.toMatch(
        /(?<!its file sets )spec\.owner/u,
      );
    });
  });

  it("fails for the type of a status field", async () => {
    writeExport({ resources: ["db"], status: { ...synced(), port: 1 } });

    expectReport(await gate(xrdOf({}, { port: TEXT })), 1, "status.port: ");
  });

  it.each([
    [{ required: ["owner", "team"] }, 1, "lacks spec.owner, spec.team"],
    [{ required: ["days"] }, 1, "lacks spec.days"],
    [{ required: ["region"] }, 0, "1 of 1 the same"],
    [{ oneOf: [{ required: ["owner"] }] }, 1, "oneOf for spec (spec.owner)"],
    [{ oneOf: [{ required: ["region"] }] }, 0, "1 of 1 the same"],
  ])("evaluates %j directly in spec", async (rules, code, text) => {
    expectReport(await gate(xrdWith(rules)), code, text);
  });

  it("passes a required field with a default", async () => {
    const owner = { ...TEXT, default: "platform" };

    expectReport(
      await gate(xrdWith({ required: ["owner"] }, { owner })),
      0,
      "sets spec.owner",
    );
  });

  describe.each([
    ["another type", OTHER_TYPE, "spec.days"],
    ["a required field", REQUIRED, "spec.owner"],
  ])("with %s", (_name, xrd, field) => {
    const failure = new RegExp(`a/shop +fails: .*${field}`, "u");

    it("names the field in every format, and with two modules", async () => {
      expectReport(await gate(xrd, `old.wasm new.wasm ${FILES}`), 1, failure);
      const markdown = await gate(xrd, `${GATE} --output markdown`);
      expect(markdown.stdout).toContain(field);
      const json = await gate(xrd, `${GATE} --include-creation --output json`);
      expect(JSON.parse(json.stdout).requests).toMatchObject([
        { verdict: "fails", reason: expect.stringContaining(field) },
        { verdict: "same", creation: true },
      ]);
    });

    it("still reports a deletion", async () => {
      writePipeline("head.yaml", [moduleStep("db", [])]);

      expectReport(await gate(xrd), 1, /fails: [^]*db \(ConfigMap\) +removed/u);
    });

    it("fails an XR whose pipeline does not run", async () => {
      writePipeline("base.yaml", [containerStep("go-templating")]);
      writePipeline("head.yaml", [containerStep("go-templating")]);

      const result = await gate(xrd);

      expectReport(result, 1, failure);
      expect(result.stdout).not.toContain("not reached");
    });

    it.each(["buckets", "absent"])(
      "fails an XR of the unchanged Composition %s",
      async (name) => {
        const other = (pipeline) => compositionOf(pipeline, {}, "other");
        write("base.yaml", listOf([compositionOf(DB), other(DB)]));
        write(
          "head.yaml",
          listOf([
            compositionOf(DB),
            other([...DB, containerStep("auto-ready")]),
          ]),
        );
        writeExport(
          { ...SHOP, own: { compositionRef: { name } } },
          { ...SHOP, name: "b", own: { compositionRef: { name: "buckets" } } },
        );

        expectReport(await gate(xrd), 1, failure);
      },
    );

    it("fails an XR that a selector holds back", async () => {
      const matchLabels = { channel: "stable" };
      writeExport({
        ...SHOP,
        own: { compositionRevisionSelector: { matchLabels } },
      });

      expectReport(await gate(xrd), 1, failure);
    });

    it("fails a legacy XR", async () => {
      const spec = { days: 30, claimRef: { name: "shop" }, resourceRefs: [] };
      write("xrs.yaml", {
        ...xr("a/shop", spec, { namespace: undefined }),
        status: synced(),
      });
      write("observed.yaml", listOf([]));
      const legacy = { ...xrd, apiVersion: "apiextensions.crossplane.io/v1" };

      expectReport(await gate(legacy), 1, field);
    });

    it.each([
      ["are not Synced", {}, synced("False")],
      [
        "are paused",
        { annotations: { "crossplane.io/paused": "true" } },
        synced(),
      ],
    ])("only names the XRs that %s", async (state, metadata, status) => {
      write("xrs.yaml", { ...xr("a/shop", SHOP.spec, metadata), status });
      write("observed.yaml", listOf([]));

      expectReport(
        await gate(xrd),
        0,
        new RegExp(
          `note: .*${field}.* these XRs ${state}: XBucket/a/shop`,
          "u",
        ),
      );
    });

    it("passes an XR from Git", async () => {
      write("xrs.yaml", xr("a/shop", SHOP.spec, { uid: undefined }));
      write("observed.yaml", listOf([]));

      expectReport(await gate(xrd), 0, "some XRs are invalid");
    });

    it("passes against a server", async () => {
      const { url } = await serve(() => ({}));
      writePipeline("base.yaml", [containerStep("go-templating")]);
      writeExport({ ...SHOP, resources: [] });

      expectReport(await gate(xrd, `${url} ${url} ${FILES}`), 0, "1 of 1");
    });

    it("render warns that the stored value is no excuse", async () => {
      write("xrd.yaml", xrd);

      const { stderr } = await run(
        "render xrs.yaml base.yaml --xrd xrd.yaml --module-dir .",
      );

      expect(stderr).toContain(field);
      expect(stderr).not.toContain("already stored");
    });
  });

  it("fails a Manual XR for another type, but not for a required field", async () => {
    const own = {
      compositionUpdatePolicy: "Manual",
      compositionRevisionRef: { name: "one" },
    };
    writeExport({ ...SHOP, own });

    expectReport(await gate(OTHER_TYPE), 1, /fails: .*spec\.days/u);
    expectReport(
      await gate(REQUIRED),
      0,
      /note: .*spec\.owner.* stay on their revision: XBucket\/a\/shop/u,
    );
  });
});
