/** The gate of `module compare` evaluates what each side's whole pipeline returns. */
import { describe, expect, it } from "vitest";

import { inputOf } from "../../../support/buckets.js";
import { cannedModule } from "../../../support/canned-module.js";
import { missingTool } from "../../../support/tools.js";
import { createRig } from "../../../loader/pulling.js";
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
} from "./pipelines.js";

const FILES = "--xrs xrs.yaml -o observed.yaml --composition base.yaml";
const MODULES = `old.wasm new.wasm ${FILES} --step network`;
const COMPOSITIONS = `${FILES} --new-composition head.yaml`;

const VPC = [{ compose: "vpc" }, { context: { vpcId: "1" } }];
const RENAMED_KEY = [{ compose: "vpc" }, { context: { networkId: "1" } }];
const LABELLED = [...VPC, { metadata: { labels: { version: "2" } } }];
const INVALID_NAME = {
  compose: "owner",
  fields: { metadata: { name: "Owner" } },
};
const DNS = moduleStep("dns", [{ when: "context.vpcId", compose: "zone" }]);
const CALLING_DNS = {
  ...DNS,
  input: {
    ...DNS.input,
    module: { type: "Path", path: "old.wasm", manifestPath: "dns.yaml" },
    config: { rules: [{ call: "https://dns.example.org/" }] },
  },
};
const READY = containerStep("auto-ready");
const TEMPLATES = containerStep("go-templating");
const ENVIRONMENT = containerStep("environment-configs");
const CREDENTIALS = [
  { name: "api", source: "Secret", secretRef: { namespace: "a", name: "api" } },
];

const SETTINGS = {
  requirementName: "settings",
  apiVersion: "v1",
  kind: "ConfigMap",
  name: "settings",
};

const network = (nextRules, rules: object[] = VPC) =>
  moduleStep("network", { rules, nextRules });

describe.skipIf(missingTool("go"))("module compare of whole pipelines", () => {
  const { compare, write, writeExport, writePipeline } = usePipelines();
  const gate = (args) => compare(`${args} --allow-changes`);

  describe("with two modules", () => {
    it.each([
      {
        name: "a renamed context key, after which a later module deletes a resource",
        pipeline: [network(RENAMED_KEY), DNS],
        want: [1, /zone \(ConfigMap\) +removed.*\n.*networkId.*\n.*vpcId/u],
      },
      {
        name: "a context key that the later module ignores",
        pipeline: [network([...VPC, { context: { region: "eu" } }]), DNS],
        want: [0, /region: \(none\) → eu/u],
      },
      {
        name: "a context key that a later module drops",
        pipeline: [
          network([...VPC, { context: { region: "eu" } }]),
          moduleStep("dns", [{ compose: "zone" }, { forget: "region" }]),
        ],
        want: [0, /region: \(none\) → eu \(only in the step "network"\)/u],
      },
      {
        name: "a status field that a later module reads",
        pipeline: [
          network(VPC, [...VPC, { status: { id: "1" } }]),
          moduleStep("dns", [{ when: "status.id", compose: "zone" }]),
        ],
        want: [1, /zone \(ConfigMap\) +removed/u],
      },
      {
        name: "a field that Crossplane ignores, and a later module reads",
        pipeline: [
          network(composes("vpc"), [
            { compose: "vpc", fields: { status: { id: "1" } } },
          ]),
          moduleStep("dns", [
            { when: "resources.vpc.status", compose: "zone" },
          ]),
        ],
        want: [1, /zone \(ConfigMap\) +removed/u],
      },
      {
        name: "a later module that fails",
        pipeline: [
          network(RENAMED_KEY),
          moduleStep("dns", [
            { unless: "context.vpcId", fatal: "no VPC" },
            { compose: "zone" },
          ]),
        ],
        want: [
          1,
          /fails: pipeline step "dns" returned a fatal result: no VPC/u,
        ],
      },
      {
        name: "a resource that moves to a later module",
        pipeline: [network([]), moduleStep("dns", composes("vpc", "zone"))],
        want: [0, /removed, only in the step "network"/u],
      },
      {
        name: "an invalid name that a later module repairs",
        pipeline: [
          network([...VPC, INVALID_NAME]),
          moduleStep("dns", [{ compose: "zone" }, { metadata: {} }]),
        ],
        want: [0, /owner \(ConfigMap\) +added/u],
      },
      {
        name: "an invalid name that a later module keeps",
        pipeline: [network([...VPC, INVALID_NAME]), DNS],
        want: [1, /fails: the composed resource "owner" is named "Owner"/u],
      },
      {
        name: "a password that a later module generates",
        pipeline: [
          network(LABELLED),
          moduleStep("dns", [{ compose: "zone", password: true }]),
        ],
        want: [0, /changes 1 of 2 resources/u],
      },
      {
        name: "a deletion beside a later module whose file is missing",
        pipeline: [
          network([]),
          {
            ...DNS,
            input: {
              ...DNS.input,
              module: { type: "Path", path: "gone.wasm" },
            },
          },
        ],
        want: [2, /could not be compared: .*gone\.wasm/u],
      },
    ])("evaluates $name", async ({ pipeline, want: [code, text] }) => {
      writeExport({ resources: ["vpc", "zone"] });
      writePipeline("base.yaml", [...pipeline, READY]);

      expectReport(await gate(MODULES), code, text);
    });

    describe.each([
      ["another function", TEMPLATES, "", "function-go-templating"],
      [
        "a skipped function",
        TEMPLATES,
        "--skip-function function-go-templating",
        "--skip-function",
      ],
      ["a module without its network", CALLING_DNS, "", "dns.example.org"],
      [
        "a module without its credentials",
        { ...DNS, credentials: CREDENTIALS },
        "",
        'the Secret "a/api"',
      ],
    ])("before %s", (_name, later, flags, cause) => {
      const notRun = `step "${later.step}" .* was not run, because .*${cause}`;

      it.each([
        [
          "a removed context key",
          RENAMED_KEY,
          2,
          `could not be compared: the ${notRun}`,
        ],
        [
          "a changed context key",
          [...VPC, { context: { vpcId: "2" } }],
          2,
          notRun,
        ],
        [
          "an added context key",
          [...VPC, { context: { region: "eu" } }],
          0,
          notRun,
        ],
        ["a label", LABELLED, 0, notRun],
        ["a deletion", VPC.slice(1), 1, "vpc .* removed"],
        ["no change", VPC, 0, "another step must compose[^]*1 of 1 the same"],
      ])("evaluates %s", async (_change, rules, code, text) => {
        writeExport({ resources: ["vpc", "zone"] });
        write("dns.yaml", {
          abi: 1,
          requires: {
            egress: { http: [{ host: "dns.example.org", methods: ["GET"] }] },
          },
        });
        writePipeline("base.yaml", [network(rules), later]);

        expectReport(
          await gate(`${MODULES} ${flags}`),
          code,
          new RegExp(text, "u"),
        );
      });
    });

    it.each([
      ["auto-ready", 0, READY],
      ["the sequencer", 0, containerStep("sequencer")],
      [
        "patch-and-transform",
        0,
        containerStep("pt", {
          apiVersion: "pt.fn.crossplane.io/v1beta1",
          kind: "Resources",
        }),
      ],
      ["a filter", 2, containerStep("cel-filter")],
    ])(
      "exits for a removed context key before %s with %i",
      async (_name, code, later) => {
        writeExport({ resources: ["vpc"] });
        writePipeline("base.yaml", [network(RENAMED_KEY), later]);

        expectReport(await gate(MODULES), code, /vpcId/u);
      },
    );

    describe.each([
      [
        "a container's output",
        [ENVIRONMENT],
        {},
        'without the step "environment-configs"',
      ],
      [
        "a required resource",
        [],
        { requirements: { requiredResources: [SETTINGS] } },
        "--required-resources",
      ],
    ])(
      "before a module that fails without %s",
      (_name, between, fields, cause) => {
        const policy = moduleStep(
          "policy",
          [{ when: "spec.prod", fatal: "no input" }],
          fields,
        );

        it.each([
          ["a label", LABELLED, 0, cause],
          ["a deletion", VPC.slice(1), 1, "vpc .* removed \\("],
        ])("evaluates %s", async (_change, rules, code, text) => {
          writeExport({
            resources: ["vpc"],
            spec: { prod: true },
            status: synced("Unknown"),
          });
          writePipeline("base.yaml", [network(rules), ...between, policy]);

          expectReport(await gate(MODULES), code, new RegExp(text, "u"));
        });
      },
    );

    it.each([
      ["a module follows it", [moduleStep("last", [])], 2],
      ["no module follows it", [READY], 0],
    ])(
      "evaluates a removed context key before environment-configs if %s",
      async (_name, last, code) => {
        writeExport({ resources: ["vpc"] });
        writePipeline("base.yaml", [
          network(RENAMED_KEY),
          ENVIRONMENT,
          ...last,
        ]);

        expectReport(await gate(MODULES), code, /vpcId/u);
      },
    );

    it("calls a later function at --target for each side only if the compared step's responses differ", async () => {
      const server = await serve(({ context, desired }) =>
        "vpcId" in context ? { desired } : {},
      );
      const flags = `--target function-go-templating=127.0.0.1:${server.port}`;
      writeExport({ resources: ["vpc"] });

      writePipeline("base.yaml", [network(VPC), TEMPLATES]);
      expectReport(await gate(`${MODULES} ${flags}`), 0, /1 of 1 the same/u);
      expect(server.requests).toHaveLength(1);
      writePipeline("base.yaml", [network(RENAMED_KEY), TEMPLATES]);
      expectReport(
        await gate(`${MODULES} ${flags}`),
        1,
        /vpc \(ConfigMap\) +removed/u,
      );
      await server.close();
      expectReport(
        await gate(`${MODULES} ${flags}`),
        2,
        /cannot reach the function/u,
      );
    });

    it.each([
      [
        "a later step",
        (step) => [step],
        (step) => [step, moduleStep("dns", [{ drop: "vpc" }])],
      ],
      [
        "an earlier step",
        (step) => [moduleStep("first", composes("vpc")), step],
        (step) => [moduleStep("first", []), step],
      ],
    ])(
      "also evaluates an edit of %s in --new-composition",
      async (name, base, head) => {
        const step = moduleStep("network", name === "a later step" ? VPC : []);
        const module = { type: "Path", path: "new.wasm" };
        writeExport({ resources: ["vpc"] });
        writePipeline("base.yaml", base(step));
        writePipeline(
          "head.yaml",
          head({ ...step, input: { ...step.input, module } }),
        );

        expectReport(
          await gate(`${MODULES} --new-composition head.yaml`),
          1,
          /vpc \(ConfigMap\) +removed/u,
        );
      },
    );
  });

  describe("without modules", () => {
    const first = moduleStep("network", VPC);
    const withModule = (step, module) => ({
      ...step,
      input: { ...step.input, module },
    });
    const raised = (step) =>
      withModule(step, { type: "Path", path: "new.wasm" });

    it.each([
      ["no edit", [first, DNS, READY], 0, /1 of 1 the same/u],
      [
        "two modules that respond as before",
        [raised(first), raised(DNS), READY],
        0,
        /1 of 1 the same/u,
      ],
      [
        "a changed config",
        [moduleStep("network", LABELLED), DNS, READY],
        0,
        /labels\.version/u,
      ],
      [
        "a dropped config",
        [first, moduleStep("dns", []), READY],
        1,
        /zone \(ConfigMap\) +removed/u,
      ],
      ["a removed step", [first, READY], 1, /zone \(ConfigMap\) +removed/u],
      [
        "an added step",
        [first, DNS, moduleStep("cdn", composes("cdn")), READY],
        0,
        /cdn \(ConfigMap\) +added/u,
      ],
      [
        "a renamed step",
        [first, { ...DNS, step: "zones" }, READY],
        0,
        /1 of 1 the same/u,
      ],
      [
        "reordered steps",
        [DNS, first, READY],
        1,
        /zone \(ConfigMap\) +removed/u,
      ],
      [
        "an invalid Input",
        [first, { ...DNS, input: { ...DNS.input, limit: 1 } }, READY],
        1,
        /fails: .*limit/u,
      ],
      [
        "an unpinned tag",
        [
          first,
          withModule(DNS, { type: "OCI", oci: { ref: "127.0.0.1:1/dns:v2" } }),
          READY,
        ],
        1,
        /--allow-unpinned-tags/u,
      ],
      [
        "a step that fails without the resource that it now requires",
        [
          first,
          moduleStep("dns", [{ fatal: "no settings" }], {
            requirements: { requiredResources: [SETTINGS] },
          }),
          READY,
        ],
        2,
        /no settings.*--required-resources/u,
      ],
      [
        "a module that is not here",
        [first, withModule(DNS, { type: "Path", path: "gone.wasm" }), READY],
        2,
        /gone\.wasm/u,
      ],
      [
        "an added container",
        [first, DNS, TEMPLATES, READY],
        2,
        /"go-templating" is added, and was not run/u,
      ],
      [
        "a removed container",
        [first, DNS],
        2,
        /"auto-ready" is removed, and was not run/u,
      ],
      [
        "an edited container",
        [
          first,
          DNS,
          containerStep("auto-ready", { apiVersion: "a/v1", kind: "A" }),
        ],
        2,
        /is edited/u,
      ],
      ["a moved container", [first, READY, DNS], 2, /is moved/u],
      [
        "a module that a container replaces",
        [first, TEMPLATES, READY],
        2,
        /could not be compared/u,
      ],
      [
        "an edited step without its credentials",
        [first, { ...DNS, credentials: CREDENTIALS }, READY],
        2,
        /kubectl get secret api/u,
      ],
    ])("evaluates %s", async (_name, head, code, text) => {
      writeExport({ resources: ["vpc", "zone"] });
      writePipeline("base.yaml", [first, DNS, READY]);
      writePipeline("head.yaml", head);

      expectReport(await gate(COMPOSITIONS), code, text);
    });

    it("plans a digest bump, and notes a capability that only the new module requires", async () => {
      const registry = await createRig().registry();
      const resource = { apiVersion: "v1", kind: "ConfigMap" };
      const failure = { results: [{ severity: 1, message: "no way" }] };
      async function publish(tag, resources, manifest: object = { abi: 1 }) {
        const wasm = await cannedModule(
          { desired: { resources } },
          { when: "broken", then: failure },
        );
        const { manifestDigest } = registry.addModule("a/b", {
          wasm,
          tag,
          manifest: JSON.stringify(manifest),
        });
        const ref = `${registry.authority}/a/b:${tag}@${manifestDigest}`;
        return [withModule(first, { type: "OCI", oci: { ref } })];
      }
      writeExport(
        { resources: ["vpc"] },
        { name: "broken", resources: [], status: synced("False") },
      );
      writePipeline("base.yaml", await publish("v1", { vpc: { resource } }));
      writePipeline(
        "head.yaml",
        await publish(
          "v2",
          {},
          { abi: 1, requires: { filesystem: { privateTmp: true } } },
        ),
      );

      const { code, stdout } = await gate(`${COMPOSITIONS} --output json`);

      expect(code).toBe(1);
      expect(JSON.parse(stdout)).toMatchObject({
        old: { name: "base.yaml", digest: null },
        new: { name: "head.yaml", digest: null },
        summary: { same: 1, changed: 1, effects: { delete: 1 } },
        notes: [
          expect.stringContaining(
            "only the new module requires a private /tmp",
          ),
        ],
      });
    });

    it("needs a first step of another function to be skipped or started", async () => {
      const server = await serve(() => ({ context: { vpcId: "1" } }));
      const skip = "--skip-function function-environment-configs";
      writeExport({ resources: ["zone"] });
      writePipeline("base.yaml", [ENVIRONMENT, DNS]);
      writePipeline("head.yaml", [ENVIRONMENT, raised(DNS)]);

      expectReport(
        await gate(COMPOSITIONS),
        2,
        /"environment-configs" .* --skip-function/u,
      );
      expectReport(
        await gate(`${COMPOSITIONS} ${skip}`),
        2,
        /the existing resource "zone"/u,
      );
      expectReport(
        await gate(`${COMPOSITIONS} ${skip} --context-values vpcId=1`),
        0,
        /the output is partial/u,
      );
      expectReport(
        await gate(
          `${COMPOSITIONS} --target function-environment-configs=127.0.0.1:${server.port}`,
        ),
        0,
        /1 of 1 the same/u,
      );
      expect(server.requests).toHaveLength(1);
      writePipeline("head.yaml", [
        { ...ENVIRONMENT, input: { apiVersion: "a/v1", kind: "A" } },
        DNS,
      ]);
      expectReport(
        await gate(`${COMPOSITIONS} ${skip} --context-values vpcId=1`),
        2,
        /is edited/u,
      );
    });

    it("is inconclusive if a container between two edited modules cannot run", async () => {
      writeExport({ resources: ["vpc", "zone"] });
      writePipeline("base.yaml", [first, ENVIRONMENT, DNS]);
      writePipeline("head.yaml", [raised(first), ENVIRONMENT, raised(DNS)]);

      expectReport(
        await gate(COMPOSITIONS),
        2,
        /the earlier step "environment-configs"/u,
      );
    });

    it("finds an added step's deletion before a module that lacks a container's output", async () => {
      const policy = moduleStep("policy", [{ fatal: "no environment" }]);
      const filter = moduleStep("filter", [{ drop: "vpc" }]);
      writeExport({ resources: ["vpc"], status: synced("Unknown") });
      writePipeline("base.yaml", [first, ENVIRONMENT, policy]);
      writePipeline("head.yaml", [first, filter, ENVIRONMENT, policy]);

      expectReport(await gate(COMPOSITIONS), 1, /vpc .* removed \(/u);
    });

    it("is inconclusive if a step fails without a resource that its first response required", async () => {
      const { requirementName, name, ...type } = SETTINGS;
      const selector = {
        ...type,
        match: { case: "matchName", value: name },
      } as const;
      const wasm = await cannedModule(
        { requirements: { resources: { [requirementName]: selector } } },
        {
          when: requirementName,
          then: { results: [{ severity: 1, message: "not found" }] },
        },
      );
      write("requiring.wasm", wasm);
      writeExport({ resources: ["vpc"] });
      writePipeline("base.yaml", [first]);
      writePipeline("head.yaml", [
        withModule(first, { type: "Path", path: "requiring.wasm" }),
      ]);

      expectReport(
        await gate(COMPOSITIONS),
        2,
        /not found.*--required-resources/u,
      );
    });

    it("does not blame auto-ready for a broken XR's failure", async () => {
      const policy = moduleStep("policy", [
        { when: "spec.bad", fatal: "no way" },
      ]);
      writeExport(
        { resources: ["vpc"] },
        {
          name: "bad",
          resources: [],
          spec: { bad: true },
          status: synced("False"),
        },
      );
      writePipeline("base.yaml", [first, READY, policy]);
      writePipeline("head.yaml", [
        moduleStep("network", RENAMED_KEY),
        READY,
        policy,
      ]);

      expectReport(await gate(COMPOSITIONS), 0, /both fail: .*no way/u);
    });

    it("gives both sides the same password from their first call of a module", async () => {
      const login = moduleStep("login", [{ compose: "login", password: true }]);
      writeExport({ resources: ["login"] });
      writePipeline("base.yaml", [login]);
      writePipeline("head.yaml", [moduleStep("cdn", composes("cdn")), login]);

      // The module's snapshot is attached in the background, so only some runs would miss it.
      for (let run = 0; run < 3; run += 1)
        expectReport(await gate(COMPOSITIONS), 0, /1 changed/u);
    });

    it("passes a renamed step for which a broken XR fails as before", async () => {
      const rules = [{ when: "spec.bad", fatal: "no way" }, ...VPC];
      writeExport(
        { resources: ["vpc"] },
        {
          name: "bad",
          resources: [],
          spec: { bad: true },
          status: synced("False"),
        },
      );
      writePipeline("base.yaml", [moduleStep("network", rules)]);
      writePipeline("head.yaml", [moduleStep("compose", rules)]);

      expectReport(await gate(COMPOSITIONS), 0, /2 of 2 the same/u);
    });

    it("does not evaluate a Composition that the pull request leaves unchanged", async () => {
      const both = (edited, ...more) =>
        listOf([
          compositionOf([TEMPLATES, first], {}, "other"),
          compositionOf([edited]),
          ...more,
        ]);
      writeExport(
        { resources: ["vpc"], own: { compositionRef: { name: "buckets" } } },
        {
          name: "b",
          resources: ["vpc"],
          own: { compositionRef: { name: "other" } },
        },
      );
      write("base.yaml", both(first));
      write("head.yaml", both(moduleStep("network", LABELLED)));

      expectReport(
        await gate(COMPOSITIONS),
        0,
        /a\/b +its Composition is not changed/u,
      );
      const copy = compositionOf([], {}, "other");
      write("head.yaml", both(moduleStep("network", LABELLED), copy));
      expectReport(await gate(COMPOSITIONS), 2, /expected one/u);
    });

    it("fails a release with which no XR can be created", async () => {
      writeExport({ resources: ["vpc"] });
      writePipeline("base.yaml", [first]);
      // An existing resource keeps its name.
      writePipeline("head.yaml", [
        moduleStep("network", [{ ...INVALID_NAME, compose: "vpc" }]),
      ]);
      expectReport(await gate(COMPOSITIONS), 0, /changes/u);
      expectReport(
        await gate(`${COMPOSITIONS} --include-creation`),
        1,
        /\(creation\) +fails/u,
      );
    });

    it("validates the resources against --crds", async () => {
      const withSpec = (spec) => [
        moduleStep("db", [
          {
            compose: "db",
            fields: { apiVersion: "example.org/v1", kind: "Database", spec },
          },
        ]),
      ];
      const schema = {
        type: "object",
        properties: {
          data: { type: "object", additionalProperties: { type: "string" } },
          spec: { type: "object", properties: { size: { type: "integer" } } },
        },
      };
      write("crds.yaml", {
        apiVersion: "apiextensions.k8s.io/v1",
        kind: "CustomResourceDefinition",
        metadata: { name: "databases.example.org" },
        spec: {
          group: "example.org",
          names: { kind: "Database", plural: "databases" },
          scope: "Namespaced",
          versions: [
            { name: "v1", served: true, schema: { openAPIV3Schema: schema } },
          ],
        },
      });
      writeExport({ resources: [], status: synced("False") });
      const release = (old, next) => {
        writePipeline("base.yaml", withSpec(old));
        writePipeline("head.yaml", withSpec(next));
        return gate(`${COMPOSITIONS} --crds crds.yaml`);
      };

      expectReport(
        await release({ size: 1 }, { sise: 1 }),
        1,
        /does not declare spec\.sise/u,
      );
      expectReport(
        await release({ a: 1 }, { a: 1, b: 1 }),
        1,
        /does not declare spec\.a, spec\.b/u,
      );
      expectReport(await release({ a: 1, b: 1 }, { a: 1 }), 0, /1 changed/u);
    });

    it.each([
      [FILES, /or none with --new-composition, got 0/u],
      [`${COMPOSITIONS} --step network`, /--step needs <old> and <new>/u],
      [`${COMPOSITIONS} --env A=b`, /--env needs <old> and <new>/u],
      [
        `${COMPOSITIONS} --skip-function typo`,
        /no step calls the function "typo"/u,
      ],
      [
        `${COMPOSITIONS} --allow-delete a`,
        /--allow-delete needs --allow-changes/u,
      ],
      [
        `${COMPOSITIONS} --allow-changes --allow-delete ''`,
        /--allow-delete: expected .* got ""/u,
      ],
    ])("refuses %s", async (args, text) => {
      writeExport({ resources: [] });
      writePipeline("base.yaml", [first]);
      writePipeline("head.yaml", [first]);

      expectReport(await compare(args), 2, text);
    });
  });

  describe("during a canary", () => {
    const selecting = (matchLabels, revision) => ({
      compositionRevisionSelector: { matchLabels },
      compositionRevisionRef: { name: revision },
    });
    const WITH_ARCHIVE = [...VPC, { when: "spec.archive", compose: "archive" }];
    const writeFleet = (stable = {}) =>
      writeExport(
        {
          name: "canary",
          resources: ["vpc"],
          own: selecting(
            { "crossplane.io/composition-name": "buckets" },
            "two",
          ),
        },
        {
          name: "stable",
          resources: ["vpc", "archive"],
          spec: { archive: true },
          own: { ...selecting({ channel: "stable" }, "one"), ...stable },
        },
      );

    it("the gate compares the XRs that only a selector holds back", async () => {
      writePipeline("base.yaml", [network(VPC, WITH_ARCHIVE)], {
        channel: "canary",
      });
      writeFleet();

      expectReport(await gate(MODULES), 1, /archive \(ConfigMap\) +removed/u);
      expectReport(await compare(MODULES), 0, /1 not reached/u);
      writeFleet({ compositionUpdatePolicy: "Manual" });
      expectReport(await gate(MODULES), 0, /1 not reached/u);
    });

    it("a fix passes with a note, and the promotion only if its deletion is accepted", async () => {
      const pipeline = [moduleStep("network", VPC)];
      writeFleet();
      writePipeline("base.yaml", pipeline, { channel: "canary" });

      writePipeline("head.yaml", [moduleStep("network", LABELLED)], {
        channel: "canary",
      });
      expectReport(
        await gate(COMPOSITIONS),
        0,
        /before you move it.*"archive"/u,
      );
      writePipeline("head.yaml", pipeline, { channel: "stable" });
      expectReport(
        await gate(COMPOSITIONS),
        2,
        /neither version returns the existing resource "archive"/u,
      );
      expectReport(
        await gate(`${COMPOSITIONS} --allow-delete archive`),
        0,
        /archive \(ConfigMap\) +removed, accepted/u,
      );
    });

    it("a revert loses only the exported resources, and says how many XRs move", async () => {
      const release = [
        { compose: "vpc", fields: { data: { cidr: "0.0.0.0/0" } } },
        { compose: "archive" },
      ];
      const revert = [{ compose: "vpc", fields: { data: null } }];
      const stable = selecting({ channel: "stable" }, "one");
      const fleet = ["a", "b"].map((name) => ({
        name,
        resources: ["vpc"],
        own: stable,
      }));
      writePipeline("base.yaml", [moduleStep("network", release)], {
        channel: "canary",
      });
      writePipeline("head.yaml", [moduleStep("network", revert)], {
        channel: "stable",
      });

      writeExport(...fleet);
      const result = await gate(COMPOSITIONS);
      expectReport(
        result,
        0,
        /move 2 XRs from an older revision.* changed fields/u,
      );
      expect(result.stdout).not.toContain("archive");
      writeExport(...fleet, { resources: ["vpc", "archive"], own: stable });
      expectReport(await gate(COMPOSITIONS), 1, /delete 1 \(1 ConfigMap\)/u);
    });

    it("a revert passes although the canary's module fails for the XRs that move", async () => {
      writeExport({
        resources: ["vpc"],
        own: selecting({ channel: "stable" }, "one"),
      });
      writePipeline("base.yaml", [moduleStep("network", [{ fatal: "no" }])], {
        channel: "canary",
      });
      writePipeline("head.yaml", [moduleStep("network", VPC)], {
        channel: "stable",
      });

      expectReport(await gate(COMPOSITIONS), 0, /1 runs that failed before/u);
    });

    it("a promotion of containers needs them to run", async () => {
      const server = await serve(() => ({}));
      writeExport({
        resources: ["vpc"],
        own: selecting({ channel: "stable" }, "one"),
      });
      writePipeline("base.yaml", [TEMPLATES], { channel: "canary" });
      writePipeline("head.yaml", [TEMPLATES], { channel: "stable" });

      expectReport(await gate(COMPOSITIONS), 2, /pass --target/u);
      expectReport(
        await gate(
          `${COMPOSITIONS} --target function-go-templating=127.0.0.1:${server.port}`,
        ),
        2,
        /the existing resource "vpc"/u,
      );
    });

    it.each([
      [
        "leaves a resource behind",
        { fields: { apiVersion: "a.org/v1" } },
        "",
        2,
        /leave the existing resource "archive" behind/u,
      ],
      [
        "leaves an accepted one behind",
        { fields: { apiVersion: "a.org/v1" } },
        "--allow-delete archive",
        0,
        /left behind, accepted/u,
      ],
      ["returns an invalid resource", INVALID_NAME, "", 1, /a\/stable +fails/u],
      [
        "changes only a field",
        { fields: { data: { a: "b" } } },
        "",
        0,
        /2 of 2 the same/u,
      ],
    ])(
      "evaluates a promotion whose module %s",
      async (_name, rule, flags, code, text) => {
        const pipeline = [
          moduleStep("network", [
            ...WITH_ARCHIVE,
            { when: "spec.archive", compose: "archive", ...rule },
          ]),
        ];
        writeFleet();
        writePipeline("base.yaml", pipeline, { channel: "canary" });
        writePipeline("head.yaml", pipeline, { channel: "stable" });

        expectReport(await gate(`${COMPOSITIONS} ${flags}`), code, text);
      },
    );
  });

  describe("with --allow-delete", () => {
    const OLD = composes("db", "migrate-1");

    it.each([
      [
        "a deletion",
        composes("db", "migrate-2"),
        "migrate-*",
        0,
        /migrate-1 \(ConfigMap\) +removed, accepted/u,
      ],
      [
        "a resource that is left behind",
        [
          { compose: "db" },
          { compose: "migrate-1", fields: { apiVersion: "a.org/v1" } },
        ],
        "*-1",
        0,
        /left behind, accepted/u,
      ],
      ["several patterns", [], "db --allow-delete mig*te*", 0, /delete 2/u],
      [
        "another deletion, which comes first",
        composes("migrate-2"),
        "migrate-*",
        1,
        /db .* removed \([^]*migrate-1/u,
      ],
      [
        "an accepted deletion that sorts first",
        [],
        "db",
        1,
        /migrate-1 .* removed \([^]*db .* accepted/u,
      ],
      [
        "a part of a name",
        composes("db"),
        "migrate",
        1,
        /"migrate" matches no lost resource/u,
      ],
      [
        "a regular expression",
        composes("db"),
        "migrate.1",
        1,
        /matches no lost resource/u,
      ],
      ["a fatal result", [{ fatal: "no way" }], "*", 1, /fails: no way/u],
      [
        "a rejection beside a deletion",
        [{ compose: "db" }, { metadata: { labels: { a: "1+1" } } }],
        "*",
        1,
        /fails: .*labels/u,
      ],
      ["no loss", OLD, "migrate-*", 0, /matches no lost resource/u],
    ])("evaluates %s", async (_name, rules, pattern, code, text) => {
      writeExport({ resources: ["db", "migrate-1"] });
      writePipeline("base.yaml", [network(rules, OLD)]);

      expectReport(
        await gate(`${MODULES} --allow-delete ${pattern}`),
        code,
        text,
      );
    });

    it("marks an accepted loss in JSON, and stays inconclusive for an incomplete export", async () => {
      writeExport({ resources: ["db", "migrate-1"], missing: ["other"] });
      writePipeline("base.yaml", [network(composes("db"), OLD)]);

      const { code, stdout } = await gate(
        `${MODULES} --allow-delete migrate-* --output json`,
      );

      expect(code).toBe(2);
      expect(JSON.parse(stdout).requests[0].effects).toMatchObject([
        { name: "migrate-1", accepted: true },
      ]);
    });
  });

  describe("with an XR that is already broken", () => {
    const failing = (step) =>
      moduleStep(step, [
        { when: "spec.broken", fatal: "no way" },
        { compose: "zone" },
      ]);
    const named = (name) => [
      ...VPC,
      { when: "spec.broken", compose: "owner", fields: { metadata: { name } } },
    ];
    const refused = {
      ...network([]),
      input: inputOf({ configFrom: "spec.settings", config: undefined }),
    };

    it.each([
      [
        "a reference to an object that does not exist",
        [network(LABELLED)],
        { missing: ["role"] },
        [],
        /assumed that ConfigMap .*broken-role does not exist/u,
      ],
      [
        "a failing earlier step",
        [failing("dns"), network(LABELLED)],
        {},
        ["zone"],
        /it is not Synced, and an earlier step fails/u,
      ],
      [
        "a failing later step",
        [network(VPC), failing("dns")],
        {},
        ["zone"],
        /stays while the XR is not Synced/u,
      ],
      [
        "a failing later step after a change",
        [network(LABELLED), failing("dns")],
        {},
        ["zone"],
        /both fail/u,
      ],
      ["an Input that is refused for it", [refused], {}, [], /both fail/u],
    ])(
      "passes despite %s, unless the XR is Synced",
      async (_name, pipeline, fields, more, text) => {
        const resources = ["vpc", ...more];
        const withStatus = (status) => {
          writeExport(
            { resources, spec: { settings: { rules: VPC } } },
            {
              name: "broken",
              resources,
              spec: { broken: true },
              status,
              ...fields,
            },
          );
          return gate(MODULES);
        };
        writePipeline("base.yaml", pipeline);

        expectReport(await withStatus(synced("False")), 0, text);
        expectReport(
          await withStatus(synced("True")),
          2,
          /could not be compared/u,
        );
      },
    );

    it("passes although its invalid name changes with each release", async () => {
      writeExport(
        { resources: ["vpc"] },
        {
          name: "broken",
          resources: ["vpc", "stale"],
          spec: { broken: true },
          status: synced("False"),
        },
      );
      writePipeline("base.yaml", [network(named("Owner-2"), named("Owner-1"))]);
      expectReport(await gate(MODULES), 0, /Owner-1 → Owner-2/u);

      writePipeline("base.yaml", [network(named("owner"), named("Owner-1"))]);
      expectReport(await gate(MODULES), 2, /the existing resource "stale"/u);
    });

    it("still finds a deletion, and a kind that the export lacks", async () => {
      const broken = {
        name: "broken",
        resources: [],
        missing: ["vpc"],
        status: synced("False"),
      };
      writeExport({ resources: ["vpc"] }, broken);
      writePipeline("base.yaml", [network([])]);
      expectReport(await gate(MODULES), 1, /removed/u);

      writeExport(broken);
      writePipeline("base.yaml", [network(LABELLED)]);
      expectReport(await gate(MODULES), 2, /export every referenced kind/u);
    });
  });

  describe("with a module that depends on the order of keys", () => {
    const LISTING = [{ compose: "vpc", listsSpec: true }];
    const SORT =
      /data\.keys, and Crossplane sends them in random order: sort the keys/u;

    it.each([
      ["both versions", [network(LISTING, LISTING)], 2, SORT],
      ["the new version", [network(LISTING)], 2, SORT],
      ["only the old version", [network(VPC, LISTING)], 0, /1 changed/u],
      [
        "a later module",
        [network(LABELLED), moduleStep("later", LISTING)],
        2,
        SORT,
      ],
    ])("evaluates %s", async (_name, pipeline, code, text) => {
      writeExport({ resources: ["vpc"] });
      writePipeline("base.yaml", pipeline);

      expectReport(await gate(MODULES), code, text);
    });

    it("gives a server the same order with an edited step", async () => {
      const server = await serve(({ observed }) => ({
        context: { keys: Object.keys(observed.composite.resource.spec) },
      }));
      writeExport({ resources: [], spec: { zone: "a", account: "b" } });
      writePipeline("base.yaml", [containerStep("shop")]);
      writePipeline("head.yaml", [
        containerStep("shop", { apiVersion: "a/v1", kind: "A" }),
      ]);

      expectReport(
        await compare(`${server.url} ${server.url} ${COMPOSITIONS}`),
        0,
        /1 of 1 the same/u,
      );
    });
  });
});
