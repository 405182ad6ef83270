import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { addModuleCommand } from "../../../src/cli/module.js";
import type { Environment } from "../../../src/config/config.js";
import type { Engine, EngineOptions } from "../../../src/engine/index.js";
import type { Clock, Digest, ModuleFile } from "../../../src/common/ports.js";
import { fakeEngine, realClock } from "../../function/fixtures.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import { runCommander } from "../../support/harness/commander.js";
import { tempDir } from "../../support/harness/workspace.js";

/** A command's exit code and output. */
export interface Outcome {
  readonly code: unknown;
  readonly stdout: string;
  readonly stderr: string;
}

/** The environment and fakes that a command runs with. */
export interface World {
  readonly env?: Environment;
  /** Engine overrides. By default every module loads, as ABI 1. */
  readonly engine?: Partial<Engine>;
  /** The structural check. By default every module passes, as ABI 1. */
  readonly check?: (module: ModuleFile) => Promise<1 | 2>;
  readonly onEngine?: (options: EngineOptions) => void;
  /** Defaults to the real clock. */
  readonly clock?: Clock;
}

/** Runs `module` with these arguments in-process, with a fake engine. */
export async function runModule(
  argv: readonly string[],
  world: World = {},
): Promise<Outcome> {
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
      check: world.check ?? (() => Promise.resolve(1)),
      close: () => undefined,
    }),
  };
  const add = (program) => addModuleCommand(program, host);
  return await runCommander(add, ["module", ...argv]);
}

/** Creates a temporary directory with these files. */
export async function dirOf(
  contents: Readonly<Record<string, string | Uint8Array>> = {},
): Promise<string> {
  const dir = tempDir();
  for (const [name, content] of Object.entries(contents))
    await writeFile(join(dir, name), content);
  return dir;
}

export function sha256(bytes: string | Uint8Array): Digest {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}
