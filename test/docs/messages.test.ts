/** Checks that the log messages and startup errors quoted in the manual exist in the source. */
import ts from "typescript";
import { describe, expect, it } from "vitest";

import { committedFiles, textOf } from "../support/committed-files.js";

/** `debug` messages are not documented. */
const LEVELS = ["info", "warn", "error"];
/** Helpers that forward a message to the logger, and their levels. */
const FORWARDERS = new Map([
  ["warnOnce", "warn"],
  ["openRecordDir", "warn"],
]);
/** Files outside src that also contain startup errors. */
const EXTERNAL_FILES = [
  "node_modules/commander/lib/command.js",
  "native/wasmtime-node/src/lib.rs",
];

const sources = committedFiles()
  .filter((file) => /^src\/(?!gen\/).*\.ts$/.test(file))
  .map((file) =>
    ts.createSourceFile(file, textOf(file), ts.ScriptTarget.ES2023, true),
  );

describe("docs/log-messages.md", () => {
  const logged = loggedLevels();
  const messages = rowsOf("docs/log-messages.md", "Messages");
  const reasons = rowsOf("docs/log-messages.md", "TLS refusal reasons");
  const tlsStrings = sources
    .filter(({ fileName }) => fileName.startsWith("src/function/tls/"))
    .flatMap(stringsOf);

  it("lists messages and TLS refusal reasons", () => {
    expect(messages.length).toBeGreaterThan(15);
    expect(reasons.length).toBeGreaterThan(3);
  });

  it.each(messages)(
    "the source code logs $quoted at the documented levels",
    ({ quoted, cells: [levels = "", cause, action] }) => {
      expect(logged.get(quoted)).toEqual(new Set(levels.split(", ")));
      expect(cause).toMatch(/\w/);
      expect(action).toMatch(/\w/);
    },
  );

  it.each(reasons)(
    "the documented TLS refusal reason $quoted appears in the source code",
    ({ quoted }) => {
      expect(tlsStrings).toContain(quoted);
    },
  );
});

describe("docs/troubleshooting.md", () => {
  const errors = rowsOf("docs/troubleshooting.md", "Startup errors");
  const source = [
    ...sources.flatMap(stringsOf),
    ...EXTERNAL_FILES.map(textOf),
  ].join("\n");

  it("lists startup errors", () => {
    expect(errors.length).toBeGreaterThan(5);
  });

  it.each(errors)(
    "the documented startup error $quoted appears in the source code",
    ({ quoted }) => {
      expect(
        piecesOf(quoted).filter((piece) => !source.includes(piece)),
      ).toEqual([]);
    },
  );
});

/** Returns the levels at which src logs each literal message. */
function loggedLevels(): Map<string, Set<string>> {
  const logged = new Map<string, Set<string>>();
  for (const file of sources)
    visit(file, (node) => {
      if (!ts.isCallExpression(node)) return;
      const level = levelOf(node.expression);
      const message = node.arguments.at(-1);
      if (level === undefined || message === undefined) return;
      for (const text of literalsOf(message))
        logged.set(text, (logged.get(text) ?? new Set<string>()).add(level));
    });
  return logged;
}

/** Returns a call's log level from its method name, so the logger's own name does not matter. */
function levelOf(called: ts.Expression): string | undefined {
  if (ts.isIdentifier(called)) return FORWARDERS.get(called.text);
  if (!ts.isPropertyAccessExpression(called)) return undefined;
  return LEVELS.find((level) => level === called.name.text);
}

/** Returns the string literals that an expression can evaluate to. */
function literalsOf(expression: ts.Expression): string[] {
  if (ts.isStringLiteralLike(expression)) return [expression.text];
  return ts.isConditionalExpression(expression)
    ? [expression.whenTrue, expression.whenFalse].flatMap(literalsOf)
    : [];
}

/** Lists every string in a file, with `…` for interpolated values. */
function stringsOf(file: ts.SourceFile): string[] {
  const messages: string[] = [];
  visit(file, (node) => {
    const message = stringOf(node);
    if (message !== null) messages.push(message);
  });
  return messages;
}

function stringOf(node: ts.Node): string | null {
  if (ts.isStringLiteralLike(node)) return node.text;
  if (ts.isTemplateExpression(node))
    return [node.head, ...node.templateSpans.map(({ literal }) => literal)]
      .map(({ text }) => text)
      .join("…");
  if (!ts.isBinaryExpression(node)) return null;
  if (node.operatorToken.kind !== ts.SyntaxKind.PlusToken) return null;
  return [node.left, node.right].map((side) => stringOf(side) ?? "…").join("");
}

function visit(node: ts.Node, visitor: (node: ts.Node) => void): void {
  visitor(node);
  node.forEachChild((child) => {
    visit(child, visitor);
  });
}

/** Splits a message into its fixed parts, without the punctuation around variable parts. */
function piecesOf(message: string): string[] {
  return message
    .split("…")
    .map((piece) => piece.replace(/^[\s`'":,/()]+|[\s`'":(]+$/g, ""))
    .filter((piece) => /\w/.test(piece));
}

/** Returns the rows of a section's table: the code in the first cell, and the other cells. */
function rowsOf(page: string, heading: string) {
  const [, rest = ""] = textOf(page).split(`\n## ${heading}\n`);
  const [section = ""] = rest.split("\n## ");
  const [, , ...rows] = section
    .split("\n")
    .filter((line) => line.startsWith("|"));
  return rows.map((row) => {
    const [, first = "", ...cells] = row.split("|").map((cell) => cell.trim());
    return { quoted: first.replaceAll("`", ""), cells };
  });
}
