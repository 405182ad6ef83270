/** The gate and `render` agree on generated pipelines and their edits. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import { xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import {
  listOf,
  moduleStep,
  synced,
  usePipelines,
  xrdOf,
} from "./pipelines.js";

const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 40);
const XRS = [xr("a/plain"), xr("a/large", { large: true })];

const resourceName = fc.constantFrom("db", "vpc", "zone");
const condition = fc.constantFrom(
  "context.id",
  "status.id",
  "resources.db",
  "resources.vpc",
  "spec.large",
  "required.settings.data.isOn",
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
const pipeline = fc
  .array(rules, { minLength: 1, maxLength: 3 })
  .map((all) => all.map((one, at) => moduleStep(`step-${at}`, one)));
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

const SETTINGS = { apiVersion: "v1", kind: "ConfigMap", name: "settings" };
const BOOLEAN = { type: "boolean" };
const STATUS = { id: { type: "string" } };

/** The files that both sides get, as they are deployed. */
const SHARED = {
  xrd: xrdOf({ large: BOOLEAN }, STATUS),
  context: { id: "1" },
  settings: { isOn: "true" },
};
const SHARED_FLAGS =
  "--xrd xrd.yaml -e settings.yaml --context-files id=id.yaml";
const sharedEdit = fc.constantFrom(
  { xrd: xrdOf({ huge: BOOLEAN }, STATUS) },
  { xrd: xrdOf({ large: { ...BOOLEAN, default: true } }, STATUS) },
  { xrd: xrdOf({ large: BOOLEAN }) },
  { context: { id: null } },
  { settings: {} },
);

/** Few generated pipelines leave a resource behind only because of the context. */
const LATER_STEP_READS_CONTEXT = [
  moduleStep("first", [{ compose: "db" }]),
  moduleStep("last", [
    { unless: "context.id", compose: "db", fields: { apiVersion: "a.org/v1" } },
  ]),
];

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
    const [composite, ...resources] = parseAllDocuments(stdout).map((one) =>
      one.toJS(),
    );
    return {
      fails: code === 1 || /\[(?:resource|status)-rejected\]/u.test(stderr),
      losses: losses.sort(),
      status: composite?.status,
      resources,
    };
  }

  /** Writes the old pipeline's resources as the export. Returns the names of the XRs that are Synced. */
  async function deploy(flags = "") {
    write("xrs.yaml", listOf(XRS));
    const [xrs, observed] = [[], []];
    for (const one of XRS) {
      const { name } = one.metadata;
      const { fails, resources, status } = await render(
        name,
        "base.yaml",
        flags,
      );
      if (fails) continue;
      xrs.push({ ...one, status: { ...status, ...synced() } });
      observed.push(...resources);
    }
    write("xrs.yaml", listOf(xrs));
    write("observed.yaml", listOf(observed));
    return xrs.map(({ metadata }) => metadata.name);
  }

  /** Writes both Compositions, and returns the arguments of the gate. */
  function writeRelease(steps, edits, requirements = undefined) {
    const writeSteps = (file, all) =>
      writePipeline(
        file,
        all.map((one) => ({ ...one, requirements })),
      );
    const [{ at, kind, rules: nextRules } = {}] = edits;
    if (kind !== "release" || edits.length > 1) {
      writeSteps("base.yaml", steps);
      writeSteps("head.yaml", edits.reduce(edited, steps));
      return "--new-composition head.yaml";
    }
    const { input, step } = steps[at % steps.length];
    const withRules = (config) =>
      steps.map((one) => (one.step === step ? moduleStep(step, config) : one));
    writeSteps("base.yaml", withRules({ ...input.config, nextRules }));
    writeSteps("head.yaml", withRules(nextRules));
    return `old.wasm new.wasm --step ${step}`;
  }

  it(
    "reports the failures and losses that render plans for the new Composition",
    async () => {
      const seen = new Set();

      await fc.assert(
        fc.property(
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

  function writeShared({ context, settings, xrd }) {
    const { name, ...type } = SETTINGS;
    write("xrd.yaml", xrd);
    write("id.yaml", JSON.stringify(context.id));
    write("settings.yaml", { ...type, metadata: { name }, data: settings });
  }

  /** Returns the gate's exit code, and the harm that render finds with the pull request's files. */
  async function review(steps, edits, sharedEdits) {
    const requiredResources = [{ requirementName: "settings", ...SETTINGS }];
    const sides = writeRelease(steps, edits, { requiredResources });
    writeShared(SHARED);
    const names = await deploy(SHARED_FLAGS);
    fc.pre(names.length > 0);
    writeShared(Object.assign({}, SHARED, ...sharedEdits));
    const flags = `-o observed.yaml ${SHARED_FLAGS}`;

    const { code, stdout } = await compare(
      `${sides} --xrs xrs.yaml --composition base.yaml ${flags} --allow-changes --allow-delete zone`,
    );

    const harm = [];
    for (const name of names) {
      const { fails, losses } = await render(name, "head.yaml", flags);
      if (fails) harm.push(`${name} fails`);
      harm.push(...losses.filter((one) => !one.endsWith(" zone")));
    }
    return { code, harm, stdout };
  }

  it(
    "passes only if render finds no failure and no unaccepted loss, whatever files a pull request edits",
    async () => {
      const seen = new Set();
      // The release keeps its rules, so that the compared step's responses are equal.
      const sameRules = (steps) => [
        { kind: "release", at: 0, rules: steps[0].input.config.rules },
      ];

      await fc.assert(
        fc.property(
          pipeline,
          fc.oneof(fc.constantFrom([], null), fc.tuple(edit)),
          fc.array(sharedEdit, { minLength: 1, maxLength: 2 }),
          async (steps, edits, sharedEdits) => {
            const { code, harm, stdout } = await review(
              steps,
              edits ?? sameRules(steps),
              sharedEdits,
            );

            if (code === 0) expect(harm, stdout).toEqual([]);
            if (code === 0) seen.add("pass");
            else if (harm.length > 0 && !edits?.length)
              for (const key of sharedEdits.flatMap(Object.keys)) seen.add(key);
          },
        ),
        {
          numRuns: 2 * RUNS,
          examples: [
            [LATER_STEP_READS_CONTEXT, null, [{ context: { id: null } }]],
          ],
        },
      );

      expect([...seen].sort()).toEqual(["context", "pass", "settings", "xrd"]);
    },
    120_000 * RUNS,
  );

  it(
    "passes a pull request that changes nothing",
    async () => {
      await fc.assert(
        fc.property(pipeline, async (steps) => {
          const { code, stdout } = await review(steps, [], []);

          expect(code, stdout).toBe(0);
        }),
        { numRuns: RUNS / 2 },
      );
    },
    60_000 * RUNS,
  );
});
