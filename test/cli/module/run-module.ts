import { createHash } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Command } from "commander";
import { onTestFinished } from "vitest";

import { addModuleCommand } from "../../../src/cli/module.js";
import type { Environment } from "../../../src/config/config.js";
import type { Engine, EngineOptions } from "../../../src/engine/index.js";
import type { Clock, Digest, ModuleFile } from "../../../src/common/ports.js";
import { captureWrites } from "../../support/output/captured-writes.js";
import { fakeEngine, realClock } from "../../function/fixtures.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";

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
  const { written, restore } = captureWrites();
  const program = new Command().exitOverride();
  addModuleCommand(program, {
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
  });
  process.exitCode = undefined;
  let code: unknown;
  try {
    await program.parseAsync(["module", ...argv], { from: "user" });
    code = process.exitCode;
  } finally {
    process.exitCode = undefined;
    restore();
  }
  return { code, ...written };
}

/** Creates a temporary directory with these files, which is removed after the test. */
export async function dirOf(
  contents: Readonly<Record<string, string | Uint8Array>> = {},
): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), "module-test-"));
  onTestFinished(() => rm(dir, { recursive: true }));
  for (const [name, content] of Object.entries(contents))
    await writeFile(join(dir, name), content);
  return dir;
}

export function sha256(bytes: string | Uint8Array): Digest {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}
