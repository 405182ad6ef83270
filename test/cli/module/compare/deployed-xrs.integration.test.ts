/** The gate finds what a pull request removes, adds or deletes from the XRs' files before and after it. */
import { describe, expect, it } from "vitest";

import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import {
  compositionOf,
  expectReport,
  listOf,
  moduleStep,
  synced,
} from "./pipelines.js";
import {
  CONTAINERS,
  fileOf,
  MANUAL,
  MODULES,
  onRevision,
  selects,
  usePullRequests,
  uses,
} from "./pull-requests.js";

const { always, full, lean } = MODULES;
const { ready, template } = CONTAINERS;
const DEPLOYED = { shop: { steps: [full] }, other: { steps: [lean] } };
const CURRENT = { ...uses("shop"), ...onRevision("shop-2") };
const REPLICA = { spec: { replica: true } };
const REPLICATED = { ...REPLICA, resources: ["db", "backup", "replica"] };
const NOTHING = listOf([]);
const LACKS_FILE = "--deployed-xrs lacks its file";
const ALL_LOST = /backup.*removed[^]*delete 2/u;

describe.skipIf(missingTool("go"))("the gate", () => {
  const { compare, gate, write } = usePullRequests();

  /**
   * By default, the XR `shop` has a database and a backup, and its file is unchanged.
   * @param stored what differs in its export
   */
  function pullRequest({ stored = {}, ...job } = {}) {
    const shop = {
      resources: ["db", "backup"],
      ...stored,
      spec: { tier: "basic", ...stored.spec },
      own: { ...CURRENT, compositionUpdatePolicy: "Automatic", ...stored.own },
    };
    return gate({
      deployed: DEPLOYED,
      exported: [shop],
      deployedFile: fileOf(),
      file: fileOf(),
      ...job,
    });
  }

  describe("--deployed-xrs", () => {
    it("is required only if a file replaces an export", async () => {
      const job = { deployedFile: undefined };
      const added = fileOf({ own: uses("shop"), metadata: { name: "new" } });

      expectReport(
        await pullRequest(job),
        2,
        /git\.yaml replaces the export of XBucket\/a\/shop, so --deployed-xrs is required: pass the same files/u,
      );
      expectReport(await pullRequest({ ...job, file: added }), 0, "2 of 2");
      expectReport(await pullRequest(), 0, "1 of 1 the same");
    });

    it.each([
      { name: "an empty list", deployedFile: NOTHING },
      { name: "another XR", deployedFile: fileOf({ metadata: { name: "b" } }) },
      {
        name: "the same kind and name in another API group",
        deployedFile: { ...fileOf(), apiVersion: "example.com/v1" },
      },
    ])("is inconclusive if it has only $name", async ({ deployedFile }) => {
      expectReport(await pullRequest({ deployedFile }), 2, LACKS_FILE);
    });

    it("keeps two API groups apart", async () => {
      const other = { ...fileOf(REPLICA), apiVersion: "example.com/v1" };
      const deployedFile = listOf([fileOf(), other]);

      expectReport(
        await pullRequest({ stored: REPLICATED, deployedFile }),
        0,
        "1 of 1 the same",
      );
      expectReport(await pullRequest({ file: other }), 1, ALL_LOST);
    });

    it("accepts a file in another API version", async () => {
      const apiVersion = "example.org/v1alpha1";
      const deployedFile = { ...fileOf(REPLICA), apiVersion };
      const job = { stored: REPLICATED, deployedFile };

      expectReport(await pullRequest(job), 1, /replica.*removed/u);
      expectReport(
        await pullRequest({ ...job, file: fileOf(REPLICA) }),
        0,
        "1 of 1 the same",
      );
    });

    it("accepts a file without the namespace of its only export", async () => {
      const deployedFile = fileOf({
        ...REPLICA,
        metadata: { namespace: undefined },
      });

      expectReport(
        await pullRequest({ stored: REPLICATED, deployedFile }),
        1,
        /replica.*removed/u,
      );
    });

    it("refuses an export", async () => {
      expectReport(
        await pullRequest({ deployedXrs: "xrs.yaml" }),
        2,
        /--deployed-xrs: .*expected a file from Git, got an export of XBucket shop/u,
      );
    });

    it("reports an empty file, which a failed command may have written", async () => {
      write("empty.yaml", "");

      expectReport(
        await pullRequest({ deployedXrs: "deployed-git.yaml empty.yaml" }),
        2,
        /empty\.yaml .* the file is empty/u,
      );
    });

    it("reads directories, in which a file may move", async () => {
      write("base/team-a/shop.yaml", fileOf(REPLICA));
      const job = {
        stored: REPLICATED,
        xrs: "xrs.yaml head",
        deployedXrs: "base",
      };

      write("head/team-b/store.yaml", fileOf(REPLICA));
      expectReport(await pullRequest(job), 0, "1 of 1 the same");
      write("head/team-b/store.yaml", fileOf());
      expectReport(await pullRequest(job), 1, /replica.*removed/u);
    });
  });

  describe("for an XR with both files", () => {
    it("removes only what the deployed file has, whatever the last-applied annotation records", async () => {
      const recording = (file) => ({
        ...REPLICATED,
        metadata: {
          annotations: {
            "kubectl.kubernetes.io/last-applied-configuration":
              JSON.stringify(file),
          },
        },
      });

      expectReport(
        await pullRequest({
          stored: recording(fileOf()),
          deployedFile: fileOf(REPLICA),
        }),
        1,
        /replica.*removed/u,
      );
      expectReport(
        await pullRequest({ stored: recording(fileOf(REPLICA)) }),
        0,
        "1 of 1 the same",
      );
    });

    it("reverts a list item that was added in the cluster, although the file is unchanged", async () => {
      const file = fileOf({ spec: { zones: ["a"] } });
      const withZones = (...zones) =>
        pullRequest({
          deployed: { shop: { steps: [full, template] } },
          stored: { spec: { zones } },
          deployedFile: file,
          file,
        });

      expectReport(await withZones("a", "b"), 2, "its file changes spec.zones");
      expectReport(await withZones("a"), 0, "1 of 1 the same");
    });

    it("removes a label that was set in the cluster if the file drops all labels", async () => {
      const job = {
        stored: {
          resources: ["db", "backup", "cache"],
          metadata: { labels: { cached: "yes", team: "a" } },
        },
        deployedFile: fileOf({ labels: { team: "a" } }),
      };
      const file = fileOf({ metadata: { labels: undefined } });

      expectReport(await pullRequest({ ...job, file }), 1, /cache.*removed/u);
      expectReport(await pullRequest(job), 0, "1 of 1 the same");
    });

    it("is inconclusive if the file drops its compositionRef", async () => {
      const deployedFile = fileOf({ own: uses("shop") });

      expectReport(
        await pullRequest({ deployedFile }),
        2,
        "more than one Composition matches",
      );
      expectReport(
        await pullRequest({ deployedFile, file: deployedFile }),
        0,
        "1 of 1 the same",
      );
    });

    it("is inconclusive if the file drops spec.crossplane, and passes with the remedy", async () => {
      const deployedFile = fileOf({
        own: { compositionUpdatePolicy: "Automatic" },
      });
      const file = fileOf({ own: null });

      expectReport(
        await pullRequest({ deployedFile, file }),
        2,
        /deletes entries of resourceRefs.* keep `crossplane: \{\}`/u,
      );
      expectReport(await pullRequest({ deployedFile }), 0, "1 of 1 the same");
      expectReport(
        await pullRequest({ deployedFile: file, file }),
        0,
        "1 of 1 the same",
      );
    });

    it("is inconclusive if the file has stale resourceRefs, or drops them", async () => {
      const referring = (...names) =>
        fileOf({
          own: {
            resourceRefs: names.map((name) => ({
              apiVersion: "v1",
              kind: "ConfigMap",
              name: `shop-${name}`,
            })),
          },
        });
      const unchanged = (file) => pullRequest({ deployedFile: file, file });
      const complete = referring("db", "backup");

      expectReport(await unchanged(referring("db")), 2, "resourceRefs");
      expectReport(
        await pullRequest({ deployedFile: complete }),
        2,
        "set-last-applied",
      );
      expectReport(await unchanged(complete), 0, "1 of 1 the same");
    });

    // prettier-ignore
    it.each([
      ["a value that was set in the cluster", { size: null }, { spec: { size: "l" } }, undefined, 2, "has a null for spec.size"],
      ["no value", { size: null }, {}, undefined, 0, "1 of 1 the same"],
      ["the XRD's default", { tier: null }, {}, undefined, 0, "1 of 1 the same"],
      ["another value than the default", { tier: null }, { spec: { tier: "gold" } }, undefined, 2, "has a null for spec.tier"],
      ["a default, without --xrd", { tier: null }, {}, null, 2, "or pass --xrd"],
    ])("evaluates a null in both files if the export has %s", async (_name, spec, stored, xrd, code, text) => {
      const file = fileOf({ spec });

      expectReport(await pullRequest({ stored, deployedFile: file, file, xrd }), code, text);
    });
  });

  describe("for an exported XR with only a deployed file", () => {
    const deletion = (job = {}) => pullRequest({ file: NOTHING, ...job });
    const elsewhere = (metadata) => fileOf({ own: uses("shop"), metadata });

    it.each([
      { name: "deleted", file: NOTHING },
      { name: "renamed", file: elsewhere({ name: "store" }) },
      { name: "moved", file: elsewhere({ namespace: "b" }) },
    ])(
      "counts each resource as a loss if the file is $name",
      async ({ file }) => {
        expectReport(await deletion({ file }), 1, ALL_LOST);
        expectReport(
          await deletion({
            file,
            flags: "--allow-delete db --allow-delete backup",
          }),
          0,
          "removed, accepted",
        );
      },
    );

    it("fails if --allow-delete accepts only some resources", async () => {
      expectReport(
        await deletion({ flags: "--allow-delete backup" }),
        1,
        /db \(ConfigMap\) +removed \(/u,
      );
    });

    it.each([
      { name: "is Manual", stored: { own: MANUAL } },
      { name: "is not Synced", stored: { status: synced("False") } },
      { name: "has another Composition", stored: { own: uses("elsewhere") } },
      {
        name: "is beside another Composition's edit",
        edited: { ...DEPLOYED, other: { steps: [always] } },
      },
    ])("counts the losses of an XR that $name", async (job) => {
      expectReport(await deletion(job), 1, ALL_LOST);
    });

    it("is inconclusive without --observed-resources", async () => {
      expectReport(
        await deletion({ observed: null }),
        2,
        "--observed-resources",
      );
    });

    it("is inconclusive if the export lacks a resource, even if the others are accepted", async () => {
      expectReport(
        await deletion({
          stored: { missing: ["cache"] },
          flags: "--allow-delete *",
        }),
        2,
        "shop-cache",
      );
    });

    it("counts the losses of a kind without a Composition", async () => {
      const reference = {
        apiVersion: "v1",
        kind: "ConfigMap",
        name: "jobs-topic",
      };
      const queue = (spec, metadata) => ({
        ...xr("a/jobs", spec, metadata),
        kind: "XQueue",
      });
      write(
        "queue.yaml",
        queue({ crossplane: { resourceRefs: [reference] } }, {}),
      );
      write("topic.yaml", {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: {
          name: reference.name,
          namespace: "a",
          annotations: { "crossplane.io/composition-resource-name": "topic" },
        },
      });
      const both = listOf([fileOf(), queue({}, { uid: undefined })]);
      const job = {
        deployedFile: both,
        xrs: "xrs.yaml queue.yaml git.yaml",
        flags: "-o topic.yaml",
      };

      expectReport(await pullRequest(job), 1, /topic.*removed/u);
      expectReport(await pullRequest({ ...job, file: both }), 0, "skipped");
    });

    it("passes an XR that is already being deleted", async () => {
      const metadata = { deletionTimestamp: "2026-01-01T00:00:00Z" };

      expectReport(
        await deletion({ stored: { metadata } }),
        0,
        "being deleted",
      );
    });

    it("passes the deleted file of an XR that is not exported", async () => {
      const deployedFile = listOf([fileOf(), elsewhere({ name: "example" })]);

      expectReport(await pullRequest({ deployedFile }), 0, "1 of 1 the same");
    });

    it("reports the losses in JSON", async () => {
      const { code, stdout } = await deletion({
        flags: "--output json --allow-delete backup",
      });

      expect(JSON.parse(stdout).requests).toMatchObject([
        {
          resource: "XBucket/a/shop",
          verdict: "changed",
          notes: [expect.stringContaining("deleted, renamed or moved")],
          differences: Array(3).fill({ change: "removed" }),
          effects: [
            { name: "backup", accepted: true },
            expect.not.objectContaining({ accepted: true }),
          ],
        },
      ]);
      expect(code).toBe(1);
    });

    it("reports the losses in Markdown", async () => {
      const { code, stdout } = await deletion({ flags: "--output markdown" });

      for (const fact of [
        "XBucket/a/shop",
        "db",
        "backup",
        "deleted, renamed or moved",
      ])
        expect(stdout).toContain(fact);
      expect(code).toBe(1);
    });
  });

  describe.each([
    {
      name: "fails",
      rule: { fatal: "no way" },
      text: /a\/new +fails: .*no way/u,
    },
    {
      name: "has a rejected resource",
      rule: { compose: "db", fields: { metadata: { labels: { a: "+" } } } },
      text: /a\/new +fails: the API server rejects/u,
    },
  ])("for a new XR that $name", ({ rule, text }) => {
    const rules = [
      { compose: "db" },
      { compose: "backup" },
      { when: "spec.size", ...rule },
    ];
    const deployed = {
      ...DEPLOYED,
      shop: { steps: [moduleStep("db", rules)] },
    };
    const withNew = (spec) =>
      listOf([
        fileOf(),
        fileOf({ spec, own: uses("shop"), metadata: { name: "new" } }),
      ]);
    const file = withNew({ size: "l" });

    it.each([
      { name: "alone", edited: deployed },
      {
        name: "beside another Composition's edit",
        edited: { ...deployed, other: { steps: [always] } },
      },
    ])("fails $name, and passes a working one", async ({ edited }) => {
      expectReport(await pullRequest({ deployed, edited, file }), 1, text);
      expectReport(
        await pullRequest({ deployed, edited, file: withNew({}) }),
        0,
        "the same",
      );
    });

    it("passes an example that is unchanged in both lists, but not an edited one", async () => {
      expectReport(
        await pullRequest({ deployed, file, deployedFile: file }),
        0,
        "2 of 2 the same",
      );
      expectReport(
        await pullRequest({ deployed, file, deployedFile: withNew({}) }),
        1,
        text,
      );
    });
  });

  it("plans a new XR with an added Composition, and is inconclusive for a misspelled one", async () => {
    const selecting = (name) =>
      pullRequest({
        edited: { ...DEPLOYED, added: { steps: [lean] } },
        file: listOf([
          fileOf(),
          fileOf({ own: uses(name), metadata: { name: "new" } }),
        ]),
      });

    expectReport(await selecting("added"), 0, /a\/new +the same/u);
    expectReport(
      await selecting("adedd"),
      2,
      "it is new, and its Composition is not among the inputs",
    );
  });

  it("runs the first XR of a kind that the pull request adds", async () => {
    const first = { ...fileOf(), kind: "XQueue" };
    const adding = (rule) => {
      const added = compositionOf([moduleStep("db", [rule])], {}, "queues");
      const compositeTypeRef = {
        apiVersion: first.apiVersion,
        kind: first.kind,
      };
      write("apis/queues.yaml", {
        ...added,
        spec: { ...added.spec, compositeTypeRef },
      });
      write("apis/shop.yaml", compositionOf([full], {}, "shop"));
      write("first.yaml", first);
      return compare(
        "--xrs xrs.yaml first.yaml --composition deployed.yaml --new-composition apis -o observed.yaml --allow-changes",
      );
    };
    await pullRequest();

    expectReport(await adding({ fatal: "no way" }), 1, /XQueue\S+ +fails/u);
    expectReport(await adding({ compose: "db" }), 0, /XQueue\S+ +the same/u);
  });

  describe("for a Manual XR", () => {
    const job = {
      stored: { own: MANUAL },
      file: undefined,
      deployedFile: undefined,
    };
    const { other, shop } = DEPLOYED;

    it.each([
      { name: "deleted", edited: { other } },
      { name: "renamed", edited: { other, store: shop } },
    ])("is inconclusive if its Composition is $name", async ({ edited }) => {
      expectReport(
        await pullRequest({ ...job, edited }),
        2,
        /lacks its Composition "shop".* keep it until its XRs have moved/u,
      );
    });

    it("is inconclusive if only its compositionRef leaves the deleted Composition", async () => {
      const moved = {
        ...job,
        stored: { own: { ...MANUAL, ...uses("other") } },
      };

      expectReport(
        await pullRequest({ ...moved, edited: { other } }),
        2,
        'lacks its Composition "shop"',
      );
      expectReport(await pullRequest(moved), 0, "1 not reached");
    });

    it("passes the deletion of an unused Composition", async () => {
      expectReport(
        await pullRequest({ ...job, edited: { shop } }),
        0,
        "1 not reached",
      );
    });
  });

  describe("for a promotion", () => {
    const promotion = (steps, { channel = "stable", flags = "" } = {}) =>
      pullRequest({
        deployed: { shop: { steps, labels: { channel: "canary" } } },
        edited: { shop: { steps, labels: { channel } } },
        stored: { own: { ...selects("stable"), ...onRevision("shop-1") } },
        file: undefined,
        deployedFile: undefined,
        flags,
      });

    it.each([
      { name: "omits a resource", module: lean },
      { name: "composes every resource", module: full },
    ])(
      "is inconclusive before a template, if the module $name",
      async ({ module }) => {
        expectReport(
          await promotion([module, template]),
          2,
          /"go-templating" was not run.*--target.*--skip-function/u,
        );
      },
    );

    it("passes without a template, with a skipped one, and while the XR stays behind", async () => {
      const flags = "--skip-function function-go-templating";

      expectReport(await promotion([full, ready]), 0, "1 of 1");
      expectReport(await promotion([full, template], { flags }), 0, "1 of 1");
      expectReport(
        await promotion([lean, template], { channel: "canary" }),
        0,
        "1 of 1",
      );
    });
  });
});
