/** The gate passes no deletion that it cannot see, or that the export would hide. */
import { beforeEach, describe, expect, it } from "vitest";

import { appliedTo } from "../../../../src/cli/module/compare/inputs/xrs/applied-xr.js";
import { parseManifest } from "../../../../src/cli/files/objects/kubernetes-object.js";
import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import {
  composes,
  expectReport,
  listOf,
  moduleStep,
  synced,
  usePipelines,
} from "./pipelines.js";

const GATE =
  "--composition base.yaml --new-composition base.yaml --allow-changes";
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
      write("removed.yaml", xr("a/shop", {}, { uid: undefined }));
      const gate = (file) =>
        compare(`${GATE} -o observed.yaml --xrs xrs.yaml ${file}`);

      expectReport(await gate("kept.yaml"), 0, "the same");
      expectReport(await gate("removed.yaml"), 2, "backup");
    },
  );
});

it("an XR from Git keeps only the labels and annotations that Crossplane writes", () => {
  const parsed = (metadata) =>
    parseManifest({ where: "xr.yaml", value: xr("a/shop", {}, metadata) });
  const stored = parsed({
    labels: { "crossplane.io/composite": "shop", backup: "yes", team: "a" },
    annotations: { "crossplane.io/external-name": "old", note: "old" },
  });

  const applied = appliedTo(stored, {
    xr: parsed({ labels: { team: "b" } }),
  }).xr;

  expect(Object.fromEntries(applied.labels)).toEqual({
    "crossplane.io/composite": "shop",
    team: "b",
  });
  expect(applied.annotations.size).toBe(0);
});
