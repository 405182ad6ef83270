import { Command } from "commander";

/**
 * Reports an unknown command as commander does when there is no default command. Otherwise the
 * default command would report it as an unexpected argument. For a subcommand without its parent,
 * such as `build`, suggests the full command.
 */
export function refuseUnknownCommands(program: Command): void {
  program.hook("preSubcommand", ({ args }, command) => {
    const [word] = args;
    const isOption = word !== undefined && /^-./u.test(word);
    // Commander dispatches to a command with a different name only if that command is the default.
    if (word === undefined || isOption || word === command.name()) return;
    const parent = program.commands.find(({ commands }) =>
      commands.some((subcommand) => subcommand.name() === word),
    );
    if (parent !== undefined)
      program.error(
        `error: unknown command '${word}'\n(Did you mean ${parent.name()} ${word}?)`,
      );
    withoutDefault(program).parse([word], { from: "user" });
  });
}

/** A copy of the program with the same command names and no default command. */
function withoutDefault(program: Command): Command {
  const names = new Command(program.name()).copyInheritedSettings(program);
  for (const command of program.commands) names.command(command.name());
  return names;
}
