/** Finds the secret settings in a .env, INI or YAML file, a connection string or a URL's query. */

/** A setting's key, and the start of its value: the part before any character that may end it. */
const SETTING =
  /(?:secret|password|pwd|token|sig|(?:access|account|api|secret)_?key)["']? {0,8}[=:] {0,8}(?<start>["']?(?<word>[^\s"'&;]*))/giu;

/** A longer value is found only up to its first character that may end it. */
const maxValueChars = 256;

/** A value in quotes, or in braces as in ODBC. A backslash or a second copy escapes the closing one. */
const ENCLOSED =
  /^(?:"(?<double>(?:[^"\\]|\\.|"")*)"|'(?<single>(?:[^'\\]|\\.|'')*)'|\{(?<braces>(?:[^}]|\}\})*)\})(?=[\s,;&/>)}\]]|$)/u;

/** What ends a value in a connection string, in a URL's query, and before a comment or another setting. */
const SEPARATORS = [";", ",", "&", " ", "\t"];

/**
 * Yields the value of each setting. The format is unknown, and a generated password may contain any
 * punctuation, so it yields what each format's parser would read.
 */
export function* settingValuesIn(text: string): Generator<string> {
  for (const { 0: setting, groups, index } of text.matchAll(SETTING)) {
    const { start = "", word = "" } = groups ?? {};
    const at = index + setting.length - start.length;
    const [line = ""] = text.slice(at, at + maxValueChars).split(/[\r\n]/u, 1);
    yield* new Set([word, ...readingsOf(line.trimEnd())]);
  }
}

/** @param line the rest of the line, from the start of the value */
function readingsOf(line: string): string[] {
  const { double, single, braces } = ENCLOSED.exec(line)?.groups ?? {};
  const parts = SEPARATORS.map((end) => line.split(end, 1).join());
  const enclosed =
    double?.replaceAll('""', '"') ??
    single?.replaceAll("''", "'") ??
    braces?.replaceAll("}}", "}");
  return [line, ...[line, ...parts].map(withoutQuotes), enclosed ?? ""];
}

/** A template may put quotes around a password without escaping the quotes in it. */
function withoutQuotes(value: string): string {
  return value.replace(/^(["'])(.*)\1$/u, "$2");
}
