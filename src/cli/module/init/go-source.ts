/** Scans Go source text, so that `module init` needs no Go toolchain. */

/**
 * An unterminated comment or string matches to the end of its line or file, so that nothing is
 * scanned twice.
 */
const COMMENT_OR_STRING =
  /\/\/.*|\/\*[^]*?(?:\*\/|$)|`[^`]*`?|"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?/gu;

/** Blanks comments and strings. Offsets and line numbers stay the same. */
export function withoutLiterals(source: string): string {
  return source.replace(COMMENT_OR_STRING, (text) =>
    text.replace(/[^\n]/g, text.startsWith("/") ? " " : '"'),
  );
}

/**
 * The code from `start` to the matching closing bracket, with the content of nested brackets
 * blanked.
 */
export function bodyAt(code: string, start: number): string {
  let body = "";
  for (let at = start, depth = 0; at < code.length; at++) {
    const char = code.charAt(at);
    if (")]}".includes(char) && depth-- === 0) break;
    body += depth === 0 ? char : " ";
    if ("([{".includes(char)) depth++;
  }
  return body;
}
