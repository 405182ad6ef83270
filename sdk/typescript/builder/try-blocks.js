/**
 * Passes each exception that leaves a `try` block to caught.js, by nesting the block in another that rethrows.
 *
 * Reading the bundle's syntax tree would slow down every build, so this file relies on esbuild's layout: a block
 * starts at the end of a line, and ends at the start of one.
 */
import { parseSync } from "oxc-parser";

const START = /(?:^| )try \{$/;
const END = /^ *\} (catch|finally)\b/;
const MARKER = "wasmfn-line ";

/**
 * @param {string} code a bundle
 * @returns {string} with the same line numbers
 */
export function instrumentTryBlocks(code) {
  const lines = code.split("\n");
  /** @type {number[]} The indentation of each open block. */
  const open = [];
  for (const index of boundaryLines(lines)) {
    const line = lines[index] ?? "";
    const indentation = line.search(/\S/);
    const clause = END.exec(line)?.[1];
    if (clause === undefined) {
      open.push(indentation);
      lines[index] = `${line} try {`;
      continue;
    }
    // This `finally` follows a `catch` clause.
    if (clause === "finally" && indentation !== open.at(-1)) continue;
    open.pop();
    lines[index] = `} catch (error) { throw wasmfnCaught(error); } ${line}`;
  }
  return lines.join("\n");
}

/**
 * Similar lines can be inside template literals and comments. A marker parses as a comment only outside them.
 *
 * @param {string[]} lines
 * @returns {number[]} the indexes of the lines that start a `try`, `catch` or `finally` block
 */
function boundaryLines(lines) {
  const marked = lines.map((line, index) =>
    START.test(line) || END.test(line) ? `${line}//${MARKER}${index}` : line,
  );
  return parseSync("bundle.js", marked.join("\n"))
    .comments.filter(({ value }) => value.startsWith(MARKER))
    .map(({ value }) => Number(value.slice(MARKER.length)));
}
