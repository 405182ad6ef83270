/** Converts the bundle's source map to the form that stack.js reads. */
import { readFile } from "node:fs/promises";
import { SourceMap } from "node:module";
import path from "node:path";

import { shortPath } from "./project.js";
import { ROWS_PER_PAGE } from "./stack.js";

/** These are not files, so they are not relative to the bundle. */
const VIRTUAL_SOURCE = /^(?:wasmfn:|\(disabled\):|<)/;

/**
 * @param {string} code of the bundle
 * @param {string} bundleFile
 * @returns {Promise<import("./stack.js").LineTable>}
 */
export async function lineTableOf(code, bundleFile) {
  const payload = JSON.parse(await readFile(`${bundleFile}.map`, "utf8"));
  const map = new SourceMap(payload);
  /** @type {string[]} */
  const sources = payload.sources;
  const indexes = new Map(sources.map((source, index) => [source, index]));

  const rows = code.split("\n").map((text, line) => {
    // Minifying joins statements, so one line can come from several.
    const entries = [];
    let previous = "";
    for (const { index: column } of text.matchAll(/[\w$]+/g)) {
      const entry = map.findEntry(line, column);
      if (!("originalSource" in entry)) continue;
      const origin = `${indexes.get(entry.originalSource)},${entry.originalLine + 1}`;
      if (origin !== previous)
        entries.push(`${previous === "" ? 0 : column},${origin}`);
      previous = origin;
    }
    return entries.join(" ");
  });
  const files = sources.map((source) =>
    shortPath(
      VIRTUAL_SOURCE.test(source)
        ? source
        : path.relative(
            "",
            path.resolve(path.dirname(bundleFile), decodeURIComponent(source)),
          ),
    ),
  );
  const pages = [];
  for (let start = 0; start < rows.length; start += ROWS_PER_PAGE)
    pages.push(rows.slice(start, start + ROWS_PER_PAGE).join("\n"));
  return { files, pages };
}
