/** The gate passes an XR that its file or its XRD changes only if it has compared that XR. */
import { describe, expect, it } from "vitest";

import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import {
  composes,
  containerStep,
  expectReport,
  moduleStep,
  listOf,
  synced,
} from "./pipelines.js";
import {
  CONTAINERS,
  definitionOf,
  FIELDS,
  fileOf,
  MANUAL,
  MODULES,
  onRevision,
  selects,
  usePullRequests,
  uses,
} from "./pull-requests.js";

const { always, full, lean } = MODULES;
const { patches, ready, template } = CONTAINERS;
const CURRENT = {
  ...uses("shop"),
  ...onRevision("shop-2"),
  compositionUpdatePolicy: "Automatic",
};
const OLDER = onRevision("shop-1");
const OFF = { spec: { noBackup: true } };
const LARGE = { spec: { size: "large" } };

describe.skipIf(missingTool("go"))("the gate", () => {
  const { compare, gate, write } = usePullRequests();

  /**
   * The XR `shop` has a backup, and another XR follows its Composition.
   * @param before the XR's file before the pull request, and `after` what that changes
   * @param stored what Crossplane or others have written
   */
  function pullRequest({
    shop = [full, ready],
    labels = {},
    other = [lean],
    edits = {},
    before = {},
    after = {},
    stored = {},
    resources = ["db", "backup"],
    ...job
  }) {
    const deployed = { shop: { steps: shop, labels }, other: { steps: other } };
    const annotations = {
      ...before.metadata?.annotations,
      ...stored.annotations,
    };
    const composed = shop[0] === lean ? ["db"] : ["db", "backup"];
    return gate({
      deployed,
      edited: { ...deployed, ...edits },
      exported: [
        {
          resources,
          spec: { tier: "basic", ...before.spec, ...stored.spec },
          own: { ...CURRENT, ...before.own, ...stored.own },
          metadata: {
            labels: { ...before.labels, ...stored.labels },
            annotations,
          },
        },
        {
          name: "follower",
          resources: composed,
          spec: { tier: "basic" },
          own: CURRENT,
        },
      ],
      file: fileOf({ ...before, ...after }),
      deployedFile: fileOf(before),
      ...job,
    });
  }

  const ANOTHER_EDIT = { edits: { other: { steps: [always] } } };
  const STABLE = {
    labels: { channel: "canary" },
    before: { own: selects("stable") },
    stored: { own: OLDER },
  };
  const PAUSED = {
    metadata: { annotations: { "crossplane.io/paused": "true" } },
  };

  describe.each([
    { name: "that follows its Composition" },
    { name: "without --xrd", xrd: null },
    { name: "that is Manual", before: { own: MANUAL } },
    {
      name: "that is Manual on an older revision",
      before: { own: MANUAL },
      stored: { own: OLDER },
    },
    {
      name: "that kubectl holds back",
      stored: { own: { ...MANUAL, ...OLDER } },
    },
    { name: "that is stable during a release", ...STABLE },
    { name: "that is paused", before: PAUSED },
    { name: "beside another Composition's edit", ...ANOTHER_EDIT },
    { name: "listed before its export", xrs: "git.yaml xrs.yaml" },
    {
      name: "whose pipeline does not run the compared module",
      flags: "old.wasm new.wasm --module registry.example.org/another",
    },
  ])("for an XR $name", (situation) => {
    it("finds the deletion that its file causes, and passes a harmless edit", async () => {
      expectReport(
        await pullRequest({ ...situation, after: OFF }),
        1,
        /backup.*removed/u,
      );
      expectReport(
        await pullRequest({ ...situation, after: LARGE }),
        0,
        "its file sets spec.size",
      );
    });
  });

  it("finds the deletion that a removed label causes", async () => {
    const cached = {
      before: { labels: { cached: "yes" } },
      resources: ["db", "backup", "cache"],
      ...ANOTHER_EDIT,
    };

    expectReport(
      await pullRequest({ ...cached, after: { labels: {} } }),
      1,
      /cache.*removed/u,
    );
    expectReport(
      await pullRequest(cached),
      0,
      "its Composition is not changed",
    );
  });

  describe("for a field that only the export has", () => {
    const replicated = {
      stored: { spec: { replica: true } },
      resources: ["db", "backup", "replica"],
    };

    it.each([{}, { xrd: null }])(
      "keeps it in a release or an edit: %j",
      async (job) => {
        const edits = {
          shop: { steps: [moduleStep("db", composes("db", "backup")), ready] },
        };

        expectReport(
          await pullRequest({ ...replicated, ...job, edits }),
          1,
          /replica.*removed/u,
        );
        expectReport(
          await pullRequest({ ...replicated, ...job, after: LARGE }),
          0,
          "2 of 2 the same",
        );
      },
    );

    it("keeps it if nothing changes", async () => {
      expectReport(await pullRequest(replicated), 0, "2 of 2 the same");
    });
  });

  it("advises --xrd if a removed field may have a default", async () => {
    expectReport(
      await pullRequest({
        before: { spec: { replica: true } },
        after: { spec: {} },
        resources: ["db", "backup", "replica"],
        xrd: null,
      }),
      1,
      "if it only omits a default, pass --xrd",
    );
  });

  it("is inconclusive for a removed field if nothing shows that a stable XR has the given revision", async () => {
    const own = { ...CURRENT, ...OLDER, ...selects("stable") };

    expectReport(
      await gate({
        deployed: { shop: { steps: [full], labels: { channel: "canary" } } },
        exported: [
          {
            resources: ["db", "backup"],
            spec: { tier: "basic", size: "s" },
            own,
          },
        ],
        deployedFile: fileOf({ own: selects("stable"), spec: { size: "s" } }),
        file: fileOf({ own: selects("stable") }),
      }),
      2,
      "own revision was not run",
    );
  });

  it("finds the deletion in an edited copy of the export", async () => {
    const copy = xr("a/shop", {
      tier: "basic",
      ...OFF.spec,
      crossplane: { ...CURRENT, ...MANUAL },
    });

    expectReport(
      await pullRequest({
        before: { own: MANUAL },
        file: { ...copy, status: synced() },
        deployedFile: undefined,
      }),
      1,
      /backup.*removed/u,
    );
  });

  it.each([
    {
      name: "it is stable during a release",
      ...STABLE,
      newLabels: { channel: "canary" },
    },
    {
      name: "the release takes its label away",
      labels: { channel: "stable" },
      before: { own: selects("stable") },
      newLabels: { channel: "canary" },
    },
  ])(
    "finds a deletion that the new pipeline would hide, if $name",
    async ({ newLabels, ...situation }) => {
      const edits = { shop: { steps: [always, ready], labels: newLabels } };

      expectReport(
        await pullRequest({ ...situation, edits, after: OFF }),
        1,
        /backup.*removed/u,
      );
      expectReport(
        await pullRequest({ ...situation, edits, after: LARGE }),
        0,
        "spec.size",
      );
    },
  );

  it("is inconclusive for an edit on an older revision that the given Composition does not fit", async () => {
    const held = {
      shop: [lean],
      before: { own: MANUAL },
      stored: { own: OLDER },
    };

    expectReport(
      await pullRequest({ ...held, after: OFF }),
      2,
      "Move the XR to the current revision first",
    );
    expectReport(await pullRequest(held), 0, "stays on revision shop-1");
  });

  describe("with a template after the module", () => {
    const shop = [full, template];

    it.each([
      { name: "spec", after: LARGE },
      { name: "labels", after: { labels: { team: "a" } } },
      {
        name: "annotations",
        after: { metadata: { annotations: { team: "a" } } },
      },
      {
        name: "spec, without --xrd",
        before: LARGE,
        after: { spec: {} },
        xrd: null,
      },
      { name: "pause", before: PAUSED, after: { metadata: {} } },
    ])(
      "is inconclusive for an edit of the XR's $name, unless the step is skipped",
      async (edit) => {
        const flags = "--skip-function function-go-templating";

        expectReport(
          await pullRequest({ ...edit, shop }),
          2,
          /its file .* "go-templating" may use/u,
        );
        expectReport(
          await pullRequest({ ...edit, shop, flags }),
          0,
          "its file",
        );
      },
    );

    it.each([
      { name: "omits a default" },
      { name: "omits a default, without --xrd", xrd: null },
      {
        name: "omits a former default",
        xrd: definitionOf({
          ...FIELDS,
          tier: { type: "string", default: "gold" },
        }),
      },
      {
        name: "lacks a label that kubectl has set",
        stored: { labels: { team: "a" } },
      },
      {
        name: "omits the XRD's revision selector",
        labels: { channel: "stable" },
        stored: { own: selects("stable") },
        xrd: definitionOf(FIELDS, {
          defaultCompositionRevisionSelector: {
            matchLabels: { channel: "stable" },
          },
        }),
      },
      {
        name: "has a null, without --xrd",
        before: { spec: { size: undefined } },
        after: { spec: { size: null } },
        xrd: null,
      },
      {
        name: "selects the label that the release adds to its current Composition",
        after: { own: selects("stable") },
        edits: { shop: { steps: shop, labels: { channel: "stable" } } },
      },
      { name: "only pauses the XR", after: PAUSED },
    ])("passes a file that $name", async (situation) => {
      expectReport(await pullRequest({ ...situation, shop }), 0, "the same");
    });
  });

  describe("for a move", () => {
    const move = {
      before: { own: uses("shop") },
      after: { own: uses("other") },
    };

    it.each([
      { name: "only patch-and-transform", ...move, other: [patches] },
      { name: "a later template", ...move, other: [lean, template] },
      {
        name: "a template, although its module composes everything",
        ...move,
        other: [full, template],
      },
      {
        name: "an unknown function",
        ...move,
        other: [lean, containerStep("kcl")],
      },
      {
        name: "a later template, in the current revision",
        shop: [lean, template],
        before: { own: { ...MANUAL, ...OLDER } },
        after: { own: { ...MANUAL, ...onRevision("shop-2") } },
      },
      {
        name: "a later template, once its file removes the hold",
        shop: [lean, template],
        before: { own: MANUAL },
        stored: { own: OLDER },
        after: { own: {} },
      },
    ])("is inconclusive if the pipeline has $name", async (situation) => {
      const ended = await pullRequest(situation);

      expectReport(
        ended,
        2,
        /moves it to a pipeline whose step .* was not run.*--target/u,
      );
      expect(ended.stdout).not.toMatch(/was checked|must compose/u);
    });

    it.each([
      { name: "that can run", other: [full, ready] },
      {
        name: "whose template is skipped",
        other: [full, template],
        flags: "--skip-function function-go-templating",
      },
    ])("passes a harmless one to a pipeline $name", async (situation) => {
      expectReport(
        await pullRequest({ ...move, ...situation }),
        0,
        "moves it to another revision or Composition",
      );
    });

    it("follows a selector that takes the place of a reference", async () => {
      const own = { compositionSelector: { matchLabels: { tier: "lean" } } };
      const edits = { added: { steps: [lean], labels: { tier: "lean" } } };

      expectReport(
        await pullRequest({
          ...move,
          after: { own },
          edits,
        }),
        2,
        "backup",
      );
    });
  });

  describe("for an XRD that enforces", () => {
    const enforcing = (name: string) =>
      definitionOf(FIELDS, { enforcedCompositionRef: { name } });
    const edits = { lean: { steps: [lean] }, copy: { steps: [full] } };

    describe.each([
      { name: "with its file" },
      { name: "alone", file: undefined, deployedFile: undefined },
    ])("and an XR $name", (job) => {
      // prettier-ignore
      it.each([
        ["its Composition", "shop", 0, "the same"],
        ["an added Composition that has the backup", "copy", 0, "moves it"],
        ["an added Composition that lacks it", "lean", 2, "backup"],
        ["a deployed Composition that lacks it", "other", 2, "backup"],
        ["a misspelled name", "shpo", 2, "a Composition that is not among the inputs"],
      ])("%s", async (_, name, code, text) => {
        expectReport(await pullRequest({ ...job, edits, xrd: enforcing(name) }), code, text);
      });
    });

    it("another Composition, a Manual XR stays on its revision", async () => {
      expectReport(
        await pullRequest({
          edits,
          before: { own: MANUAL },
          xrd: enforcing("copy"),
        }),
        0,
        "stays on revision shop-2",
      );
    });
  });

  it("still plans an Automatic XR if the XRD's default policy becomes Manual", async () => {
    const xrd = definitionOf(FIELDS, {
      defaultCompositionUpdatePolicy: "Manual",
    });
    const edits = { shop: { steps: [lean, ready] } };

    expectReport(await pullRequest({ xrd, edits }), 1, /2 changed/u);
  });

  it.each([
    { name: "its file", after: LARGE },
    {
      name: "its XRD",
      xrd: definitionOf({ ...FIELDS, size: { type: "string", default: "s" } }),
    },
  ])(
    "is inconclusive if $name changes an XR whose Composition is not among the inputs",
    async (edit) => {
      const stored = { own: uses("elsewhere") };

      expectReport(
        await pullRequest({ ...edit, stored }),
        2,
        "pass that Composition and its XRD too",
      );
      expectReport(await pullRequest({ stored }), 0, "skipped");
    },
  );

  describe("for a file that differs from its export", () => {
    const edited = fileOf({ ...OFF, own: uses("shop") });
    const inNamespace = (namespace) => ({
      ...edited,
      metadata: { ...edited.metadata, namespace },
    });

    it.each([
      {
        name: "no namespace",
        file: inNamespace(undefined),
        text: "expected metadata.namespace",
      },
      {
        name: "another version",
        file: { ...edited, apiVersion: "example.org/v1alpha1" },
        text: "expected the apiVersion of its export, example.org/v1,",
      },
    ])("refuses one with $name", async ({ file, text }) => {
      expectReport(await pullRequest({ file }), 2, text);
    });

    it("passes a new XR of the same name in another namespace", async () => {
      expectReport(
        await pullRequest({ file: listOf([fileOf(), inNamespace("b")]) }),
        0,
        "3 of 3 the same",
      );
    });
  });

  describe("for a claim's XR", () => {
    const CLAIM = { apiVersion: "example.org/v1", kind: "Bucket" };
    const names = ["db", "backup"];
    const claim = (spec = {}, namespace = "a") => ({
      ...CLAIM,
      metadata: {
        name: "shop",
        namespace,
        labels: { "app.kubernetes.io/name": "shop" },
      },
      spec: {
        region: "eu",
        writeConnectionSecretToRef: { name: "shop" },
        ...spec,
      },
    });

    async function listing(
      file,
      {
        shop = [full, template],
        more = [],
        deployed = claim(),
        storedSpec = {},
        flags = "",
      } = {},
    ) {
      await gate({
        deployed: { shop: { steps: shop } },
        exported: [{ resources: names }],
      });
      const resourceRefs = names.map((key) => ({
        apiVersion: "v1",
        kind: "ConfigMap",
        name: `shop-${key}`,
        namespace: "a",
      }));
      const stored = {
        apiVersion: "example.org/v1",
        kind: "XBucket",
        metadata: {
          name: "shop-x7k2p",
          uid: "u-1",
          labels: { "crossplane.io/claim-namespace": "a" },
        },
        spec: {
          region: "eu",
          ...storedSpec,
          claimRef: { ...CLAIM, name: "shop", namespace: "a" },
          writeConnectionSecretToRef: undefined,
          ...CURRENT,
          resourceRefs,
        },
        status: synced(),
      };
      write("xrs.yaml", listOf([stored, ...more]));
      write("git.yaml", file);
      write("deployed-git.yaml", deployed);
      return await compare(
        `--xrs xrs.yaml git.yaml --deployed-xrs deployed-git.yaml --composition deployed.yaml --new-composition edited.yaml -o observed.yaml --allow-changes ${flags}`,
      );
    }

    it("passes an unchanged claim, and a new one", async () => {
      expectReport(await listing(claim()), 0, "1 of 1 the same");
      expectReport(
        await listing(listOf([claim(), claim(OFF.spec, "b")])),
        0,
        "1 of 1 the same",
      );
    });

    it("compares an edited claim, also if the export has the claim too", async () => {
      const { metadata, ...rest } = claim({
        resourceRef: { kind: "XBucket", name: "shop-x7k2p" },
      });
      const exported = { ...rest, metadata: { ...metadata, uid: "u-2" } };

      expectReport(
        await listing(claim(OFF.spec), { shop: [full] }),
        1,
        /backup.*removed/u,
      );
      expectReport(
        await listing(claim(OFF.spec), { shop: [full], more: [exported] }),
        1,
        /backup.*removed/u,
      );
      expectReport(
        await listing(claim(LARGE.spec), { shop: [full] }),
        0,
        "its file sets spec.size",
      );
      expectReport(await listing(claim(LARGE.spec)), 2, "may use");
    });

    it("refuses a claim without a namespace", async () => {
      expectReport(
        await listing(claim({}, "")),
        2,
        "expected metadata.namespace",
      );
    });

    const xrFile = (spec = {}, metadata = {}) => ({
      apiVersion: "example.org/v1",
      kind: "XBucket",
      metadata: { name: "shop-x7k2p", ...metadata },
      spec: { region: "eu", ...spec },
    });

    it("ignores the namespace in the file of a cluster-scoped XR", async () => {
      const file = xrFile(OFF.spec, { namespace: "apps" });

      expectReport(
        await listing(file, { shop: [full], deployed: xrFile() }),
        1,
        /backup.*removed/u,
      );
    });

    it("removes a field that only the deployed claim has", async () => {
      const job = { shop: [full], storedSpec: LARGE.spec };

      expectReport(
        await listing(claim(), { ...job, deployed: claim(LARGE.spec) }),
        0,
        "its file removes spec.size",
      );
      expect((await listing(claim(), job)).stdout).not.toContain("spec.size");
    });

    it.each([
      { name: "deleted", file: listOf([]) },
      {
        name: "renamed",
        file: { ...claim(), metadata: { name: "store", namespace: "a" } },
      },
      { name: "moved", file: claim({}, "b") },
      { name: "replaced by a file of its XR", file: xrFile() },
    ])(
      "counts each resource as a loss if the claim is $name",
      async ({ file }) => {
        expectReport(await listing(file), 1, /backup.*removed[^]*delete 2/u);
        expectReport(
          await listing(file, { flags: "--allow-delete *" }),
          0,
          "removed, accepted",
        );
      },
    );

    it("passes a file of its XR beside the claim, if both lists have it", async () => {
      const both = listOf([claim(), xrFile()]);

      expectReport(
        await listing(both, { deployed: both }),
        0,
        "1 of 1 the same",
      );
      expectReport(await listing(both), 2, "--deployed-xrs lacks its file");
    });

    it("is inconclusive if the claim's file drops or changes its resourceRef", async () => {
      const boundTo = (name) =>
        claim({ resourceRef: { kind: "XBucket", name } });
      const deployed = boundTo("shop-x7k2p");

      for (const file of [claim(), boundTo("another")])
        expectReport(
          await listing(file, { deployed }),
          2,
          "removes or changes spec.resourceRef",
        );
      expectReport(await listing(deployed, { deployed }), 0, "1 of 1 the same");
    });

    it("is inconclusive for a deleted claim whose XR is not exported, and has no Composition", async () => {
      const other = { ...claim({}, "b"), kind: "Queue" };
      const exported = {
        ...other,
        spec: { resourceRef: { kind: "XQueue", name: "shop-q4m9z" } },
        metadata: { ...other.metadata, uid: "u-3" },
      };

      expectReport(
        await listing(claim(), {
          more: [exported],
          deployed: listOf([claim(), other]),
        }),
        2,
        "--xrs lacks the claim's XR",
      );
    });
  });
});
