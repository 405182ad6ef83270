/** Rewrites stack frames from positions in the bundle to source files and lines. */

/**
 * A source map that is cheap to search in the interpreter. `pages` have a row for each line of the bundle, with
 * entries `column,index in files,source line` that are separated by spaces.
 *
 * @typedef {{ files: string[], pages: string[] }} LineTable
 */

/** A lookup splits only one page, because the garbage of top-level code adds to every run's memory. */
export const ROWS_PER_PAGE = 64;
/** esbuild's helpers, such as the one that runs the top-level code of an imported file, have no source to map to. */
const HELPER_FRAME = /function\.js:\d+:\d+$/;
const ADAPTER_FRAME = /^wasmfn\/|initializer\.js:\d+:\d+$|^$/;

/**
 * @param {string} stack
 * @param {LineTable} table
 * @returns {string}
 */
export function mapStack(stack, { files, pages }) {
  return stack.replace(
    // A frame has its position after "@", and a syntax error at the start of a line. Code from `eval` has only the
    // line of that call.
    /(?:(?<=@)[^@\n]*|^[^@\s]*)function\.js(?::(\d+):(\d+)| line (\d+))/gm,
    (position, frameLine, column = 1, evalLine) => {
      const line = frameLine ?? evalLine;
      const page = pages[Math.floor((line - 1) / ROWS_PER_PAGE)] ?? "";
      const entries = (page.split("\n")[(line - 1) % ROWS_PER_PAGE] ?? "")
        .split(" ")
        .map((entry) => entry.split(",").map(Number));
      const [, file, sourceLine] =
        entries.findLast(([start = 0]) => start < column) ?? [];
      return file === undefined ? position : `${files[file]}:${sourceLine}`;
    },
  );
}

/**
 * @param {string} stack a mapped stack
 * @returns {string[]} the files and lines from the code that called the adapter, up to its file's top level
 */
export function callersIn(stack) {
  const callers = [];
  for (const frame of stack.split("\n")) {
    const location = frame.slice(frame.indexOf("@") + 1);
    const isHelper = HELPER_FRAME.test(location);
    if (isHelper && callers.length > 0) break;
    if (!isHelper && !ADAPTER_FRAME.test(location)) callers.push(location);
  }
  return callers;
}

/**
 * @param {string} location
 * @returns {string} without the line
 */
export function fileOf(location) {
  return location.replace(/:\d+$/, "");
}
