/**
 * Runs randomly generated tenant hooks under the cookbook's recipe, and compares each XR with a
 * control XR that has no hook. See test/cluster/README.md.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { maskPlantedSecrets } from "../support/output/planted-secret.js";
import { type Api, connect } from "./api.js";
import { type Case, describeCase, generateCase } from "./generative/cases.js";
import { defineKinds } from "./generative/compositions.js";
import { METADATA_VALUES } from "./generative/resource-mutators.js";
import {
  FIELD_MUTATORS,
  RESPONSE_FIELDS,
} from "./generative/response-mutators.js";
import { type CaseResult, runCase } from "./generative/run-case.js";
import { Site } from "./generative/site.js";
import { setAdmissionKinds } from "./install.js";
import { publishModules } from "./modules.js";
import { runOptions } from "./options.js";
import { GROUP } from "./widget.js";

const { seed, caseNumbers } = runOptions();
const cases = caseNumbers.map((number) => generateCase(seed, number));
const results: CaseResult[] = [];
/** Namespace pairs from passed cases, which are reused because namespaces are slow to delete. */
const idle: Site[] = [];
let api: Api;

await publishModules("replay-before", "replay-hook", "replay-after");

beforeAll(async () => {
  setAdmissionKinds(["core/ConfigMap", "core/Secret", `${GROUP}/Widget`]);
  defineKinds();
  api = await connect();
});
afterAll(async () => {
  setAdmissionKinds();
  await api?.close();
});

describe("the mutators", () => {
  it("cover every field of RunFunctionResponse", () => {
    expect(Object.keys(FIELD_MUTATORS).sort()).toEqual(
      RESPONSE_FIELDS.toSorted(),
    );
  });

  it("cover every field of the API server's ObjectMeta", async () => {
    const { components } = await api.getPath("/openapi/v3/api/v1");
    const { properties } =
      components.schemas["io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"];

    expect(Object.keys(METADATA_VALUES).sort()).toEqual(
      Object.keys(properties).sort(),
    );
  });
});

describe(`a generated hook (seed ${seed}) affects only its own objects`, () => {
  for (const testCase of cases)
    it.concurrent(
      `case ${testCase.number}: ${testCase.scope}, ${testCase.focus}`,
      async () => {
        const open = async () => idle.pop() ?? Site.open(api);
        const [hooked, control] = [await open(), await open()];

        const result = await runCase(testCase, hooked, control).catch(
          (error) => ({
            steps: [],
            violations: [error.stack],
          }),
        );

        results.push(result);
        if (result.violations.length === 0)
          return void idle.push(hooked, control);
        await Promise.allSettled([hooked.abandon(), control.abandon()]);
        throw new Error(maskPlantedSecrets(report(testCase, result)));
      },
      // Crossplane's circuit breaker opens during a long sequence, and delays each later step.
      30 * 60_000,
    );
});

describe("the generated cases", () => {
  // Skipped for small runs, in which all cases can have the same outcome by chance.
  it.skipIf(cases.length < 40)(
    "include many accepted and many refused responses",
    () => {
      const steps = results.flatMap((result) => result.steps);
      const mutated = steps.filter(({ hook }) => hook.mutations.length > 0);
      const tally = (some: typeof steps) => {
        const counts = { accepted: 0, refused: 0, rejected: 0 };
        for (const { outcome } of some) counts[outcome] += 1;
        return counts;
      };
      console.log(
        `seed ${seed}: ${results.length} cases; responses ${JSON.stringify(tally(steps))}, of which mutated ${JSON.stringify(tally(mutated))}`,
      );

      expect(tally(steps).accepted / steps.length).toBeGreaterThan(0.2);
      expect(tally(steps).refused / steps.length).toBeGreaterThan(0.2);
      expect(tally(mutated).accepted / mutated.length).toBeGreaterThan(0.05);
    },
  );
});

function report(testCase: Case, { steps, violations }: CaseResult): string {
  return [
    ...violations,
    "",
    describeCase(testCase),
    "",
    ...steps.map(
      ({ outcome, message = "" }, index) =>
        `step ${index + 1} was ${outcome} ${message.slice(0, 600)}`,
    ),
    "",
    `To run only this case, add: generative --seed ${seed} --case ${testCase.number}`,
  ].join("\n");
}
