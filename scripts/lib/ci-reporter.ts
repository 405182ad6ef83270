import { writeFileSync } from "node:fs";

import type { Reporter, TestModule } from "vitest/node";

import type { TestReport } from "./test-summary.mjs";

/**
 * Writes the report that the summary of .ci/run reads. Vitest's JSON report omits unhandled errors,
 * and the time of hooks, in which most builds run.
 */
export function ciReporter(file: string): Reporter {
  return {
    onTestRunEnd(modules, unhandledErrors): void {
      const report: TestReport = {
        passed: modules.flatMap(({ children }) => [
          ...children.allTests("passed"),
        ]).length,
        failures: [
          ...modules.flatMap(failuresOf),
          ...unhandledErrors.map((error) =>
            describeFailure("unhandled error", [error]),
          ),
        ],
        files: modules.map((module) => ({
          name: module.relativeModuleId,
          seconds: module.diagnostic().duration / 1000,
        })),
      };
      writeFileSync(file, JSON.stringify(report));
    },
  };
}

/** A file or a suite has errors of its own if it did not load, or if a hook failed. */
function failuresOf(module: TestModule): string[] {
  const file = module.relativeModuleId;
  const suites = [module, ...module.children.allSuites()]
    .filter((suite) => suite.errors().length > 0)
    .map((suite) => describeFailure(file, suite.errors()));
  const tests = [...module.children.allTests("failed")].map((test) =>
    describeFailure(`${file}: ${test.fullName}`, test.result().errors ?? []),
  );
  return [...suites, ...tests];
}

function describeFailure(
  subject: string,
  errors: readonly { readonly message?: string }[],
): string {
  const messages = errors.map(({ message = "" }) => message.split("\n", 1)[0]);
  return [subject, ...messages].join(": ");
}
