/** The export shows nothing about an XR's first reconcile, also if a release promotes the XR. */
import { describe, it } from "vitest";

import { inputOf } from "../../../support/buckets.js";
import { cannedModule, desiring } from "../../../support/canned-module.js";
import { missingTool } from "../../../support/tools.js";
import { expectReport, moduleStep, usePipelines, xrdOf } from "./pipelines.js";

const GATE =
  "--xrs xrs.yaml -o observed.yaml --composition base.yaml --new-composition head.yaml --xrd xrd.yaml --include-creation --allow-changes";

const withStatus = (status) => ({
  desired: { composite: { resource: { status } } },
});
const VALID = desiring({ id: "a" });
const NUMBER = desiring({ id: 1 });
const NULL_STATUS = withStatus({ id: null });

describe.skipIf(missingTool("go"))("a move to channel: stable", () => {
  const { compare, write, writeExport, writePipeline } = usePipelines();

  /** Writes a module whose response is valid once the XR has its resource. */
  async function writeModule(path, firstResponse) {
    const settled = { when: "shop-main", then: VALID };
    write(path, await cannedModule(firstResponse, settled));
    const input = inputOf({ module: { type: "Path", path } });
    return [moduleStep("main", [], { input })];
  }

  function gate(canary, stable) {
    const matchLabels = { channel: "stable" };
    writeExport({
      resources: ["main"],
      own: { compositionRevisionSelector: { matchLabels } },
    });
    write("xrd.yaml", xrdOf({}, { id: { type: "string" } }));
    writePipeline("base.yaml", canary, { channel: "canary" });
    writePipeline("head.yaml", stable, matchLabels);
    return compare(GATE);
  }

  describe.each([
    ["an invalid resource", NUMBER],
    ["an invalid name", desiring({}, { name: "Not_Valid" })],
    ["null in the status", NULL_STATUS],
  ])("whose first reconcile has %s", (_name, rejected) => {
    it("passes as a promotion", async () => {
      const pipeline = await writeModule("a.wasm", rejected);

      expectReport(await gate(pipeline, pipeline), 0, /2 of 2 the same/u);
    });

    it("passes as a revert if the canary has that too", async () => {
      const released = { ...rejected, context: { added: true } };
      const canary = await writeModule("a.wasm", released);
      const stable = await writeModule("b.wasm", rejected);

      expectReport(await gate(canary, stable), 0, /1 changed/u);
    });

    it("fails if the deployed Composition does not have that", async () => {
      const canary = await writeModule("a.wasm", VALID);
      const stable = await writeModule("b.wasm", rejected);

      expectReport(await gate(canary, stable), 1, /\(creation\) +fails/u);
    });
  });
});
