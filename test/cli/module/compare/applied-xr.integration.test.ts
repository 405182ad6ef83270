/** The gate passes no deletion that it cannot see, or that the export would hide. */
import { beforeEach, describe, it } from "vitest";

import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import {
  composes,
  compositionOf,
  expectReport,
  listOf,
  moduleStep,
  synced,
  usePipelines,
} from "./pipelines.js";

const GATE =
  "--composition base.yaml --new-composition base.yaml --allow-changes";
const PULL_REQUEST =
  "--composition old.yaml --new-composition new.yaml --allow-changes -o observed.yaml --xrs xrs.yaml git.yaml --deployed-xrs deployed.yaml";
const REVISION = { compositionRevisionRef: { name: "one" } };

describe.skipIf(missingTool("go"))("the gate", () => {
  const { compare, write, writeExport, writePipeline } = usePipelines();

  beforeEach(() => {
    writePipeline("base.yaml", [moduleStep("db", composes("db"))]);
  });

  it("is inconclusive without --observed-resources for an XR that lists resources", async () => {
    writeExport({ resources: ["db"] });
    write("example.yaml", xr("a/example"));

    expectReport(
      await compare(`${GATE} --xrs xrs.yaml`),
      2,
      "--observed-resources",
    );
    expectReport(
      await compare(`${GATE} --xrs xrs.yaml -o observed.yaml`),
      0,
      "1 of 1",
    );
    expectReport(await compare(`${GATE} --xrs example.yaml`), 0, "1 of 1");
  });

  it.each([
    {
      name: "a pause",
      metadata: { annotations: { "crossplane.io/paused": "true" } },
    },
    { name: "a Manual policy", own: { compositionUpdatePolicy: "Manual" } },
    {
      name: "a revision selector",
      own: {
        compositionRevisionSelector: { matchLabels: { channel: "stable" } },
      },
    },
  ])(
    "sees the loss if an XR from Git no longer has $name",
    async ({ metadata = {}, own = {} }) => {
      const referenceTo = (key) => ({
        apiVersion: "v1",
        kind: "ConfigMap",
        name: `shop-${key}`,
      });
      const resourceRefs = ["db", "backup"].map(referenceTo);
      const stored = (name, crossplane, more = {}) => ({
        ...xr(`a/${name}`, { crossplane }, more),
        status: synced(),
      });
      writeExport(
        { resources: ["db", "backup"] },
        { name: "other", resources: ["db"] },
      );
      write(
        "xrs.yaml",
        listOf([
          stored("shop", { ...REVISION, ...own, resourceRefs }, metadata),
          stored("other", {
            compositionRevisionRef: { name: "two" },
            resourceRefs: [{ ...referenceTo("db"), name: "other-db" }],
          }),
        ]),
      );
      write(
        "kept.yaml",
        xr("a/shop", { crossplane: own }, { ...metadata, uid: undefined }),
      );
      write(
        "removed.yaml",
        xr("a/shop", { crossplane: {} }, { uid: undefined }),
      );
      const gate = (file) =>
        compare(
          `${GATE} -o observed.yaml --xrs xrs.yaml ${file} --deployed-xrs kept.yaml`,
        );

      expectReport(await gate("kept.yaml"), 0, "the same");
      expectReport(await gate("removed.yaml"), 2, "backup");
    },
  );

  it("refuses XRs without a name, which would replace each other", async () => {
    const unnamed = xr("a/shop", {}, { name: undefined, generateName: "a-" });
    const other = { apiVersion: "kustomize.io/v1", kind: "Kustomization" };
    write("unnamed.yaml", listOf([unnamed, unnamed]));
    write("named.yaml", listOf([xr("a/shop"), other]));

    expectReport(
      await compare(`${GATE} --xrs unnamed.yaml`),
      2,
      /metadata\.name/u,
    );
    expectReport(await compare(`${GATE} --xrs named.yaml`), 0, "1 of 1");
  });

  it.each([
    { name: "a Manual policy", held: { compositionUpdatePolicy: "Manual" } },
    {
      name: "a selector",
      held: { compositionRevisionSelector: { matchLabels: { a: "stable" } } },
    },
  ])(
    "passes another Composition's edit if kubectl or the XRD gave an XR $name, unless its file removes that",
    async ({ held }) => {
      const files = (...resources) =>
        listOf([
          compositionOf([moduleStep("db", composes("db"))], {}, "shop"),
          compositionOf(
            [moduleStep("db", composes(...resources))],
            {},
            "other",
          ),
        ]);
      write("old.yaml", files("db"));
      write("new.yaml", files("db", "cache"));
      const fromGit = (crossplane) =>
        xr("a/shop", { crossplane }, { uid: undefined });
      write("git.yaml", fromGit({}));

      for (const [deployed, code, text] of [
        [held, 2, "backup"],
        [{}, 0, "cache"],
      ]) {
        write("deployed.yaml", fromGit(deployed));
        const own = (name) => ({ ...REVISION, compositionRef: { name } });
        writeExport(
          {
            resources: ["db", "backup"],
            own: { ...own("shop"), ...held },
          },
          { name: "other", resources: ["db"], own: own("other") },
        );

        expectReport(await compare(PULL_REQUEST), code, text);
      }
    },
  );

  describe("an XR with a backup that its file moves", () => {
    const composition = (name, resources, labels = { tier: name }) =>
      compositionOf([moduleStep("db", composes(...resources))], labels, name);
    const FULL = ["db", "backup"];
    const to = (name) => ({ compositionRef: { name } });
    const manual = (name?) => ({
      compositionUpdatePolicy: "Manual",
      compositionRevisionRef: name && { name },
    });
    const revision = (name) => ({ compositionRevisionRef: { name } });
    const selects = (tier) => ({
      compositionRevisionSelector: { matchLabels: { tier } },
    });
    const fromGit = (crossplane) =>
      xr("a/shop", { crossplane }, { uid: undefined });

    // prettier-ignore
    it.each([
      ["to the current revision, which lacks it", ["db"], manual("old"), manual("now"), 2, "backup"],
      ["to the current revision, which has it", FULL, manual("old"), manual("now"), 0, "2 of 2"],
      ["to another revision", FULL, {}, manual("old"), 2, "a revision that is not among"],
      ["to another revision, under the XRD's Manual policy", FULL, revision("now"), revision("old"), 2, "a revision that is not among"],
      ["to another channel", FULL, selects("shop"), selects("stable"), 2, "a revision that is not among"],
      ["to the channel of the Composition", FULL, {}, selects("shop"), 0, "2 of 2"],
      ["by removing its revision", ["db"], manual("old"), manual(), 2, "backup"],
      ["by removing its Manual policy", ["db"], manual("old"), {}, 2, "backup"],
      ["to a Composition that lacks it", FULL, {}, to("basic"), 2, "backup"],
      ["by a selector", FULL, to("shop"), { compositionSelector: { matchLabels: { tier: "basic" } } }, 2, "backup"],
      ["to an added Composition that has it", FULL, {}, to("added"), 0, "2 of 2"],
      ["to an added Composition that lacks it", FULL, {}, to("lean"), 2, "backup"],
      ["to another Composition", FULL, {}, to("other"), 2, "a Composition that is not among"],
      ["nowhere, on an old revision", ["db"], manual("old"), manual("old"), 0, "stays on revision old"],
      ["nowhere, because its revision takes precedence", ["db"], manual("old"), { ...manual("old"), ...to("basic") }, 0, "the same"],
      ["nowhere, on the Composition that Crossplane chose", FULL, {}, {}, 0, "2 of 2"],
    ])("%s", async (_, resources, before, after, code, text) => {
      const given = [composition("shop", resources), composition("basic", ["db"])];
      const added = [composition("added", FULL), composition("lean", ["db"])];
      write("old.yaml", listOf(given));
      write("new.yaml", listOf([...given, ...added]));
      const own = { ...to("shop"), compositionRevisionRef: { name: "now" } };
      writeExport(
        { resources: FULL, own: { ...own, ...(before.compositionRevisionRef && manual()), ...before } },
        { name: "other", resources, own },
      );
      write("deployed.yaml", fromGit(before));
      write("git.yaml", fromGit(after));

      expectReport(
        await compare(
          PULL_REQUEST,
        ),
        code,
        text,
      );
    });
  });
});
