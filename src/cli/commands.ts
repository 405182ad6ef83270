import type { Command } from "commander";

import { outline } from "./outline.js";
import type { Start } from "./process.js";

type AddCommand = (
  program: Command,
  start: Start,
  argv: readonly string[],
) => Promise<void>;

/** Each loads what it needs, and no other's: half the time of a quick command would go there. */
const commands: Readonly<Record<string, AddCommand>> = {
  async serve(program, start, argv) {
    const { createPolicyEngineAhead } =
      await import("./serve/policy-preload.js");
    const policies = createPolicyEngineAhead(argv, start.env, start.clock);
    const { addServeCommand } = await import("./serve.js");
    const host = await hostOf(start);
    addServeCommand(program, { ...host, createPolicyEngine: () => policies });
  },
  async render(program, start) {
    const { addRenderCommand } = await import("./render.js");
    const openLocalHost = () => hostOf(start);
    addRenderCommand(program, { ...start, openLocalHost });
  },
  async validate(program, start) {
    const { addValidateCommand } = await import("./validate.js");
    addValidateCommand(program, { ...(await hostOf(start)), stdin });
  },
  async pin(program, { clock, env }) {
    const { addPinCommand } = await import("./pin.js");
    addPinCommand(program, { clock, env, stdin });
  },
  async module(program, start) {
    const { addModuleCommand } = await import("./module.js");
    addModuleCommand(program, { ...(await hostOf(start)), stdin });
  },
  async manifest(program, { env }) {
    const { addManifestCommand } = await import("./manifest.js");
    addManifestCommand(program, { env, stdin });
  },
};

/**
 * Adds the command that `argv` names; all of them where it names none. Whoever asks for help without
 * naming one gets their outlines.
 */
export async function addCommands(
  program: Command,
  argv: readonly string[],
  start: Start,
): Promise<void> {
  if (asksForHelp(argv)) {
    outline(program);
    return;
  }
  for (const name of namesIn(argv))
    await commands[name]?.(program, start, argv);
}

/** Adds every command, for tools that document them. */
export async function addAllCommands(
  program: Command,
  start: Start,
): Promise<void> {
  for (const add of Object.values(commands)) await add(program, start, []);
}

function asksForHelp([word = "--", ...others]: readonly string[]): boolean {
  if (word === "help") return others.length === 0;
  return (
    word.startsWith("-") &&
    [word, ...others].some((text) => ["-h", "--help"].includes(text))
  );
}

function namesIn([word = "--"]: readonly string[]): string[] {
  if (Object.hasOwn(commands, word)) return [word];
  if (word === "-V" || word === "--version") return [];
  // Flags alone are those of serve.
  return word.startsWith("-") ? ["serve"] : Object.keys(commands);
}

const stdin = () => process.stdin;

async function hostOf(start: Start) {
  const { createHost } = await import("./process.js");
  return createHost(start);
}
