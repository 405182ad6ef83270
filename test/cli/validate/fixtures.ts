import { addValidateCommand } from "../../../src/cli/validate.js";
import type { Environment } from "../../../src/config/config.js";
import type { Engine, EngineOptions } from "../../../src/engine/index.js";
import type { JsonObject, PolicyEngine } from "../../../src/admission/index.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import { fakeEngine, realClock } from "../../function/fixtures.js";
import { runCommander } from "../../support/harness/commander.js";
import { dirOf } from "../../support/harness/workspace.js";

/** Overrides for the environment and dependencies of `validate`. */
export interface HostOverrides {
  readonly env?: Environment;
  readonly stdin?: string;
  /** Overrides for the fake engine, which loads any module by default. */
  readonly engine?: Partial<Engine>;
  readonly onEngine?: (options: EngineOptions) => void;
  readonly policies?: Partial<PolicyEngine>;
  readonly onPoliciesClosed?: () => void;
  /** How far the wall clock is ahead of the real time. Defaults to 0. */
  readonly aheadMs?: number;
  /** Time added to the monotonic clock, to simulate slow operations. Defaults to 0. */
  readonly delayMs?: () => number;
}

/** Shared by all tests of a process, because its worker thread is slow to start. */
export const policies = createTestPolicyEngine();

/** Runs `validate` in-process and captures its output and exit code. */
export async function validate(
  argv: readonly string[],
  overrides: HostOverrides = {},
) {
  const host = {
    env: overrides.env ?? {},
    clock: {
      ...realClock,
      nowMs: () => realClock.nowMs() + (overrides.aheadMs ?? 0),
      monotonicMs: () => realClock.monotonicMs() + (overrides.delayMs?.() ?? 0),
    },
    createPolicyEngine: () => ({
      ...policies,
      ...overrides.policies,
      close: () => {
        overrides.onPoliciesClosed?.();
        return Promise.resolve();
      },
    }),
    createEngine(options) {
      overrides.onEngine?.(options);
      const running = () => Promise.reject(new Error("nothing is run"));
      return { ...fakeEngine(running), ...overrides.engine };
    },
  };
  const add = (program) => addValidateCommand(program, host);
  return await runCommander(add, ["validate", ...argv], overrides.stdin);
}

/** Creates a module directory with these files for a test file, and returns its flag. */
export function useModuleDir(...files: string[]): string {
  const dir = dirOf(Object.fromEntries(files.map((file) => [file, ""])));
  return `--module-dir=${dir}`;
}

/** Builds a v1 Input. */
export function inputOf(fields: JsonObject): JsonObject {
  return { apiVersion: "wasm.fn.crossplane.io/v1", kind: "Input", ...fields };
}

/** An Input that is admitted with a --module-dir. */
export const pathInput = inputOf({
  module: { type: "Path", path: "greeter.wasm" },
});

/** Builds a Composition from partial steps, adding a default name and functionRef. */
export function compositionOf(
  steps: readonly JsonObject[],
  name = "things",
): JsonObject {
  return {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name },
    spec: {
      compositeTypeRef: { apiVersion: "example.org/v1", kind: "XThing" },
      mode: "Pipeline",
      pipeline: steps.map((step, i) => ({
        step: `step-${i}`,
        functionRef: { name: "function-wasm" },
        ...step,
      })),
    },
  };
}

/** Parses the lines of a JSON report. */
export function jsonLines(stdout: string): Record<string, unknown>[] {
  return stdout
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as Record<string, unknown>);
}
