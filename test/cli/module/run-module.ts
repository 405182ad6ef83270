import { addModuleCommand } from "../../../src/cli/module.js";
import type { Environment } from "../../../src/config/config.js";
import type { Engine, EngineOptions } from "../../../src/engine/index.js";
import type { Clock, ModuleFile } from "../../../src/common/ports.js";
import { fakeEngine, realClock } from "../../function/fixtures.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import { runCommander } from "../../support/harness/commander.js";

/** The environment and fakes that a command runs with. */
export interface World {
  readonly env?: Environment;
  /** Engine overrides. By default every module loads, as ABI 1. */
  readonly engine?: Partial<Engine>;
  /** The structural check. By default every module passes, as ABI 1. */
  readonly check?: (module: ModuleFile) => Promise<1 | 2>;
  /** What the structural check reports. */
  readonly largeFunctions?: { name: string; sizes: number[] };
  readonly onEngine?: (options: EngineOptions) => void;
  /** Defaults to the real clock. */
  readonly clock?: Clock;
}

/** Runs `module` with these arguments in-process, with a fake engine. */
export async function runModule(argv: readonly string[], world: World = {}) {
  const host = {
    env: world.env ?? {},
    clock: world.clock ?? realClock,
    createEngine(options) {
      world.onEngine?.(options);
      const running = () => Promise.reject(new Error("nothing is run"));
      return { ...fakeEngine(running), ...world.engine };
    },
    createPolicyEngine: createTestPolicyEngine,
    createModuleChecker: () => ({
      check: async (module) => ({
        abi: (await world.check?.(module)) ?? 1,
        largeFunctions: world.largeFunctions,
      }),
      close: () => undefined,
    }),
  };
  const add = (program) => addModuleCommand(program, host);
  return await runCommander(add, ["module", ...argv]);
}
