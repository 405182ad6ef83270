/** Splits Go source text into top-level declarations, and finds which of them use each other. */
import { posix } from "node:path";

import { type GoSources, type Position, withoutLiterals } from "./go-fields.js";

export interface Declaration {
  readonly kind: "func" | "method" | "type" | "var" | "const";
  readonly names: readonly string[];
  /** A method's type. */
  readonly receiver: string | undefined;
  readonly file: string;
  readonly line: number;
  readonly text: string;
  /** The text without comments and strings. */
  readonly code: string;
}

/** Matches a log call, up to the end of its line. */
export const LOG_CALL =
  /(?:\b\w+|(?<=\)))\.(?:Debug|Error|Fatal|Info|Print|Warn)\w*\(.*/gu;
const KINDS = ["func", "type", "var", "const"] as const;
const DECLARED =
  /^(?:func\s*\((?:\w+\s+)?\*?(?<receiver>\w+)[^)]*\)|func|type|var|const|\t)\s*(?<names>\w+(?:, \w+)*)/u;
/** The module initializes variables too, so only a callback in one can belong to the server. */
const HAS_CALLBACK = /\bfunc\(|\.(?:App|Command)\{/u;

export function declarationsIn(sources: GoSources): Declaration[] {
  return sources.flatMap(([file, source]) => {
    const found: Declaration[] = [];
    let start = 0;
    let line = 1;
    const blocks = withoutLiterals(source).split(
      /^(?=(?:func|type|var|const)\b)/mu,
    );
    for (const block of blocks) {
      const keyword = KINDS.find((each) => block.startsWith(each));
      const isGroup = /^(?:type|var|const) \(/u.test(block);
      for (const code of isGroup ? block.split(/^(?=\t\w)/mu) : [block]) {
        const { names, receiver } = DECLARED.exec(code)?.groups ?? {};
        if (keyword !== undefined && names !== undefined)
          found.push({
            kind: receiver === undefined ? keyword : "method",
            names: names.split(", ").filter((name) => name !== "_"),
            receiver,
            file,
            line,
            text: source.slice(start, start + code.length),
            code,
          });
        start += code.length;
        line += code.split("\n").length - 1;
      }
    }
    return found;
  });
}

/** Whether this is `main`, a command's `Run`, or the code that registers the function. */
export function isServerRoot({ code, kind, names }: Declaration): boolean {
  return (
    names.includes(kind === "method" ? "Run" : "main") ||
    code.includes("RegisterFunctionRunnerServiceServer")
  );
}

/** The server's roots in a main package, and the code that they call, except the function's methods. */
export function serverCode(all: readonly Declaration[]): Set<Declaration> {
  const types = functionTypes(all);
  const callable = all.filter(({ code, kind, receiver = "" }) =>
    kind === "method"
      ? !types.includes(receiver)
      : kind === "func" || (kind === "var" && HAS_CALLBACK.test(code)),
  );
  return withUses(all.filter(isServerRoot), callable);
}

/** The types that have a `RunFunction` method. */
export function functionTypes(all: readonly Declaration[]): string[] {
  return all.flatMap(({ names, receiver }) =>
    receiver !== undefined && names.includes("RunFunction") ? [receiver] : [],
  );
}

/** The roots, and the candidates that they use directly or indirectly. */
export function withUses(
  roots: readonly Declaration[],
  candidates: readonly Declaration[],
  uses: (user: Declaration, other: Declaration) => boolean = refersTo,
): Set<Declaration> {
  const reached = new Set(roots);
  // Iterating over a Set also visits the declarations that are added during the loop.
  for (const user of reached)
    for (const other of candidates)
      if (!reached.has(other) && !isInit(other) && uses(user, other))
        reached.add(other);
  return reached;
}

/** A method, or a name in another package, follows a dot. Its qualifier is not checked. */
export function refersTo(user: Declaration, other: Declaration): boolean {
  const isQualified =
    other.kind === "method" ||
    posix.dirname(user.file) !== posix.dirname(other.file);
  return other.names.some(
    (name) =>
      user.code.includes(name) && usePattern(name, isQualified).test(user.code),
  );
}

export function isInit({ kind, names }: Declaration): boolean {
  return kind === "func" && names.includes("init");
}

/** Matches an identifier, either after a dot or not after one. */
export function usePattern(name: string, isQualified = false): RegExp {
  const before = isQualified ? String.raw`\w*\.` : String.raw`(?<![\w.])`;
  return new RegExp(String.raw`${before}${name}\b`, "u");
}

/** @param code the declaration's code, or a copy with the same lines */
export function locate(
  pattern: RegExp,
  { file, line, code: whole }: Declaration,
  code = whole,
): Position[] {
  const match = pattern.exec(code);
  if (match === null) return [];
  const lines = code.slice(0, match.index).split("\n").length - 1;
  return [{ name: match[0], file, line: line + lines }];
}
