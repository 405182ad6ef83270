/** One table of cases through `render`, `module run` and `module compare`, which share Crossplane's rules. */
import { fromJson } from "@bufbuild/protobuf";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";

import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { moduleWithResponse } from "../../support/fixed-response.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";
import { composition } from "../../support/buckets.js";

const BUCKET = { apiVersion: "storage.example.org/v1beta1", kind: "Bucket" };
const VOLUME = { apiVersion: "v1", kind: "PersistentVolumeClaim" };
const XR_TYPE = { apiVersion: "example.org/v1", kind: "XBucket" };
const OWNER = { ...XR_TYPE, name: "shop", uid: "uid-shop", controller: true };

const named = (type, name) => ({ ...type, metadata: { name } });
const DESIRED = {
  files: named(BUCKET, "shop-files"),
  data: named(VOLUME, "shop-data"),
};
const REFERENCES = [
  { ...BUCKET, name: "shop-files" },
  { ...VOLUME, name: "shop-data" },
];
const SETTINGS = { apiVersion: "v1", kind: "ConfigMap", namespace: "team-a" };

const composing = (resources, fields = {}) => ({
  desired: {
    resources: Object.fromEntries(
      Object.entries(resources).map(([name, resource]) => [name, { resource }]),
    ),
  },
  ...fields,
});
const MODULES = {
  kept: composing(DESIRED),
  dropped: composing({ files: DESIRED.files }),
  rekeyed: composing({ files: DESIRED.files, volume: DESIRED.data }),
  renamed: composing({ ...DESIRED, files: named(BUCKET, "renamed") }),
  requiring: composing(DESIRED, {
    requirements: { resources: { settings: { ...SETTINGS, matchName: "a" } } },
  }),
  detailed: {
    desired: {
      ...composing(DESIRED).desired,
      composite: { connectionDetails: { host: "YQ==" } },
    },
  },
};

const xrWith = (spec, metadata = {}) => ({
  ...XR_TYPE,
  metadata: { name: "shop", namespace: "team-a", uid: "uid-shop", ...metadata },
  spec,
});
const EXPORTED = xrWith({ crossplane: { resourceRefs: REFERENCES } });
const FROM_GIT = xrWith({}, { uid: undefined });

/** A composed resource as kubectl exports it. */
function exported(key, { metadata: { name }, ...fields }, metadata = {}) {
  return {
    ...fields,
    metadata: {
      name,
      namespace: "team-a",
      uid: `uid-${name}`,
      annotations: { "crossplane.io/composition-resource-name": key },
      labels: { "crossplane.io/composite": "shop" },
      ownerReferences: [OWNER],
      ...metadata,
    },
  };
}
const FILES = exported("files", DESIRED.files);
const DATA = exported("data", DESIRED.data);
const ownedBy = (owner) => ({ ownerReferences: [{ ...OWNER, ...owner }] });
const inVersion = (object, version) => ({
  ...object,
  apiVersion: object.apiVersion.replace(/[^/]+$/u, version),
});
const FOREIGN = [
  exported("files", named(BUCKET, "blog-files"), {
    ...ownedBy({ name: "blog", uid: "uid-blog" }),
    labels: { "crossplane.io/composite": "blog" },
  }),
  exported("files", DESIRED.files, {
    namespace: "team-b",
    ...ownedBy({ uid: "uid-of-team-b" }),
  }),
  { ...BUCKET, metadata: { name: "manual", namespace: "team-a", uid: "uid" } },
];
const KEEP_BOTH = ["keep data", "keep files"];
const DELETE_DATA = ["keep files", "delete data"];

function xrd(referenceable) {
  const spec = { "x-kubernetes-preserve-unknown-fields": true };
  const schema = { openAPIV3Schema: { properties: { spec } } };
  return {
    apiVersion: "apiextensions.crossplane.io/v2",
    kind: "CompositeResourceDefinition",
    spec: {
      group: "example.org",
      names: { kind: XR_TYPE.kind },
      versions: ["v1", "v2"].map((name) => ({
        name,
        referenceable: name === referenceable,
        schema,
      })),
    },
  };
}

/**
 * `exit` is that of `render` and `module run` with `--fail-on-delete`. `compare` is that of a
 * comparison in which the resource `files` gets another name: 0 if it is observed, because it then
 * keeps its name, 1 if it is not, and 2 if the export is inconclusive.
 */
const CASES = [
  {
    name: "a complete export",
    objects: [FILES, DATA],
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
  },
  {
    name: "a dropped resource",
    module: "dropped",
    objects: [FILES, DATA],
    want: { plan: DELETE_DATA, exit: 1, compare: 0 },
  },
  {
    name: "a renamed key",
    module: "rekeyed",
    objects: [FILES, DATA],
    want: { plan: ["create volume", ...DELETE_DATA], exit: 1, compare: 0 },
  },
  {
    name: "a renamed key whose object the export lacks",
    module: "rekeyed",
    objects: [FILES],
    want: { plan: ["create volume", "keep files"], exit: 2, compare: 2 },
    warnings: ["export-incomplete"],
  },
  {
    name: "a dropped resource that the export lacks",
    module: "dropped",
    objects: [FILES],
    want: { plan: ["keep files"], exit: 2, compare: 2 },
    warnings: ["export-incomplete"],
  },
  {
    name: "an empty export",
    module: "dropped",
    objects: [],
    want: { plan: ["create files"], exit: 2, compare: 1 },
    warnings: ["file-empty", "export-incomplete"],
  },
  {
    name: "an XR that composes nothing yet",
    xr: xrWith({ crossplane: { resourceRefs: [] } }),
    objects: FOREIGN,
    want: { plan: ["create data", "create files"], exit: 0, compare: 1 },
    prints: "ignored 3 observed resources",
  },
  {
    name: "objects of other XRs, and of none",
    objects: [...FOREIGN, FILES, DATA],
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
    prints: "ignored 3 observed resources",
  },
  {
    name: "leaked objects that the XR controls and does not reference",
    objects: [
      exported("files", named(BUCKET, "old-files")),
      exported("gone", named(BUCKET, "gone")),
      FILES,
      DATA,
    ],
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
    prints: "ignored 2 observed resources",
  },
  {
    name: "referenced objects without owner references",
    module: "dropped",
    objects: [
      exported("files", DESIRED.files, { ownerReferences: undefined }),
      exported("data", DESIRED.data, { ownerReferences: [], uid: undefined }),
    ],
    want: { plan: DELETE_DATA, exit: 1, compare: 0 },
  },
  {
    name: "a referenced object of an XR with the same name and another UID",
    module: "dropped",
    objects: [FILES, exported("data", DESIRED.data, ownedBy({ uid: "other" }))],
    want: { plan: ["keep files"], exit: 2, compare: 2 },
    warnings: ["export-incomplete"],
  },
  {
    name: "an unreferenced object of an XR with the same name and another UID",
    module: "rekeyed",
    xr: xrWith({}),
    objects: [
      exported("files", named(BUCKET, "old"), ownedBy({ uid: "other" })),
    ],
    want: { plan: ["create files", "create volume"], exit: 2, compare: 1 },
    warnings: ["export-incomplete"],
  },
  {
    name: "a referenced object without its name in the pipeline",
    objects: [exported("files", DESIRED.files, { annotations: {} }), DATA],
    want: { plan: [], exit: 2, compare: 2 },
    prints: "composition-resource-name: expected text",
  },
  {
    name: "an object in another API version",
    objects: [inVersion(FILES, "v1beta2"), DATA],
    want: { plan: KEEP_BOTH, exit: 2, compare: 2 },
    warnings: ["export-version"],
    prints: "kubectl get bucket.v1beta1.storage.example.org",
  },
  {
    name: "a deletion beside an object in another API version",
    module: "dropped",
    objects: [inVersion(FILES, "v1beta2"), DATA],
    want: { plan: DELETE_DATA, exit: 2, compare: 2 },
    warnings: ["export-version"],
  },
  {
    name: "an object in both API versions",
    objects: [inVersion(FILES, "v1beta2"), FILES, DATA],
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
  },
  {
    name: "an XR that is not in the referenceable version",
    xrd: xrd("v2"),
    objects: [FILES, DATA],
    want: { plan: KEEP_BOTH, exit: 2, compare: 2 },
    warnings: ["export-version"],
    prints: "kubectl get xbucket.v2.example.org",
  },
  {
    name: "an XR in the referenceable version",
    xrd: xrd("v1"),
    objects: [FILES, DATA],
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
  },
  {
    name: "a legacy XR without its XRD, and an incomplete export",
    module: "dropped",
    xr: xrWith({ resourceRefs: REFERENCES }),
    objects: [FILES],
    want: { plan: ["keep files"], exit: 2, compare: 2 },
    warnings: ["export-incomplete"],
  },
  {
    name: "a legacy XR with an XRD of another scope",
    xr: xrWith({ resourceRefs: REFERENCES }),
    xrd: xrd("v1"),
    objects: [FILES],
    want: { plan: [], exit: 2, compare: 2 },
    prints: "scope Namespaced, got spec.resourceRefs",
  },
  {
    name: "references that are not a list",
    xr: xrWith({ crossplane: { resourceRefs: "none" } }),
    objects: [FILES, DATA],
    want: { plan: [], exit: 2, compare: 2 },
    prints: "spec.crossplane.resourceRefs: expected a list, got text",
  },
  {
    name: "an XR from Git, and an export of the whole cluster",
    module: "dropped",
    xr: FROM_GIT,
    objects: [...FOREIGN, FILES, DATA],
    want: { plan: DELETE_DATA, exit: 1, compare: 0 },
    prints: "ignored 3 observed resources",
  },
  {
    name: "a handwritten XR and handwritten objects",
    xr: FROM_GIT,
    objects: Object.entries(DESIRED).map(([key, resource]) =>
      exported(key, resource, {
        labels: undefined,
        namespace: undefined,
        ownerReferences: undefined,
        uid: undefined,
      }),
    ),
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
  },
  {
    name: "a selector that no longer matches the referenced Composition",
    xr: xrWith({
      crossplane: {
        resourceRefs: REFERENCES,
        compositionRef: { name: "buckets" },
        compositionSelector: { matchLabels: { tier: "old" } },
      },
    }),
    objects: [FILES, DATA],
    want: { plan: KEEP_BOTH, exit: 0, compare: 0 },
  },
  {
    name: "a paused XR",
    module: "dropped",
    xr: xrWith(EXPORTED.spec, {
      annotations: { "crossplane.io/paused": "true" },
    }),
    objects: [FILES, DATA],
    want: { plan: [], exit: 0, compare: 2 },
    prints: "paused",
  },
];

const { run, write } = useInProcessWorkspace();

beforeAll(async () => {
  for (const [name, response] of Object.entries(MODULES)) {
    const path = `${name}.wasm`;
    const message = fromJson(RunFunctionResponseSchema, response);
    write(path, await moduleWithResponse(message));
    write(
      `${name}.yaml`,
      composition({ a: { module: { type: "Path", path } } }),
    );
  }
});

const listOf = (items) => ({ apiVersion: "v1", kind: "List", items });
const codesIn = (stderr) =>
  [...stderr.matchAll(/: warning: .* \[(.+)\]$/gmu)].map(([, code]) => code);
const planIn = (stderr) =>
  [...stderr.matchAll(/: plan: ([a-z ]+) "(.+?)"/gu)].map(
    ([, action, name]) => `${action} ${name}`,
  );

/** Runs `render` and `module run` on `xr.yaml`. */
async function preview(module, flags) {
  return [
    await run(`render xr.yaml ${module}.yaml --module-dir . ${flags}`),
    await run(`module run ${module}.wasm --xr xr.yaml ${flags}`),
  ];
}

const compare = (old, next, flags) =>
  run(
    `module compare ${old}.wasm ${next}.wasm --xrs xr.yaml --composition ${old}.yaml ${flags}`,
  );

describe("render, module run and module compare", () => {
  it.each(CASES)("agree about $name", async (testCase) => {
    const { module = "kept", prints = "", want, warnings = [] } = testCase;
    write("xr.yaml", testCase.xr ?? EXPORTED);
    write("observed.yaml", listOf(testCase.objects));
    write("xrd.yaml", testCase.xrd ?? "");
    const flags = `-o observed.yaml ${testCase.xrd ? "--xrd xrd.yaml" : ""}`;

    const previews = await preview(module, `${flags} --fail-on-delete`);
    const compared = await compare("kept", "renamed", flags);

    for (const { code, stderr } of previews)
      expect({ code, plan: planIn(stderr) }, stderr).toEqual({
        code: want.exit,
        plan: want.plan,
      });
    expect(compared.code, compared.stdout).toBe(want.compare);
    for (const { stderr, stdout } of [...previews, compared]) {
      expect(codesIn(stderr), stderr).toEqual(warnings);
      expect(stderr + stdout).toContain(prints);
    }
  });

  it.each([
    ["a nested XR", { crossplane: { resourceRefs: REFERENCES } }],
    ["a nested legacy XR", { resourceRefs: REFERENCES }],
    [
      "a claim",
      {
        compositionRef: { name: "a" },
        resourceRef: { kind: "XDatabase", name: "orders" },
      },
    ],
  ])(
    "say that the resources of %s are deleted with it",
    async (_name, spec) => {
      const nested = { ...DATA, spec: { ...spec, deletionPolicy: "Orphan" } };
      write("xr.yaml", EXPORTED);
      write("observed.yaml", listOf([FILES, nested]));

      const results = [
        ...(await preview("dropped", "-o observed.yaml")),
        await compare("kept", "dropped", "-o observed.yaml"),
      ];

      for (const { stderr, stdout } of results) {
        expect(stderr + stdout).toMatch(
          /resources are deleted with it: Bucket shop-files|XDatabase orders and its resources are deleted/u,
        );
        expect(stderr).not.toContain("keeps the external resource");
      }
      for (const { stderr } of await preview("kept", "-o observed.yaml"))
        expect(stderr).toContain("whose own pipeline was not run");
    },
  );

  it("do not pass while a requirement is unknown", async () => {
    write("xr.yaml", EXPORTED);
    write("observed.yaml", listOf([FILES, DATA]));
    const flags = "-o observed.yaml --fail-on-delete";

    const unknown = [
      ...(await preview("requiring", flags)),
      await compare("requiring", "requiring", "-o observed.yaml"),
    ];
    const known = await preview("requiring", `${flags} -e observed.yaml`);

    for (const { code, stderr, stdout } of unknown) {
      expect(code).toBe(2);
      expect(stderr + stdout).toContain('requires "settings"');
    }
    expect(known).toMatchObject([{ code: 0 }, { code: 0 }]);
  });

  it.each([
    ["spec.compositionRef", { compositionRef: { name: "buckets" } }, true],
    ["spec.crossplane", { crossplane: {} }, false],
  ])(
    "agree whether an XR with %s has connection details",
    async (_name, fields, isLegacy) => {
      const writeConnectionSecretToRef = { name: "a", namespace: "a" };
      const spec = { ...fields, writeConnectionSecretToRef };
      write("xr.yaml", xrWith(spec, { namespace: undefined }));

      const previews = await preview("detailed", "");
      const { code } = await compare("kept", "detailed", "");

      for (const { stderr } of previews)
        expect(stderr.includes("only a legacy XR has them")).toBe(!isLegacy);
      expect(code).toBe(isLegacy ? 1 : 0);
    },
  );
});

describe("--fail-on-warning", () => {
  beforeEach(() => {
    write("xr.yaml", EXPORTED);
    write("observed.yaml", listOf([...FOREIGN, FILES, DATA]));
  });
  const flags = "-o observed.yaml --fail-on-warning";

  it("exits with 1 after the output, and names the codes", async () => {
    for (const { code, stderr, stdout } of await preview("renamed", flags)) {
      expect(code).toBe(1);
      expect(stdout).toContain("kind: Bucket");
      expect(stderr).toMatch(/--fail-on-warning: .* got field-ignored\n$/u);
    }
  });

  it("passes for ignored objects, and for an allowed code", async () => {
    const results = [
      ...(await preview("kept", flags)),
      ...(await preview("renamed", `${flags} --allow-warning field-ignored`)),
    ];

    expect(results.map(({ code }) => code)).toEqual([0, 0, 0, 0]);
  });

  it("fails with --quiet too", async () => {
    const [{ code, stderr }] = await preview("renamed", `${flags} --quiet`);

    expect({ code, lines: stderr.split("\n").length }).toEqual({
      code: 1,
      lines: 2,
    });
  });

  it("refuses an unknown code", async () => {
    const results = await preview("kept", `${flags} --allow-warning ignored`);

    expect(results).toMatchObject([{ code: 2 }, { code: 2 }]);
  });

  it("applies to the schemas of --crds in both commands", async () => {
    write("crds.yaml", {
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      spec: {
        group: "storage.example.org",
        names: { kind: "Bucket" },
        versions: [
          {
            name: "v1beta1",
            schema: { openAPIV3Schema: { required: ["spec"] } },
          },
        ],
      },
    });

    write("xr.yaml", FROM_GIT);

    const results = await preview("kept", "--fail-on-warning --crds crds.yaml");

    for (const { code, stderr } of results) {
      expect(code).toBe(1);
      expect(codesIn(stderr)).toEqual(["resource-rejected", "schema-missing"]);
    }
  });
});

describe("module run --request --fail-on-delete", () => {
  const request = {
    observed: {
      composite: { resource: EXPORTED },
      resources: { files: { resource: FILES } },
    },
  };

  it.each([
    ["a file that may be incomplete", request, 2],
    ["Crossplane's own request", { type: "REQUEST", payload: request }, 0],
    ["a request without an XR", { meta: { tag: "a" } }, 2],
  ])("with a missing resource in %s", async (_name, file, exit) => {
    write("request.json", file);

    const { code, stderr } = await run(
      "module run dropped.wasm --request request.json --fail-on-delete",
    );

    expect(code, stderr).toBe(exit);
  });
});

describe("module compare", () => {
  const other = { ...FROM_GIT, metadata: { name: "blog", namespace: "a" } };
  const claim = {
    apiVersion: XR_TYPE.apiVersion,
    kind: "Bucket",
    metadata: { name: "claim", namespace: "a" },
    spec: { resourceRef: { ...XR_TYPE, name: "blog" } },
  };

  it.each([
    ["an XR in another API version", [inVersion(other, "v2")], 2],
    ["an XR in both versions", [inVersion(other, "v2"), other], 0],
    ["a claim without its XR", [claim], 2],
    ["a claim with its XR", [claim, other], 0],
    [
      "an XR of another Composition",
      [{ ...other, spec: { crossplane: { compositionRef: { name: "b" } } } }],
      0,
    ],
  ])("with %s beside a compared XR", async (_name, others, exit) => {
    write("xr.yaml", listOf([FROM_GIT, ...others]));

    const { code, stdout } = await compare("kept", "kept", "");

    expect(code, stdout).toBe(exit);
    expect(stdout.includes("could not be compared")).toBe(exit === 2);
  });

  it("is inconclusive for a Composition in which any of several steps may run the module", async () => {
    const step = (path) => ({ module: { type: "Path", path } });
    const second = composition({
      a: step("dropped.wasm"),
      b: step("renamed.wasm"),
    });
    second.metadata.name = "second";
    write("both.yaml", listOf([composition({ a: step("kept.wasm") }), second]));
    const using = (name) =>
      xrWith({ crossplane: { compositionRef: { name } } }, { name });
    write("xr.yaml", listOf([using("buckets"), using("second")]));

    const { code, stdout } = await run(
      "module compare kept.wasm kept.wasm --xrs xr.yaml --composition both.yaml",
    );

    expect(code).toBe(2);
    expect(stdout).toMatch(/second .*select one with --step or --module/u);
  });
});
