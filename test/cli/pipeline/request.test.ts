import { describe, expect, it } from "vitest";

import {
  compositionYaml,
  configMap,
  identity,
  run,
  serve,
  useRig,
  withoutPlan,
  write,
  xrdJson,
  xrYaml,
} from "../render/fixtures.js";

const UID = "00000000-0000-4000-8000-000000000001";
const withoutNamespace = xrYaml.replace("  namespace: team-a\n", "");

const file = (name, ...objects) =>
  write(name, objects.map((one) => JSON.stringify(one)).join("\n---\n"));

function composed(metadata = {}, fields = {}) {
  const annotations = { "crossplane.io/composition-resource-name": "note" };
  return {
    ...configMap,
    ...fields,
    metadata: { name: "note", namespace: "team-a", annotations, ...metadata },
  };
}

const controlledBy = (kind, name, uid) => ({
  ownerReferences: [{ kind, name, uid, controller: true }],
});

const requiring = (selector) =>
  write(
    "composition.yaml",
    compositionYaml(
      `requirements: {requiredResources: [${JSON.stringify({ requirementName: "r", ...selector })}]}`,
    ),
  );

async function rendered(...flags) {
  const requests = await serve(identity);
  const { code, stderr } = await run(...flags);
  expect(code, stderr).toBe(0);
  const [request] = requests;
  return {
    request,
    stderr: withoutPlan(stderr),
    xr: request.observed.composite.resource,
    required: request.requiredResources.r?.items.map((one) => one.resource),
  };
}

describe("cli/render request", () => {
  useRig();

  describe("observed resources", () => {
    it.each([
      [
        "whose controller has the XR's name but another UID",
        controlledBy("XThing", "thing", "other"),
        'has the UID "other"',
      ],
      [
        "in another namespace",
        { namespace: "team-b" },
        "not in the XR's namespace",
      ],
    ])("exclude a resource %s", async (_name, metadata, reason) => {
      await write("xr.yaml", xrYaml.replace("thing", `thing\n  uid: ${UID}`));
      const own = composed(controlledBy("XThing", "thing", UID));
      const other = composed({ ...metadata, name: "other" });

      const { request, stderr, xr } = await rendered(
        "-o",
        await file("o.yaml", other, own),
      );

      expect(request.observed.resources.note.resource).toEqual(own);
      expect(xr.spec.crossplane.resourceRefs).toHaveLength(1);
      expect(stderr).toMatch(/^render: warning: .*ignoring ConfigMap.*\n$/u);
      expect(stderr).toContain(reason);
    });

    it("exclude another XR's resource without a warning", async () => {
      const other = composed(controlledBy("XChild", "child", "other"));

      const { request, stderr } = await rendered(
        "-o",
        await file("o.yaml", other),
      );

      expect(request.observed.resources).toEqual({});
      expect(stderr).toMatch(/^render: ignored 1 observed resource .*\n$/u);
    });

    it("are matched to an XR without a UID by kind and name, and inherit its namespace", async () => {
      const own = composed(controlledBy("XThing", "thing", UID));
      const written = composed({ ...own.metadata, namespace: undefined });

      const { request, stderr } = await rendered(
        "-o",
        await file("o.yaml", written),
      );

      expect(request.observed.resources.note.resource).toEqual(own);
      expect(stderr).toBe("");
    });
  });

  describe("required resources", () => {
    const labels = { role: "settings" };

    it.each([
      ["name", { name: "note" }],
      ["labels", { matchLabels: labels }],
    ])(
      "contain only the later copy of a duplicate object that is selected by %s",
      async (_name, match) => {
        await requiring({ ...configMap, namespace: "team-a", ...match });
        const [base, prod] = ["base", "prod"].map((tier) =>
          composed({ labels }, { data: { tier } }),
        );

        const { required, stderr } = await rendered(
          "-e",
          await file("base.yaml", base, base),
          "-e",
          await file("prod.yaml", prod),
        );

        expect(required).toEqual([prod]);
        expect(stderr).toMatch(/^.*prod\.yaml.* replaces .*base\.yaml.*\n$/u);
      },
    );

    it("include observed resources", async () => {
      await requiring(configMap);

      const { required } = await rendered(
        "-o",
        await file("o.yaml", composed()),
      );

      expect(required).toEqual([composed()]);
    });

    it("include the XR", async () => {
      await requiring({ apiVersion: "example.org/v1", kind: "XThing" });

      const { required, xr } = await rendered();

      expect(required).toEqual([xr]);
    });

    it("include the observed XR instead of a file's copy of it", async () => {
      const type = { apiVersion: "example.org/v1", kind: "XThing" };
      await requiring(type);
      const [copy, other] = ["thing", "zebra"].map((name) => ({
        ...type,
        metadata: { name, namespace: "team-a" },
      }));

      const { required, xr } = await rendered(
        "-e",
        await file("e.yaml", copy, other),
      );

      expect(required).toEqual([xr, other]);
    });

    it("supply step credentials, and have stringData merged into data", async () => {
      const type = { apiVersion: "v1", kind: "Secret" };
      const metadata = { name: "s", namespace: "n" };
      await write(
        "composition.yaml",
        compositionYaml(
          `credentials: [{name: c, source: Secret, secretRef: ${JSON.stringify(metadata)}}]
requirements: {requiredResources: [{requirementName: r, apiVersion: v1, kind: Secret}]}`,
        ),
      );
      const secret = { ...type, metadata, stringData: { a: "b" } };

      const { request, required } = await rendered(
        "-e",
        await file("e.yaml", secret),
      );

      const { data } = request.credentials.c.source.value;
      expect(Buffer.from(data.a).toString()).toBe("b");
      expect(required).toEqual([{ ...type, metadata, data: { a: "Yg==" } }]);
    });
  });

  describe("with --xrd", () => {
    const withXrd = async (properties, fields, ...flags) =>
      await rendered(
        "--xrd",
        await write("xrd.yaml", xrdJson(properties, fields)),
        ...flags,
      );

    it("prunes unknown fields from the XR and warns about them", async () => {
      const spec = "size: 3\n  sise: 4\n  crossplane: {compositionref: {}}";
      await write("xr.yaml", xrYaml.replace("size: 3", spec));

      const { stderr, xr } = await withXrd({
        spec: { properties: { size: {} } },
      });

      expect(Object.keys(xr.spec)).toEqual(["crossplane", "size"]);
      expect(stderr).toContain("spec.sise, spec.crossplane.compositionref, so");
    });

    it.each([
      ["warns about a value of the wrong type", { type: "string" }, "3", 1],
      ["warns about a value outside an enum", { enum: [1, 2] }, "3", 1],
      [
        "warns about a value equal to an exclusive minimum",
        { minimum: 3, exclusiveMinimum: true },
        "3",
        1,
      ],
      [
        "accepts a value equal to an inclusive minimum",
        { minimum: 3, exclusiveMinimum: false },
        "3",
        0,
      ],
      [
        "accepts an integer for x-kubernetes-int-or-string",
        { "x-kubernetes-int-or-string": true },
        "3",
        0,
      ],
      [
        "warns about a fraction for x-kubernetes-int-or-string",
        { "x-kubernetes-int-or-string": true },
        "1.5",
        1,
      ],
      [
        "warns about duplicates in a set",
        { "x-kubernetes-list-type": "set", items: {} },
        "[a, a]",
        1,
      ],
      [
        "accepts null in a nullable field",
        { type: "string", nullable: true },
        "null",
        0,
      ],
      ["warns about a pattern mismatch", { pattern: "^[a-z]+$" }, "A", 1],
      [
        "accepts a missing required field that has a default",
        { required: ["a"], properties: { a: { default: 1 } } },
        "{}",
        0,
      ],
      [
        "warns about a missing required field",
        { required: ["a"], properties: { a: {} } },
        "{}",
        1,
      ],
      [
        "warns about each additional property of the wrong type",
        { additionalProperties: { type: "string" } },
        "{a: 1, b: 2}",
        2,
      ],
    ])("%s", async (_name, size, value, n) => {
      await write("xr.yaml", xrYaml.replace("3", value));

      const { stderr } = await withXrd({ spec: { properties: { size } } });

      expect(stderr.split("\n").slice(0, -1)).toEqual(
        Array(n).fill(expect.stringMatching(/server rejects spec\.size/u)),
      );
    });

    it.each([
      ["the default namespace", "default", []],
      ["the namespace of its observed resources", "team-a", [composed()]],
    ])("gives an XR without a namespace %s", async (_name, want, observed) => {
      await write("xr.yaml", withoutNamespace);
      const flags = ["-o", await file("o.yaml", ...observed)];

      const { xr } = await withXrd({}, {}, ...flags);

      expect(xr.metadata.namespace).toBe(want);
    });

    it("removes the namespace of a cluster-scoped XR", async () => {
      const { stderr, xr } = await withXrd({}, { scope: "Cluster" });

      expect(xr.metadata).not.toHaveProperty("namespace");
      expect(stderr).toContain("ignores metadata.namespace");
    });

    it.each(["defaultCompositionRef", "enforcedCompositionRef"])(
      "applies the XRD's %s and default revision selector",
      async (field) => {
        const other = compositionYaml("").replace("things", "other");
        await write("composition.yaml", `${compositionYaml("")}---${other}`);
        const selector = { matchLabels: { channel: "stable" } };

        const { xr } = await withXrd(
          {},
          {
            [field]: { name: "other" },
            defaultCompositionRevisionSelector: selector,
          },
        );

        expect(xr.spec.crossplane).toMatchObject({
          compositionRef: { name: "other" },
          compositionRevisionSelector: selector,
        });
      },
    );

    it("derives a legacy XR's connection Secret from the Composition", async () => {
      await write("xr.yaml", withoutNamespace);
      await write(
        "composition.yaml",
        `${compositionYaml("")}  writeConnectionSecretsToNamespace: system\n`,
      );

      const { xr } = await withXrd({}, { scope: "LegacyCluster" });

      expect(xr.spec.writeConnectionSecretToRef).toEqual({
        name: xr.metadata.uid,
        namespace: "system",
      });
    });
  });

  it("accepts the engine flags of crossplane render", async () => {
    const { stderr } = await rendered(
      "--verbose",
      "--crossplane-version=v2.3.4",
    );

    expect(stderr).toBe("");
  });
});
