/**
 * Gives randomly generated responses to both `render` and Crossplane, without the restricted
 * profile. See CONTRIBUTING.md.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { maskPlantedSecrets } from "../support/planted-secret.js";
import { type Api, connect } from "./api.js";
import { type Case, generateCase } from "./generative-render/cases.js";
import {
  CONNECTIONS,
  defineKinds,
  exportDefinitions,
  runsOperations,
} from "./generative-render/kinds.js";
import { type CaseResult, Site } from "./generative-render/run-case.js";
import { createNamespace } from "./kubectl.js";
import { publishModules } from "./modules.js";
import { runOptions } from "./options.js";

const { seed, responseNumbers } = runOptions();
const cases = responseNumbers.map((number) => generateCase(seed, number));
const results: CaseResult[] = [];
/** Sites are reused, because namespaces are slow to delete. */
const idle: Site[] = [];
let api: Api;
let hasOperations: boolean;

await publishModules("replay-hook");

beforeAll(async () => {
  createNamespace(CONNECTIONS);
  defineKinds();
  api = await connect();
  await exportDefinitions(api);
  hasOperations = await runsOperations(api);
});
afterAll(async () => {
  await api?.close();
});

describe(`render warns, or the cluster follows the response and the plan (seed ${seed})`, () => {
  for (const testCase of cases) {
    const { after, number, scope } = testCase;
    it.concurrent(
      `response ${number}: ${scope}, ${after.mutations.join(", ")}`,
      async ({ skip }) => {
        if (scope === "Operation" && !hasOperations)
          skip("Crossplane runs without --enable-operations");
        const site = idle.pop() ?? (await Site.open(api));
        try {
          const result = await site.run(testCase);

          results.push(result);
          expect(result.violations, report(testCase, result)).toEqual([]);
          // Exit code 2 would count as a warning, but usually means that the test's files are invalid.
          expect(result.rendered.stderr).not.toMatch(/planned\/.*expected/u);
        } finally {
          await site.clear();
          idle.push(site);
        }
      },
    );
  }
});

describe("the generated responses", () => {
  // Skipped for small runs, in which all responses can have the same outcome by chance.
  it.skipIf(cases.length < 200)(
    "include many with and without warnings, and few needless warnings",
    () => {
      const warned = results.filter(({ hasWarned }) => hasWarned);
      const differing = warned.filter(({ unmet }) => unmet.length > 0);
      console.log(
        `seed ${seed}: ${results.length} responses; render warned about ${warned.length}, and the cluster differed for ${differing.length} of those`,
      );

      expect(warned.length / results.length).toBeGreaterThan(0.25);
      expect(warned.length / results.length).toBeLessThan(0.75);
      // The oracle cannot see an ignored TTL or an unknown protobuf field, for example.
      expect(differing.length / warned.length).toBeGreaterThan(0.7);
    },
  );
});

function report({ after, number }: Case, { rendered }: CaseResult): string {
  const response = JSON.stringify(after.response).replace(/x{100,}/gu, "x…");
  return maskPlantedSecrets(
    [
      response,
      rendered.stderr,
      `To run only this response, add: generative-render --seed ${seed} --case ${number}`,
    ].join("\n"),
  );
}
