/** An input that stands in for the cluster's may be the reason why an XR does not fit its export. */
import { beforeEach, describe, expect, it } from "vitest";

import { missingTool } from "../../../support/tools.js";
import { serve } from "./compared-server.js";
import {
  composes,
  containerStep,
  expectReport,
  listOf,
  moduleStep,
  synced,
  usePipelines,
} from "./pipelines.js";

const FILES = "--xrs xrs.yaml -o observed.yaml --composition base.yaml";
const COMPOSITIONS = `${FILES} --new-composition head.yaml`;
const MODULES = `old.wasm new.wasm ${FILES} --step db`;
const SKIP = "--skip-function function-environment-configs";
const CONTEXT = "--context-files environment=dev.yaml";
const ONE_ENVIRONMENT = `${SKIP} ${CONTEXT}`;
const CAUSE = /note: .* same context from --context-files: .* --target/u;

const ENVIRONMENT = containerStep("environment-configs");
const OTHER_KIND = { compose: "db", fields: { apiVersion: "a.org/v1" } };
/** The exported XR has the environment `qa`, without which the rule applies. */
const outsideQa = (rule) => ({ unless: "context.environment.qa", ...rule });

describe.skipIf(missingTool("go"))("the gate with a stand-in input", () => {
  const { compare, write, writeExport, writePipeline } = usePipelines();
  const gate = (args) => compare(`${args} --allow-changes`);

  function keepPipeline(...steps) {
    writePipeline("base.yaml", [ENVIRONMENT, ...steps]);
    writePipeline("head.yaml", [ENVIRONMENT, ...steps]);
  }

  beforeEach(() => {
    writeExport({ resources: ["db"] });
    write("dev.yaml", { dev: true });
    keepPipeline(moduleStep("db", [{ compose: "db" }, outsideQa(OTHER_KIND)]));
  });

  describe.each([
    ["leaves a resource behind", OTHER_KIND, 2],
    ["drops a resource", { drop: "db" }, 2],
    ["fails", { fatal: "no way" }, 2],
    ["is rejected", { metadata: { labels: { a: "+" } } }, 1],
  ])("names the context if a step that %s", (_name, rule, code) => {
    const db = moduleStep("db", composes("db"));
    const other = moduleStep("other", [outsideQa(rule)]);

    it.each([
      ["is compared", [moduleStep("db", [{ compose: "db" }, outsideQa(rule)])]],
      ["is a later one", [db, other]],
    ])("%s", async (_position, steps) => {
      // After a skipped step, a later module that fails would count as one that cannot run.
      writePipeline("base.yaml", steps);
      writePipeline("head.yaml", steps);

      for (const sides of [COMPOSITIONS, MODULES]) {
        const result = await gate(`${sides} ${CONTEXT}`);
        expectReport(result, code, CAUSE);
        expect(result.stdout + result.stderr).not.toContain("--allow-delete");
      }
    });
  });

  it("names the context if an earlier step fails", async () => {
    keepPipeline(
      moduleStep("first", [outsideQa({ fatal: "no way" })]),
      moduleStep("db", composes("db")),
    );

    expectReport(await gate(`${MODULES} ${ONE_ENVIRONMENT}`), 2, CAUSE);
  });

  it.each([
    ["a revert", { compose: "db" }, synced()],
    ["a fix", { fatal: "broken" }, synced("False")],
  ])(
    "names the context if %s loses a resource",
    async (_name, rule, status) => {
      const matchLabels = { channel: "stable" };
      const own = { compositionRevisionSelector: { matchLabels } };
      writeExport({ resources: ["db"], own, status });
      const edited = moduleStep("db", [
        { compose: "db" },
        outsideQa(OTHER_KIND),
      ]);
      writePipeline("base.yaml", [ENVIRONMENT, moduleStep("db", [rule])]);
      writePipeline("head.yaml", [ENVIRONMENT, edited], matchLabels);

      expectReport(await gate(`${COMPOSITIONS} ${ONE_ENVIRONMENT}`), 1, CAUSE);
    },
  );

  it.each([
    ["--context-values environment={}", /from --context-values: .* --target/u],
    ["", /a step that --skip-function skips: .* --target/u],
    ["--required-resources none.yaml", /--required-resources differs/u],
  ])("names the other stand-ins, with '%s'", async (flags, text) => {
    write("none.yaml", listOf([]));

    expectReport(await gate(`${COMPOSITIONS} ${SKIP} ${flags}`), 2, text);
  });

  it.each(["markdown", "json"])("has the note in %s", async (format) => {
    const { stdout } = await gate(
      `${COMPOSITIONS} ${ONE_ENVIRONMENT} --output ${format}`,
    );

    expect(stdout).toMatch(/--context-files: .* --target/u);
  });

  it("passes with --target", async () => {
    const { port } = await serve(() => ({
      context: { environment: { qa: true } },
    }));
    const target = `--target function-environment-configs=127.0.0.1:${port}`;

    expectReport(await gate(`${COMPOSITIONS} ${target}`), 0, /1 of 1/u);
  });

  it.each([
    ["passes", composes("db"), 0],
    ["deletes a resource", [], 1],
    ["fails", [{ fatal: "no way" }], 1],
  ])("has no such note for a release that %s", async (_name, rules, code) => {
    keepPipeline(moduleStep("db", { rules: composes("db"), nextRules: rules }));

    const result = await gate(`${MODULES} ${ONE_ENVIRONMENT}`);

    expectReport(result, code, /of 1 the same/u);
    expect(result.stdout).not.toContain("contradict their export");
  });
});
