/** Each hint about an unmet requirement names the flags that supply it. */
import { readFileSync } from "node:fs";

import { beforeEach, describe, expect, it } from "vitest";
import { parse } from "yaml";

import {
  composition,
  inputOf,
  withBuckets,
  xr,
} from "../../support/buckets.js";
import { cannedModule } from "../../support/canned-module.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";

const CONFIG_MAP = { apiVersion: "v1", kind: "ConfigMap" };
// Resources and schemas have separate names, so both may use the same one.
const NEEDS_SCHEMA = { schemas: { needed: CONFIG_MAP } };
const NEEDS_RESOURCE = {
  resources: {
    needed: { ...CONFIG_MAP, match: { case: "matchName", value: "settings" } },
  },
};
const VALUES = {
  "--required-resources": "settings.yaml",
  "--required-schemas": "schemas",
};

const EXPORT = "--xrs xr.yaml -o observed.yaml --composition";
const PLAN = "-o observed.yaml --fail-on-delete";
const COMMANDS = [
  [
    "a compared step",
    `module compare needy.wasm needy.wasm ${EXPORT} one.yaml`,
  ],
  [
    "an earlier step",
    `module compare plain.wasm plain.wasm ${EXPORT} two.yaml`,
  ],
  [
    "a pipeline",
    `module compare ${EXPORT} two.yaml --new-composition two.yaml`,
  ],
  ["a recording", "module compare needy.wasm needy.wasm --requests all.jsonl"],
  ["render", `render xr.yaml one.yaml --module-dir . ${PLAN}`],
  ["module run", `module run needy.wasm --xr xr.yaml ${PLAN}`],
];

describe.each([
  ["a resource", NEEDS_RESOURCE, ["--required-resources"]],
  ["a schema", NEEDS_SCHEMA, ["--required-schemas"]],
  ["both", { ...NEEDS_RESOURCE, ...NEEDS_SCHEMA }, Object.keys(VALUES)],
])("a module that requires %s", (_name, requirements, flags) => {
  const { at, record, run, write } = withBuckets(useInProcessWorkspace());

  beforeEach(async () => {
    write("needy.wasm", await cannedModule({ requirements }));
    write("plain.wasm", await cannedModule({}));
    const [needy, plain] = ["needy.wasm", "plain.wasm"].map((path) =>
      inputOf({ module: { type: "Path", path } }),
    );
    write("one.yaml", composition({ needy }));
    write("two.yaml", composition({ needy, plain }));
    write("xr.yaml", xr("a/shop", { crossplane: { resourceRefs: [] } }));
    write("observed.yaml", { apiVersion: "v1", kind: "List", items: [] });
    record("all.jsonl", { module: "needy.wasm" });
    write("settings.yaml", { ...CONFIG_MAP, metadata: { name: "settings" } });
    const kinds = [{ group: "", version: "v1", kind: "ConfigMap" }];
    const ConfigMap = { "x-kubernetes-group-version-kind": kinds };
    write(
      "schemas/v1.json",
      JSON.stringify({ components: { schemas: { ConfigMap } } }),
    );
  });

  it.each(COMMANDS)("gets a hint that works, in %s", async (_where, args) => {
    const { code, stderr, stdout } = await run(args);

    const named = new Set((stdout + stderr).match(/--required-\w+/gu));
    expect([...named].sort(), stdout + stderr).toEqual(flags);
    expect(code).toBe(2);
    const supplied = flags.map((flag) => `${flag} ${VALUES[flag]}`).join(" ");
    const result = await run(`${args} ${supplied}`);
    expect(result.code, result.stdout + result.stderr).toBe(0);
    expect(result.stdout).not.toContain("requires");
  });

  /** Each flag is still named if only the other one is given. */
  async function expectOwnFlags(args) {
    for (const flag of flags) {
      const [other, value] = Object.entries(VALUES).find(
        ([one]) => one !== flag,
      );
      const { code, stderr, stdout } = await run(`${args} ${other} ${value}`);
      expect(stdout + stderr).toContain(flag);
      expect(code, stdout + stderr).toBe(2);
    }
  }

  it.each(COMMANDS)("needs each kind's own flag, in %s", (_where, args) =>
    expectOwnFlags(args),
  );

  it.each(COMMANDS.filter(([, args]) => /(?:one|two)\.yaml/u.test(args)))(
    "needs those flags if the step declares that instead, in %s",
    async (_where, args) => {
      // Neither has a match in the files, which a given flag accepts.
      const absent = {
        requirementName: "needed",
        apiVersion: "v1",
        kind: "Pod",
      };
      const declared = {
        ...(requirements.resources && {
          requiredResources: [{ ...absent, name: "settings" }],
        }),
        ...(requirements.schemas && { requiredSchemas: [absent] }),
      };
      write("needy.wasm", await cannedModule({ context: { is: "needy" } }));
      for (const file of ["one.yaml", "two.yaml"]) {
        const edited = parse(readFileSync(at(file), "utf8"));
        edited.spec.pipeline[0].requirements = declared;
        write(file, edited);
      }

      expect((await run(args)).code).toBe(2);
      await expectOwnFlags(args);
      const supplied = flags.map((flag) => `${flag} ${VALUES[flag]}`).join(" ");
      const result = await run(`${args} ${supplied}`);
      expect(result.code, result.stdout + result.stderr).toBe(0);
    },
  );
});
