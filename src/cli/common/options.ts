import { InvalidArgumentError, Option } from "commander";

/**
 * The `--output` option, which selects human-readable or machine-readable output.
 * @param others formats in addition to `text` and `json`
 */
export function outputOption(
  description: string,
  others: readonly string[] = [],
): Option {
  return new Option("--output <format>", description)
    .choices(["text", "json", ...others])
    .default("text");
}

/** A parsed `key=value` argument. */
export type Pair = readonly [string, string];

/** Collects the values of a repeatable option. */
export function append(
  text: string,
  previous: readonly string[] = [],
): string[] {
  return [...previous, text];
}

/**
 * Collects the values of a repeatable `key=value` option.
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
