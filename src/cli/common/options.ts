import { InvalidArgumentError, Option } from "commander";

/**
 * The option `--output`, of commands that report for people or for programs.
 * @param forms what the formats are
 * @param others beside `text` and `json`
 */
export function outputOption(
  forms: string,
  others: readonly string[] = [],
): Option {
  return new Option("--output <format>", forms)
    .choices(["text", "json", ...others])
    .default("text");
}

/** What `key=value` says. */
export type Pair = readonly [string, string];

/** Reads an option that may be given again: all its values. */
export function append(
  text: string,
  previous: readonly string[] = [],
): string[] {
  return [...previous, text];
}

/**
 * Reads an option of `key=value` that may be given again.
 * @throws InvalidArgumentError
 */
export function appendPair(
  text: string,
  previous: readonly Pair[] = [],
): Pair[] {
  const at = text.indexOf("=");
  if (at < 1) throw new InvalidArgumentError("expected key=value");
  return [...previous, [text.slice(0, at), text.slice(at + 1)]];
}
