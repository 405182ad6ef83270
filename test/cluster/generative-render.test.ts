/**
 * Gives randomly generated responses to `render`, `module run` and Crossplane, without the
 * restricted profile. See test/cluster/README.md.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { maskPlantedSecrets } from "../support/output/planted-secret.js";
import { type Api, connect } from "./api.js";
import {
  type Case,
  generateCase,
  MOVE_FIXED_NAME,
} from "./generative-render/cases.js";
import { DAMAGE } from "./generative-render/exports.js";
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
const results: (Case & CaseResult)[] = [];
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

describe(`the preview commands predict what Crossplane does, and never miss a deletion (seed ${seed})`, () => {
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

          results.push({ ...testCase, ...result });
          expect(result.violations, report(testCase, result)).toEqual([]);
          // An invalid file of the test would make the commands fail for the wrong reason.
          for (const { stderr } of [...result.complete, ...result.damaged])
            expect(stderr).not.toMatch(/planned\/.*expected/u);
        } finally {
          await site.clear();
          idle.push(site);
        }
      },
    );
  }
});

// Skipped for small runs, in which all responses can have the same outcome by chance.
describe.skipIf(cases.length < 200)("the generated responses", () => {
  it("include many with and without warnings, and few needless warnings", () => {
    const warned = results.filter(
      ({ complete: [{ hasFailed, warnings }] }) =>
        hasFailed || warnings.length > 0,
    );
    const differing = warned.filter(({ differs }) => differs);
    console.log(
      `seed ${seed}: ${results.length} responses; render warned about ${warned.length}, and the cluster differed for ${differing.length} of those`,
    );

    expect(warned.length / results.length).toBeGreaterThan(0.25);
    expect(warned.length / results.length).toBeLessThan(0.75);
    // The oracle cannot see an ignored TTL or an unknown protobuf field, for example.
    expect(differing.length / warned.length).toBeGreaterThan(0.7);
  });

  it("include many with and without a deletion, and a deletion for each kind of damaged export", () => {
    const xrs = results.filter(({ scope }) => scope !== "Operation");
    const deleting = xrs.filter(({ deleted }) => deleted.length > 0);
    const counts = Object.fromEntries(
      [...Object.keys(DAMAGE), MOVE_FIXED_NAME].map((name) => [
        name,
        deleting.filter(({ after, exports }) =>
          [...after.mutations, ...exports.damaged].includes(name),
        ).length,
      ]),
    );
    console.log(
      `seed ${seed}: Crossplane deleted something for ${deleting.length} of ${xrs.length} XRs`,
      counts,
    );

    expect(deleting.length / xrs.length).toBeGreaterThan(0.25);
    expect(deleting.length / xrs.length).toBeLessThan(0.75);
    expect(Object.values(counts)).not.toContain(0);
  });
});

function report({ after, exports, number }: Case, result: CaseResult): string {
  const response = JSON.stringify(after.response).replace(/x{100,}/gu, "x…");
  return maskPlantedSecrets(
    [
      response,
      ...(["complete", "damaged"] as const).flatMap((label) => [
        `The ${label} export (${exports[label].join(", ")}):`,
        ...result[label].map(({ stderr }) => stderr),
      ]),
      `To run only this response, add: generative-render --seed ${seed} --case ${number}`,
    ].join("\n"),
  );
}
