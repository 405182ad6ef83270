import { Command, CommanderError } from "commander";
import { describe, expect, it } from "vitest";

import { formatHelp } from "../../src/cli/help-format.js";
import { refuseUnknownCommands } from "../../src/cli/unknown-command.js";
import { captureWrites } from "../support/output/captured-writes.js";

/** Runs a program that has a default command. Returns the commands that ran and its stderr. */
async function parse(...argv: string[]) {
  const ran: string[] = [];
  const program = formatHelp(new Command("program")).exitOverride();
  program
    .command("serve", { isDefault: true })
    .option("--insecure")
    .action(() => void ran.push("serve"));
  program
    .command("validate")
    .argument("[files...]")
    .action(() => void ran.push("validate"));
  program
    .command("module")
    .command("push")
    .action(() => undefined);
  refuseUnknownCommands(program);
  const { written, restore } = captureWrites();
  try {
    await program.parseAsync(argv, { from: "user" });
    return { ran, stderr: written.stderr };
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    return { ran, stderr: written.stderr };
  } finally {
    restore();
  }
}

describe("cli/unknown-command", () => {
  it.each([
    { argv: ["validat"], like: "validate" },
    { argv: ["validat", "f.yaml", "--xr", "x.yaml"], like: "validate" },
    { argv: ["servee", "--insecure"], like: "serve" },
    { argv: ["modul", "push"], like: "module" },
  ])(
    "suggests $like for the unknown command $argv.0",
    async ({ argv, like }) => {
      expect(await parse(...argv)).toEqual({
        ran: [],
        stderr: `error: unknown command '${argv[0]}'\n(Did you mean ${like}?)\n`,
      });
    },
  );

  it.each(["version", "-", ""])(
    "reports '%s' as an unknown command",
    async (word) => {
      expect(await parse(word)).toEqual({
        ran: [],
        stderr: `error: unknown command '${word}'\n`,
      });
    },
  );

  it.each([
    { name: "serve extra", argv: ["serve", "extra"] },
    { name: "--insecure extra", argv: ["--insecure", "extra"] },
    { name: "a password", argv: ["serve", "user: hunter2.\n."] },
    { name: "serve -- extra", argv: ["serve", "--", "extra"] },
  ])("reports too many arguments for $name", async ({ argv }) => {
    expect(await parse(...argv)).toEqual({
      ran: [],
      stderr:
        "error: too many arguments for 'serve'. Expected 0 arguments but got 1.\n",
    });
  });

  it.each([
    { name: "no arguments", argv: [], want: "serve" },
    { name: "only a flag", argv: ["--insecure"], want: "serve" },
    { name: "the serve command", argv: ["serve"], want: "serve" },
    {
      name: "an argument that resembles a misspelled command",
      argv: ["validate", "validat"],
      want: "validate",
    },
  ])("runs $want when given $name", async ({ argv, want }) => {
    expect(await parse(...argv)).toEqual({ ran: [want], stderr: "" });
  });
});
