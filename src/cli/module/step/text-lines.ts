/** Splits text into lines, ignoring the trailing newline. */
export function linesOf(text: string): readonly string[] {
  return text.trimEnd().split("\n");
}

/** Indents all non-empty lines. */
export function indented(
  spaces: number,
  lines: readonly string[],
): readonly string[] {
  return lines.map((line) => (line === "" ? "" : " ".repeat(spaces) + line));
}

/** Turns lines into YAML comments. */
export function commented(lines: readonly string[]): readonly string[] {
  return lines.map((line) => (line === "" ? "#" : `# ${line}`));
}
