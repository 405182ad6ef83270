import { type Command, Help } from "commander";

/** The help width for piped output, and the maximum width in a terminal. */
export const HELP_WIDTH = 100;

/**
 * A longer option or command name gets its own line, so that it does not narrow the description
 * column.
 */
const MAX_TERM_WIDTH = 34;

/** Commander lists the arguments in this error. One may be a secret that lost its flag. */
const EXCESS_ARGUMENTS = /^(error: too many arguments[^:]*): .*\./su;

/** Sets the help layout. Call it before adding commands, which inherit the layout. */
export function formatHelp(program: Command): Command {
  const defaults = new Help();
  return program
    .configureOutput({
      getOutHelpWidth: () => widthOf(process.stdout),
      getErrHelpWidth: () => widthOf(process.stderr),
      outputError: (text, write) =>
        write(text.replace(EXCESS_ARGUMENTS, "$1.")),
    })
    .configureHelp({
      minWidthToWrap: 20,
      // Arguments are shown only in the command's own help, so that each summary fits on one line.
      subcommandTerm: (command: Command): string =>
        command.name() + (command.options.length > 0 ? " [options]" : ""),
      padWidth: (command: Command, helper: Help): number =>
        Math.min(defaults.padWidth(command, helper), MAX_TERM_WIDTH),
      formatItem(
        term: string,
        termWidth: number,
        description: string,
        helper: Help,
      ): string {
        const item = (text: string): string =>
          defaults.formatItem.call(
            helper,
            text,
            termWidth,
            description,
            helper,
          );
        return description !== "" && helper.displayWidth(term) > termWidth
          ? `  ${term}\n${item("")}`
          : item(term);
      },
    });
}

function widthOf({ isTTY, columns }: NodeJS.WriteStream): number {
  return isTTY && columns > 0 ? Math.min(columns, HELP_WIDTH) : HELP_WIDTH;
}
