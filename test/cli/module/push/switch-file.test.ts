import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { stringify } from "yaml";

import {
  readStepsFile,
  switchedText,
} from "../../../../src/cli/module/push/switch-file.js";
import { readYaml } from "../../../../src/cli/files/yaml/yaml.js";

const TYPE = {
  apiVersion: "apiextensions.crossplane.io/v1",
  kind: "Composition",
};
const START = `${stringify(TYPE)}spec:\n  pipeline:\n`;
const PULL = { name: "pull", source: "Secret" };
const policy = "a;\n\nb;\n";

function switched(text, fields = {}, credential?: object) {
  const file = readStepsFile("a.yaml", text);
  const steps = file.steps.filter((one) => one.functionName === "old");
  return switchedText({ ...file, steps }, "wasm", ({ input, object }) => ({
    input: { policy, ...fields, ...(input && { config: input }) },
    ...(credential && {
      credentials: [...(object.credentials ?? []), credential],
    }),
  }));
}

describe("switching a step", () => {
  it("keeps comments, scalars and line breaks", () => {
    const before = `  - functionRef:
      name: 'old' # pinned
    input: &shared # settings
      # Kubernetes reads 420 and true.
      mode: [0644, yes]
    step: a
`;
    const after = `  - functionRef:
      name: 'wasm' # pinned
    input:
      policy: |
        a;

        b;
      config: &shared # settings
        # Kubernetes reads 420 and true.
        mode: [0644, yes]
    step: a
`;
    const windows = (steps) => (START + steps).replaceAll("\n", "\r\n");

    expect(switched(START + before)).toBe(START + after);
    expect(switched(windows(before))).toBe(windows(after));
  });

  it.each([
    "- functionRef: {name: old}",
    "- function: old # a package\n    input: # none\n  - step: b",
    "- input: null # none\n    functionRef:\n      name: old\n      # end\n",
    "- {functionRef: {name: old}, input: , step: a}",
    "- {functionRef: &f {name: old}, input: &i {a: 1},}\n  - functionRef: *f\n    input: *i",
    "- &a {functionRef: {name: old}, input: {a: 1}}\n  - <<: *a\n    step: b\n  - *a",
    "- functionRef: {name: old}\n    input:\n      a: |+\n        b\n          \n\n# end",
  ])("rewrites %j", (steps) => {
    const file = readStepsFile("a.yaml", switched(`${START}  ${steps}`));

    expect(file.steps[0]).toMatchObject({
      functionName: "wasm",
      input: { policy },
    });
  });

  it("appends a credential to a list, and keeps its comments and line breaks", () => {
    const windows = (steps) => (START + steps).replaceAll("\n", "\r\n");
    const own = "  - credentials:\n    # The API.\n    - name: api # ours\n";
    const added = "    - name: pull\n      source: Secret\n";
    const rest = "    functionRef: {name: old}\n";

    expect(switched(windows(own + rest), {}, PULL)).toContain(
      windows(`${own}${added}    functionRef`),
    );
  });

  it.each([
    "- functionRef: {name: old}",
    "- input:\n      a: |\n        b\n    functionRef: {name: old}",
    "- functionRef: {name: old}\n    input:\n      a: 1\n",
    "- {functionRef: {name: old}, input: , step: a}",
    "- {functionRef: {name: old}, credentials: []}",
    "- functionRef: {name: old}\n    credentials: # none\n  - step: b",
    "- functionRef: {name: old}\n    credentials: [{name: a}] # one",
    "- functionRef: {name: old}\n    credentials:\n      - name: a",
    "- functionRef: {name: old}\n    credentials:\n      - name: a\n      # end\n\n  - step: b",
    "- functionRef: {name: old}\n    credentials:\n    - name: a\n      # end\n    input:\n      a: 1\n",
    "- functionRef: {name: old}\n    credentials: &c\n      - name: a\n  - functionRef: {name: old}\n    credentials: *c",
  ])("adds a credential to %j", (steps) => {
    const text = switched(`${START}  ${steps}`, {}, PULL);

    const [step] = readStepsFile("a.yaml", text).steps;
    expect(step.object.credentials.at(-1)).toEqual(PULL);
  });

  it("refuses a credential that another function's step would get too", () => {
    const steps =
      "  - functionRef: {name: old}\n    credentials: &c\n      - name: a\n  - credentials: *c";

    expect(() => switched(START + steps, {}, PULL)).toThrow("anchor");
  });

  it("refuses an edit that another step would inherit", () => {
    const steps =
      "  - &a {functionRef: {name: old}}\n  - {<<: *a, functionRef: {name: other}}";

    expect(() => switched(START + steps)).toThrow("merge key");
  });

  it("keeps any input, and the layout of JSON", async () => {
    const value = fc.string({ unit: fc.constantFrom(..." \n#:-'\"{a0é") });
    const input = fc.option(
      fc.dictionary(
        fc.constantFrom("a", "b"),
        fc.oneof(value, fc.array(value)),
      ),
      { nil: undefined },
    );
    const of = (name, input) => ({
      ...TYPE,
      spec: { pipeline: [{ functionRef: { name }, input }, { step: "b" }] },
    });
    await fc.assert(
      fc.property(input, value, fc.constantFrom(2, 4), (own, env, indent) => {
        const json = (document) => JSON.stringify(document, null, indent);
        expect(switched(json(of("old", own)), { env })).toBe(
          json(of("wasm", { policy, env, config: own })),
        );
        for (const collectionStyle of ["any", "flow"]) {
          const text = stringify(of("old", own), {
            collectionStyle,
            indent,
            defaultStringType:
              collectionStyle === "any" && indent === 2
                ? "PLAIN"
                : "QUOTE_DOUBLE",
          });
          const config = readStepsFile("", text).steps[0].input ?? undefined;
          expect(readYaml(switched(text, { env }), "")[0].value).toEqual(
            of("wasm", { policy, env, config }),
          );
        }
      }),
    );
  });
});
