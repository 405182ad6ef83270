/** The gate judges a pull request against the export, also if it edits a file that both sides get. */
import { beforeEach, describe, expect, it } from "vitest";

import { inputOf, xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import { serve } from "./compared-server.js";
import {
  composes,
  containerStep,
  expectReport,
  moduleStep,
  synced,
  usePipelines,
  xrdOf,
} from "./pipelines.js";

const FILES = "--xrs xrs.yaml -o observed.yaml --composition base.yaml";
const MODULES = `old.wasm new.wasm ${FILES} --step db`;
const COMPOSITIONS = `${FILES} --new-composition head.yaml`;
const BOTH_COMMANDS = [
  ["two modules", MODULES],
  ["two Compositions", COMPOSITIONS],
];

const EXTERNAL_NAME = "crossplane.io/external-name";
const TEXT = { type: "string" };
const OTHER_KIND = { apiVersion: "a.org/v1" };
const sized = (size) => ({ compose: "db", fields: { data: { size } } });
const BY_SIZE = [sized("20"), { when: "spec.large", ...sized("500") }];
const LARGE = { resources: ["db"], spec: { large: "yes" } };
const TEMPLATES = containerStep("go-templating");
const HELD_BACK = {
  compositionUpdatePolicy: "Manual",
  compositionRevisionRef: { name: "one" },
};

const patching = (input) =>
  containerStep("patch", {
    apiVersion: "pt.fn.crossplane.io/v1beta1",
    ...input,
  });

describe.skipIf(missingTool("go"))("module compare against the export", () => {
  const { compare, write, writeExport, writePipeline } = usePipelines();
  const gate = (args) => compare(`${args} --allow-changes`);

  /** A pull request that leaves the Composition as it is. */
  function keepPipeline(...steps) {
    writePipeline("base.yaml", steps);
    writePipeline("head.yaml", steps);
  }

  it.each([
    { count: 1, want: "kubectl get configmap shop-gone-0 --namespace a" },
    { count: 6, want: "kubectl get configmap --all-namespaces" },
  ])(
    "exports $count missing resources without the label that Crossplane removes from a deleted one",
    async ({ count, want }) => {
      keepPipeline(moduleStep("db", composes("db")));
      const missing = Array.from({ length: count }, (_, at) => `gone-${at}`);
      writeExport({ resources: ["db"], missing });

      expectReport(await gate(MODULES), 2, `\n${want} --output yaml\n`);
    },
  );

  describe.each(BOTH_COMMANDS)(
    "an edit of the XRD, with %s",
    (_name, sides) => {
      const gateWith = (xrd, flags = "") => {
        write("xrd.yaml", xrd);
        return gate(`${sides} --xrd xrd.yaml ${flags}`);
      };

      it("shows the effect of a renamed field, also on the XR's creation", async () => {
        keepPipeline(moduleStep("db", BY_SIZE));
        writeExport(LARGE);

        const result = await gateWith(
          xrdOf({ huge: TEXT }),
          "--include-creation",
        );

        expectReport(result, 0, /the XRD removes spec\.large\n/u);
        expect(result.stdout.match(/"500" → "20"|500 → 20/gu)).toHaveLength(2);
      });

      it("runs the earlier and the later steps for each side", async () => {
        keepPipeline(
          moduleStep("first", [{ when: "spec.large", compose: "replica" }]),
          moduleStep("db", composes("db")),
          moduleStep("last", [{ when: "spec.large", compose: "backup" }]),
        );
        writeExport({ ...LARGE, resources: ["replica", "db", "backup"] });

        expectReport(await gateWith(xrdOf()), 1, /delete 2/u);
      });

      it("fails for a default that leaves a resource behind, and passes one that no module reads", async () => {
        const rule = { when: "spec.large", compose: "db", fields: OTHER_KIND };
        keepPipeline(
          moduleStep("db", [{ compose: "db" }, rule]),
          containerStep("auto-ready"),
        );
        writeExport({ resources: ["db"] });
        const withDefault = { ...TEXT, default: "yes" };

        expectReport(
          await gateWith(xrdOf({ large: withDefault })),
          1,
          /left behind/u,
        );
        expectReport(
          await gateWith(xrdOf({ tier: withDefault })),
          0,
          /the XRD sets spec\.tier\n1 of 1 the same/u,
        );
      });

      it("fails if an XR from Git leaves a resource of the export that it replaces behind", async () => {
        const rule = { when: "spec.large", compose: "db", fields: OTHER_KIND };
        keepPipeline(moduleStep("db", [{ compose: "db" }, rule]));
        writeExport({ resources: ["db"] });
        write("deployed.yaml", xr("a/shop", {}, { uid: undefined }));
        const gateWithXr = (spec) => {
          write("git.yaml", xr("a/shop", spec, { uid: undefined }));
          return gateWith(
            xrdOf({ large: TEXT }),
            "--xrs git.yaml --deployed-xrs deployed.yaml",
          );
        };

        expectReport(
          await gateWithXr({ large: "yes" }),
          1,
          /db .* left behind/u,
        );
        expectReport(await gateWithXr({}), 0, /1 of 1 the same/u);
      });

      it("gives an XR from Git the fields that Crossplane has set in its export", async () => {
        const rule = { when: "spec.crossplane.resourceRefs", compose: "db" };
        keepPipeline(
          moduleStep("db", [{ compose: "db", fields: OTHER_KIND }, rule]),
        );
        writeExport({ resources: ["db"] });
        write("git.yaml", xr("a/shop", {}, { uid: undefined }));

        expectReport(
          await gateWith(xrdOf({}), "--xrs git.yaml --deployed-xrs git.yaml"),
          0,
          /1 of 1 the same/u,
        );
      });

      it("fails if it drops a status field that the module writes", async () => {
        keepPipeline(moduleStep("db", [{ status: { host: "a" } }]));
        writeExport({ resources: [], status: { ...synced(), host: "a" } });

        expectReport(await gateWith(xrdOf({}, { host: TEXT })), 0, /1 of 1/u);
        expectReport(
          await gateWith(xrdOf({}, { endpoint: TEXT })),
          1,
          /fails: the XRD does not declare status\.host/u,
        );
      });

      it("gives an XR from Git the defaults on both sides", async () => {
        keepPipeline(moduleStep("db", BY_SIZE));
        write("xrs.yaml", xr("a/shop", {}, { uid: undefined }));
        write("observed.yaml", { apiVersion: "v1", kind: "List", items: [] });

        expectReport(
          await gateWith(xrdOf({ large: { ...TEXT, default: "yes" } })),
          0,
          /shop +the same\n1 of 1 the same/u,
        );
      });

      it("reaches an XR that a revision holds back, although an edit of the pipeline does not", async () => {
        const step = { rules: composes("db"), nextRules: [] };
        writePipeline("base.yaml", [moduleStep("db", step)]);
        writePipeline("head.yaml", [moduleStep("db", [])]);
        writeExport({ ...LARGE, own: HELD_BACK });
        const tier = { ...TEXT, default: "basic" };

        expectReport(
          await gateWith(xrdOf({ large: TEXT })),
          0,
          /1 not reached/u,
        );
        expectReport(
          await gateWith(xrdOf({ large: TEXT, tier })),
          0,
          /sets spec\.tier, and the XR's own revision was not run/u,
        );
        expectReport(
          await gateWith(xrdOf()),
          2,
          /removes spec\.large, .* stays on revision one/u,
        );
      });

      it.each([
        ["a template", TEMPLATES, "", 2],
        [
          "a selector with the field",
          containerStep("environment-configs", {
            selector: [{ valueFromFieldPath: "spec.large" }],
          }),
          "",
          2,
        ],
        [
          "a skipped template",
          TEMPLATES,
          "--skip-function function-go-templating",
          0,
        ],
        ...[
          ["a patch from the field", { fromFieldPath: "spec.large" }, 2],
          ["a patch from its parent", { fromFieldPath: "spec" }, 2],
          [
            "a combined patch",
            { combine: { variables: [{ fromFieldPath: "spec[large]" }] } },
            2,
          ],
          ["a patch from another field", { fromFieldPath: "spec.region" }, 0],
        ].map(([name, patch, code]) => [
          name,
          patching({ patchSets: [{ name: "a", patches: [patch] }] }),
          "",
          code,
        ]),
      ])("evaluates %s that cannot run", async (_step, step, flags, code) => {
        keepPipeline(moduleStep("db", composes("db")), step);
        writeExport(LARGE);

        expectReport(
          await gateWith(xrdOf(), flags),
          code,
          /the XRD removes spec\.large/u,
        );
      });
    },
  );

  it("runs <old> for a held-back XR that only the XRD reaches, without pulling the step's module", async () => {
    const input = inputOf({
      module: { type: "Path", path: "absent.wasm" },
      config: { rules: composes("db"), nextRules: [] },
    });
    keepPipeline(moduleStep("db", [], { input }));
    writeExport({ resources: ["db"], own: HELD_BACK });
    write("xrd.yaml", xrdOf({ tier: { ...TEXT, default: "basic" } }));

    expectReport(
      await gate(`${MODULES} --xrd xrd.yaml`),
      0,
      /1 of 1 the same/u,
    );
  });

  it("notes a stored value that the XRD no longer permits", async () => {
    keepPipeline(moduleStep("db", composes("db")));
    writeExport(LARGE);
    write("xrd.yaml", xrdOf({ large: { ...TEXT, enum: ["no"] } }));

    expectReport(
      await gate(`${COMPOSITIONS} --xrd xrd.yaml`),
      0,
      /note: some XRs are invalid under their XRD/u,
    );
  });

  describe("another external name on both sides", () => {
    const LEFT_BEHIND =
      /both versions leave the existing resource "db" behind/u;
    const named = (name) => ({
      ...OTHER_KIND,
      kind: "Database",
      metadata: {
        name: "db",
        namespace: "a",
        annotations: {
          [EXTERNAL_NAME]: name,
          "crossplane.io/composition-resource-name": "db",
        },
      },
    });
    const naming = (step, name) =>
      moduleStep(step, [{ compose: "db", fields: named(name) }]);
    const serveName = (name) =>
      serve(() => ({
        desired: { resources: { db: { resource: named(name) } } },
      }));
    const patchOf = (toFieldPath) =>
      patching({ resources: [{ name: "db", patches: [{ toFieldPath }] }] });

    function writeDatabase(status = synced(), own = {}) {
      const resourceRefs = [{ ...OTHER_KIND, kind: "Database", name: "db" }];
      write("xrs.yaml", {
        ...xr("a/shop", { crossplane: { ...own, resourceRefs } }),
        status,
      });
      write("observed.yaml", named("chosen"));
    }

    beforeEach(() => writeDatabase());

    it.each([
      ["a template", TEMPLATES, "", 2],
      [
        "a skipped template",
        TEMPLATES,
        "--skip-function function-go-templating",
        0,
      ],
      [
        "skipped auto-ready",
        containerStep("auto-ready"),
        "--skip-function function-auto-ready",
        2,
      ],
      [
        "a patch of the name",
        patchOf(`metadata.annotations[${EXTERNAL_NAME}]`),
        "",
        0,
      ],
      ["another patch", patchOf("spec.size"), "", 2],
    ])("is evaluated before %s", async (_name, step, flags, code) => {
      keepPipeline(naming("db", "default"), step);

      expectReport(await gate(`${COMPOSITIONS} ${flags}`), code, LEFT_BEHIND);
    });

    it("names the remedies before a template, and passes if that restores the name", async () => {
      const { port } = await serveName("chosen");
      keepPipeline(naming("db", "default"), TEMPLATES);

      expectReport(
        await gate(MODULES),
        2,
        /"go-templating" may restore .*--target.*--skip-function/u,
      );
      expectReport(
        await gate(
          `${MODULES} --target function-go-templating=127.0.0.1:${port}`,
        ),
        0,
        "1 of 1 the same",
      );
    });

    describe("against a server", () => {
      async function compareServers(name, later = [], flags = "") {
        const { url } = await serveName(name);
        keepPipeline(containerStep("shop"), ...later);
        return await compare(
          `${url} ${url} ${FILES} --function function-shop ${flags}`,
        );
      }

      it.each([
        ["no later step", []],
        ["a later template", [TEMPLATES]],
        [
          "a later module that keeps the name",
          [moduleStep("last", composes("other"))],
        ],
      ])("is inconclusive with %s", async (_name, later) => {
        const result = await compareServers("default", later);

        expectReport(
          result,
          2,
          /from "chosen" to "default".*--env.*--allow-delete/u,
        );
        expect(result.stderr).not.toContain("only the given variables");
      });

      it.each([
        ["the exported name", "chosen", [], "--include-creation"],
        [
          "a later module that restores it",
          "default",
          [naming("last", "chosen")],
          "",
        ],
        [
          "an accepted loss",
          "default",
          [],
          "--allow-changes --allow-delete db",
        ],
      ])(
        "passes with %s, and states its limit",
        async (_name, name, later, flags) => {
          expectReport(
            await compareServers(name, later, flags),
            0,
            "both sides had only the given variables and files",
          );
        },
      );

      it("passes an XR that is not Synced, and notes one on an older revision", async () => {
        writeDatabase(synced("False"));
        expectReport(await compareServers("default"), 0, "1 of 1 the same");
        writeDatabase(synced(), HELD_BACK);
        expectReport(
          await compareServers("default"),
          0,
          /before you move it .* "db" behind/u,
        );
      });
    });
  });

  describe("a renamed context key before a step that cannot run", () => {
    function gateBefore(step, name, flags = "") {
      const withKey = (key) => [{ compose: "db" }, { context: { [key]: "a" } }];
      keepPipeline(
        moduleStep("db", {
          rules: withKey("keep"),
          nextRules: withKey("retain"),
        }),
        { step, functionRef: { name } },
      );
      writeExport({ resources: ["db"] });
      return gate(`${MODULES} ${flags}`);
    }

    it.each([
      ["ready", "function-auto-ready"],
      ["detect-readiness", "crossplane-contrib-function-auto-ready"],
      ["last", "autoready"],
      ["automatically-detect-ready-composed-resources", "function-last"],
      ["automatically-detect-readiness", "function-last"],
    ])("passes for auto-ready as the step %s of %s", async (step, name) => {
      expectReport(await gateBefore(step, name), 0, "1 changed");
    });

    it.each([
      ["until-ready", "function-gates", "--functions"],
      ["gates", "function-readiness-gates", "--functions"],
      ["gates", "function-wait-ready", "--functions"],
      ["extra-resources", "function-extras", "--target"],
    ])("is inconclusive for the step %s of %s", async (step, name, remedy) => {
      expectReport(await gateBefore(step, name), 2, remedy);
    });

    it("passes if --functions has the package of auto-ready", async () => {
      write("functions.yaml", {
        apiVersion: "pkg.crossplane.io/v1",
        kind: "Function",
        metadata: { name: "function-ready" },
        spec: { package: "example.org/function-auto-ready:v1" },
      });

      expectReport(
        await gateBefore(
          "ready",
          "function-ready",
          "--functions functions.yaml",
        ),
        0,
        "1 changed",
      );
    });
  });

  it("assumes that a later template adds a required field of the status", async () => {
    const first = moduleStep("db", [{ status: { db: { host: "a" } } }]);
    const db = {
      type: "object",
      required: ["port"],
      properties: { host: TEXT, port: TEXT },
    };
    write("xrd.yaml", xrdOf({}, { db }));
    writeExport({ resources: [] });

    keepPipeline(first, TEMPLATES);
    expectReport(await gate(`${COMPOSITIONS} --xrd xrd.yaml`), 0, /1 of 1/u);
    keepPipeline(first);
    expectReport(
      await gate(`${COMPOSITIONS} --xrd xrd.yaml`),
      1,
      /the old side is rejected too/u,
    );
  });

  it("prunes the exported status on the new side", async () => {
    const server = await serve(({ observed }) => ({
      context: { id: observed.composite.resource.status.id ?? "none" },
    }));
    keepPipeline(TEMPLATES);
    writeExport({ resources: [], status: { ...synced(), id: "x7" } });
    write("xrd.yaml", xrdOf());

    expectReport(
      await gate(
        `${COMPOSITIONS} --xrd xrd.yaml --target function-go-templating=127.0.0.1:${server.port}`,
      ),
      0,
      /id: x7 → none/u,
    );
  });

  it("gives a server the XR with the XRD's defaults, like the other side", async () => {
    const server = await serve(({ observed }) => ({
      context: { tier: observed.composite.resource.spec.tier },
    }));
    keepPipeline(TEMPLATES);
    writeExport({ resources: [] });
    write("xrd.yaml", xrdOf({ tier: { ...TEXT, default: "basic" } }));

    expectReport(
      await compare(`${server.url} ${server.url} ${FILES} --xrd xrd.yaml`),
      0,
      /1 of 1 the same/u,
    );
  });

  describe.each(BOTH_COMMANDS)(
    "an edit of the context, with %s",
    (_name, sides) => {
      const EDITED = `${sides} --context-values isNew=true`;
      const harms = [
        [
          "leaves a resource behind",
          { compose: "db", fields: OTHER_KIND },
          2,
          /both versions leave the existing resource "db" behind/u,
        ],
        [
          "makes a resource invalid",
          { compose: "db", fields: { metadata: { labels: { a: "+" } } } },
          1,
          /fails: the API server rejects/u,
        ],
        [
          "drops a resource",
          { drop: "db" },
          2,
          /neither version returns the existing resource "db"/u,
        ],
        ["fails", { fatal: "no way" }, 2, /could not be compared.* no way/u],
      ];

      it.each(harms)(
        "does not pass if a later module then %s",
        async (_harm, rule, code, text) => {
          keepPipeline(
            moduleStep("db", composes("db")),
            moduleStep("last", [{ when: "context.isNew", ...rule }]),
          );
          writeExport({ resources: ["db"] });

          expectReport(await gate(sides), 0, /1 of 1 the same/u);
          expectReport(await gate(EDITED), code, text);
        },
      );

      it("passes with --allow-delete, and for an XR that is not Synced", async () => {
        const rule = {
          when: "context.isNew",
          compose: "db",
          fields: OTHER_KIND,
        };
        keepPipeline(moduleStep("db", [{ compose: "db" }, rule]));

        writeExport({ resources: ["db"] });
        expectReport(
          await gate(`${EDITED} --allow-delete db`),
          0,
          /left behind, accepted/u,
        );
        writeExport({ resources: ["db"], status: synced("False") });
        expectReport(await gate(EDITED), 0, /1 of 1 the same/u);
      });
    },
  );

  it("is inconclusive if the old side fails only here, unless the XR fails in the cluster too", async () => {
    const needsContext = { unless: "context.project", fatal: "no project" };
    writePipeline("base.yaml", [
      moduleStep("db", [needsContext, { compose: "db" }]),
    ]);
    writePipeline("head.yaml", [moduleStep("db", composes("db"))]);

    writeExport({ resources: ["db"] });
    expectReport(
      await gate(COMPOSITIONS),
      2,
      /ran in the cluster, and fails here: .*no project/u,
    );
    writeExport({ resources: ["db"], status: synced("False") });
    expectReport(await gate(COMPOSITIONS), 0, /runs, and failed before/u);
  });

  describe("with --crds", () => {
    const database = (version, spec) =>
      moduleStep("db", [
        {
          compose: "db",
          fields: {
            apiVersion: `a.org/${version}`,
            kind: "Database",
            data: undefined,
            spec,
          },
        },
      ]);
    function gateWithCrd(flags = "") {
      const spec = {
        type: "object",
        required: ["size"],
        properties: { size: { type: "integer" } },
      };
      const openAPIV3Schema = {
        type: "object",
        "x-kubernetes-preserve-unknown-fields": true,
        properties: { spec },
      };
      write("crds.yaml", {
        apiVersion: "apiextensions.k8s.io/v1",
        kind: "CustomResourceDefinition",
        spec: {
          group: "a.org",
          names: { kind: "Database" },
          versions: [{ name: "v1", schema: { openAPIV3Schema } }],
        },
      });
      writeExport({ resources: [] });
      return gate(`${COMPOSITIONS} --crds crds.yaml ${flags}`);
    }

    it("fails for an API version that the CRD does not serve", async () => {
      writePipeline("base.yaml", [database("v1", { size: 1 })]);
      writePipeline("head.yaml", [database("v2", { size: 1 })]);

      expectReport(
        await gateWithCrd(),
        1,
        /fails: .* CRD serves \(v1\), got "a.org\/v2"/u,
      );
    });

    it("assumes that a step which cannot run adds a field that both sides omit, but corrects no value", async () => {
      keepPipeline(database("v1", {}), TEMPLATES);
      expectReport(await gateWithCrd(), 0, /1 of 1 the same/u);
      keepPipeline(database("v1", { size: "1" }), TEMPLATES);
      expectReport(await gateWithCrd(), 2, /spec\.size: got string/u);
      const patches = [{ toFieldPath: "spec.size" }];
      keepPipeline(
        database("v1", { size: "1" }),
        patching({ resources: [{ name: "db", patches }] }),
      );
      expectReport(await gateWithCrd(), 0, /1 of 1 the same/u);
      keepPipeline(TEMPLATES, database("v1", {}));
      expectReport(
        await gateWithCrd("--skip-function function-go-templating"),
        0,
        /1 of 1 the same/u,
      );
      keepPipeline(database("v1", {}));
      expectReport(await gateWithCrd(), 1, /missing propert/u);
    });
  });

  describe("before patch-and-transform", () => {
    const KEY = "apiextensions.crossplane.io/environment";
    const withPatch = (type, fromFieldPath = "name") => ({
      resources: [{ name: "db", base: {}, patches: [{ type, fromFieldPath }] }],
    });
    const FROM_ENVIRONMENT = withPatch("FromEnvironmentFieldPath");
    const TO_XR = {
      ...withPatch("ToCompositeFieldPath"),
      environment: {
        patches: [{ type: "ToCompositeFieldPath", fromFieldPath: "name" }],
      },
    };

    it.each([
      ["a changed value", FROM_ENVIRONMENT, { [KEY]: { name: "b" } }, 2],
      ["a renamed key", FROM_ENVIRONMENT, { [KEY]: { id: "a" } }, 2],
      [
        "a value that is patched into the XR",
        TO_XR,
        { [KEY]: { name: "b" } },
        2,
      ],
      [
        "an added key that a patch reads",
        withPatch("FromEnvironmentFieldPath", "id"),
        { [KEY]: { name: "a", id: "a" } },
        2,
      ],
      [
        "another added key",
        FROM_ENVIRONMENT,
        { [KEY]: { name: "a", id: "a" } },
        0,
      ],
      ["another context key", FROM_ENVIRONMENT, { other: "b" }, 0],
      [
        "a step without such patches",
        withPatch("ToCompositeFieldPath"),
        { [KEY]: { name: "b" } },
        0,
      ],
    ])("evaluates the environment: %s", async (_name, input, context, code) => {
      const rules = [{ context: { [KEY]: { name: "a" }, other: "a" } }];
      const nextRules = [...rules, { context }];
      keepPipeline(moduleStep("db", { rules, nextRules }), patching(input));
      writeExport({ resources: ["db"] });

      expectReport(
        await gate(MODULES),
        code,
        code === 0 ? /1 changed/u : /"patch" may depend on/u,
      );
    });

    it.each([
      ["db", "backup", 0, /removed, accepted/u],
      [
        "backup",
        "db",
        2,
        /patches the resource "backup", which the new version omits/u,
      ],
    ])(
      "evaluates the accepted deletion of %s",
      async (lost, kept, code, text) => {
        keepPipeline(
          moduleStep("db", {
            rules: composes("db", "backup"),
            nextRules: composes(kept),
          }),
          patching({ resources: [{ name: "backup" }] }),
        );
        writeExport({ resources: ["db", "backup"] });

        expectReport(
          await gate(`${MODULES} --allow-delete ${lost}`),
          code,
          text,
        );
      },
    );
  });
});
