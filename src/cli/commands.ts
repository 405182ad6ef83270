import type { Command } from "commander";

import { addPlaceholderCommands, declare } from "./outline.js";
import type { ProcessContext } from "./process.js";
import { requireAddressSpace } from "./serve/address-space.js";

type AddCommand = (
  program: Command,
  start: ProcessContext,
  argv: readonly string[],
) => Promise<void>;

/**
 * Each command imports only its own code, because loading all commands would double the run time of
 * a fast command.
 */
const commands: Readonly<Record<string, AddCommand>> = {
  async serve(program, start, argv) {
    // The imports below instantiate WebAssembly, which would crash. `serve` checks again for its pool.
    requireAddressSpace(0);
    const { preloadPolicyEngine } = await import("./serve/policy-preload.js");
    const policies = preloadPolicyEngine(argv, start.env, start.clock);
    const { addServeCommand } = await import("./serve.js");
    const host = await loadHost(start);
    addServeCommand(program, { ...host, createPolicyEngine: () => policies });
  },
  async render(program, start) {
    const { addRenderCommand } = await import("./render.js");
    const openLocalHost = () => loadHost(start);
    addRenderCommand(program, { ...start, openLocalHost });
  },
  async validate(program, start) {
    const { addValidateCommand } = await import("./validate.js");
    addValidateCommand(program, await loadHost(start));
  },
  async pin(program, { clock, env }) {
    const { addPinCommand } = await import("./pin.js");
    addPinCommand(program, { clock, env });
  },
  async module(program, start, [, subcommand]) {
    // These subcommands do not need the runtime.
    if (subcommand === "init") {
      const { addInitCommand } = await import("./module/init.js");
      addInitCommand(declare(program, "module"));
      return;
    }
    if (subcommand === "build") {
      const { addBuildCommand } = await import("./module/build.js");
      addBuildCommand(declare(program, "module"), start);
      return;
    }
    const { addModuleCommand } = await import("./module.js");
    addModuleCommand(program, await loadHost(start));
  },
  async manifest(program, { env }) {
    const { addManifestCommand } = await import("./manifest.js");
    addManifestCommand(program, { env });
  },
};

/**
 * Adds the command that `argv` names, or all commands if the name is unknown. Top-level help gets
 * only placeholders.
 */
export async function addCommands(
  program: Command,
  argv: readonly string[],
  start: ProcessContext,
): Promise<void> {
  if (isTopLevelHelp(argv)) {
    addPlaceholderCommands(program);
    return;
  }
  for (const name of commandsToLoad(argv))
    await commands[name]?.(program, start, argv);
}

/** Adds every command, for tools that document them. */
export async function addAllCommands(
  program: Command,
  start: ProcessContext,
): Promise<void> {
  for (const add of Object.values(commands)) await add(program, start, []);
}

function isTopLevelHelp([word = "--", ...others]: readonly string[]): boolean {
  if (word === "help") return others.length === 0;
  return (
    word.startsWith("-") &&
    [word, ...others].some((text) => ["-h", "--help"].includes(text))
  );
}

function commandsToLoad([word = "--"]: readonly string[]): string[] {
  if (Object.hasOwn(commands, word)) return [word];
  if (word === "-V" || word === "--version") return [];
  // Flags without a command belong to `serve`.
  return word.startsWith("-") ? ["serve"] : Object.keys(commands);
}

async function loadHost(start: ProcessContext) {
  const { createHost } = await import("./process.js");
  return createHost(start);
}
