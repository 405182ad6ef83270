/**
 * Finds the fields that Go source sets on a struct. Scans the source text, so that `module init`
 * needs no Go toolchain.
 */

export type GoSources = readonly (readonly [file: string, text: string])[];

/** Where a name is in the source. */
export interface Position {
  readonly name: string;
  readonly file: string;
  readonly line: number;
}

/**
 * An unterminated comment or string matches to the end of its line or file, so that nothing is
 * scanned twice.
 */
const COMMENT_OR_STRING =
  /\/\/.*|\/\*[^]*?(?:\*\/|$)|`[^`]*`?|"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?/gu;
const NAME = String.raw`[\p{L}_][\p{L}\p{N}_]*`;
const ELEMENT_KEY = new RegExp(String.raw`^\s*(${NAME})\s*:`, "u");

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

/**
 * The fields of `type` that `sources` set and `module` does not.
 * @param declaration the body of the struct
 */
export function missingFields(
  type: string,
  declaration: string,
  module: string,
  sources: GoSources,
): Position[] {
  const declared = declaredFields(declaration);
  const moduleCode = withoutLiterals(module);
  const known = new Set(
    fieldsSetIn(moduleCode, type, declared).map(({ name }) => name),
  );
  const missing: Position[] = [];
  for (const [file, text] of sources) {
    const code = withoutLiterals(text);
    for (const { name, at } of fieldsSetIn(code, type, declared)) {
      if (known.has(name)) continue;
      known.add(name);
      missing.push({ name, file, line: code.slice(0, at).split("\n").length });
    }
  }
  return missing;
}

/** The struct's field names, in order. An embedded field is named after its type. */
function declaredFields(declaration: string): string[] {
  const embedded = new RegExp(
    String.raw`^\*?(?:${NAME}\.)?(${NAME})\s*"*$`,
    "u",
  );
  const named = new RegExp(String.raw`^${NAME}(?:\s*,\s*${NAME})*`, "u");
  return declaration.split(/[\n;]/u).flatMap((text) => {
    const line = text.trim();
    const names = embedded.exec(line)?.[1] ?? named.exec(line)?.[0];
    return names?.split(/\s*,\s*/u) ?? [];
  });
}

/**
 * Finds the fields set by a composite literal, or by an assignment or a pointer in a file that creates the
 * function or has `main`.
 */
function fieldsSetIn(
  code: string,
  type: string,
  declared: readonly string[],
): { name: string; at: number }[] {
  const found: { name: string; at: number }[] = [];
  // After `*` or `)` the name is a return type, and the brace opens a function body.
  const literals = new RegExp(String.raw`(?<![\w.*]|\) )${type}\{`, "gu");
  let createsFunction = /^func main\(/mu.test(code);
  while (literals.test(code)) {
    createsFunction = true;
    let at = literals.lastIndex;
    const body = bodyAt(code, at);
    literals.lastIndex += body.length;
    for (const [index, element] of body.split(",").entries()) {
      const name = ELEMENT_KEY.exec(element)?.[1] ?? declared[index];
      if (name !== undefined && element.trim() !== "")
        found.push({ name, at: at + element.search(/\S/u) });
      at += element.length + 1;
    }
  }
  const assignments = new RegExp(
    String.raw`(?<=&\w+)\.${NAME}|\.${NAME}(?=(?:\.${NAME}|\[[^\]\n]*\])*\s*=(?!=))`,
    "gu",
  );
  for (const match of createsFunction ? code.matchAll(assignments) : []) {
    const name = match[0].slice(1);
    if (declared.includes(name)) found.push({ name, at: match.index });
  }
  return found.filter(({ name }) => !name.startsWith("Unimplemented"));
}
