import type { Command } from "commander";

/**
 * Makes a command refuse `--name` together with `--no-name`, in either order. Commander would
 * silently keep only the last one.
 * @param name an option that the command declares in both forms, without dashes
 */
export function refuseOptionWithNegation(command: Command, name: string): void {
  const forms = [name, `no-${name}`];
  const given = new Set<string>();
  for (const form of forms)
    command.on(`option:${form}`, () => {
      given.add(form);
      if (given.size < forms.length) return;
      command.error(
        `error: option '--${name}' cannot be used with option '--no-${name}'`,
      );
    });
}
