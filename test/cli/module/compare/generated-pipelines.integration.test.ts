/** The gate and `render` agree on generated pipelines and their edits. */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import { listOf, moduleStep, usePipelines } from "./pipelines.js";

const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 40);
const XRS = [xr("a/plain"), xr("a/large", { large: true })];

const resourceName = fc.constantFrom("db", "vpc", "zone");
const condition = fc.constantFrom(
  "context.id",
  "status.id",
  "resources.db",
  "resources.vpc",
  "spec.large",
);
const fields = fc.constantFrom(
  {},
  {},
  { apiVersion: "example.org/v1" },
  { metadata: { labels: { version: "2" } } },
  { metadata: { labels: { version: "2+1" } } },
  { metadata: { name: "Invalid" } },
);
const action = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      compose: resourceName,
      fields,
      password: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ drop: resourceName }) },
  {
    weight: 3,
    arbitrary: fc.constantFrom(
      { context: { id: "1" } },
      { status: { id: "1" } },
      { forget: "id" },
    ),
  },
  { weight: 1, arbitrary: fc.constant({ fatal: "no way" }) },
);
const guard = fc.oneof(
  fc.constant({}),
  fc.record({ when: condition }),
  fc.record({ unless: condition }),
);
const rules = fc.array(
  fc.tuple(guard, action).map(([one, other]) => ({ ...one, ...other })),
  { minLength: 1, maxLength: 4 },
);
const edit = fc.record({
  kind: fc.constantFrom(
    "release",
    "release",
    "configure",
    "add",
    "remove",
    "rotate",
  ),
  at: fc.nat(),
  rules,
});

function edited(steps, { at, kind, rules: newRules }, index) {
  const position = at % steps.length;
  if (kind === "add" && steps.length < 3)
    return steps.toSpliced(position, 0, moduleStep(`added-${index}`, newRules));
  if (kind === "remove" && steps.length > 1)
    return steps.toSpliced(position, 1);
  if (kind === "rotate") return [...steps.slice(1), steps[0]];
  return steps.with(position, moduleStep(steps[position].step, newRules));
}

describe.skipIf(missingTool("go"))("the gate on generated pipelines", () => {
  const { compare, run, write, writePipeline } = usePipelines();

  async function render(name, composition, flags = "") {
    const { code, stderr, stdout } = await run(
      `render xrs.yaml ${composition} --xr-name ${name} --module-dir . ${flags}`,
    );
    expect(code, stderr).not.toBe(2);
    const losses = [
      ...stderr.matchAll(/plan: (delete|leave behind) "(\w+)"/gu),
    ].map(([, how, what]) => `${how} ${what}`);
    return {
      fails: code === 1 || stderr.includes("[resource-rejected]"),
      losses: losses.sort(),
      resources: parseAllDocuments(stdout)
        .slice(1)
        .map((one) => one.toJS()),
    };
  }

  /** Writes the old pipeline's resources as the export. Returns the names of the XRs that are Synced. */
  async function deploy() {
    write("xrs.yaml", listOf(XRS));
    const [xrs, observed] = [[], []];
    for (const one of XRS) {
      const { fails, resources } = await render(one.metadata.name, "base.yaml");
      if (fails) continue;
      xrs.push(one);
      observed.push(...resources);
    }
    write("xrs.yaml", listOf(xrs));
    write("observed.yaml", listOf(observed));
    return xrs.map(({ metadata }) => metadata.name);
  }

  /** Writes both Compositions, and returns the arguments of the gate. */
  function writeRelease(steps, edits) {
    const [{ at, kind, rules: nextRules }] = edits;
    if (kind !== "release" || edits.length > 1) {
      writePipeline("base.yaml", steps);
      writePipeline("head.yaml", edits.reduce(edited, steps));
      return "--new-composition head.yaml";
    }
    const { input, step } = steps[at % steps.length];
    const withRules = (config) =>
      steps.map((one) => (one.step === step ? moduleStep(step, config) : one));
    writePipeline("base.yaml", withRules({ ...input.config, nextRules }));
    writePipeline("head.yaml", withRules(nextRules));
    return `old.wasm new.wasm --step ${step}`;
  }

  it(
    "reports the failures and losses that render plans for the new Composition",
    async () => {
      const seen = new Set();
      const pipeline = fc
        .array(rules, { minLength: 1, maxLength: 3 })
        .map((all) => all.map((one, at) => moduleStep(`step-${at}`, one)));

      await fc.assert(
        fc.asyncProperty(
          pipeline,
          fc.array(edit, { minLength: 1, maxLength: 2 }),
          async (steps, edits) => {
            const sides = writeRelease(steps, edits);
            const names = await deploy();
            fc.pre(names.length > 0);

            const { code, stdout } = await compare(
              `${sides} --xrs xrs.yaml --composition base.yaml -o observed.yaml --allow-changes --output json`,
            );

            let isHarmful = false;
            for (const name of names) {
              const { fails, losses } = await render(
                name,
                "head.yaml",
                "-o observed.yaml",
              );
              const { effects, verdict } = JSON.parse(stdout).requests.find(
                ({ resource }) => resource.endsWith(name),
              );
              const lost = effects
                .filter(
                  ({ action: how }) =>
                    how === "delete" || how === "leave behind",
                )
                .map((one) => `${one.action} ${one.name}`);
              expect(
                { fails: verdict === "fails", losses: lost.sort() },
                stdout,
              ).toEqual({ fails, losses });
              isHarmful ||= fails || losses.length > 0;
              seen.add(
                fails ? "failure" : (losses[0]?.split(" ")[0] ?? "pass"),
              );
            }
            expect(code, stdout).toBe(isHarmful ? 1 : 0);
          },
        ),
        { numRuns: RUNS },
      );

      expect([...seen].sort()).toEqual(["delete", "failure", "leave", "pass"]);
    },
    60_000 * RUNS,
  );
});
