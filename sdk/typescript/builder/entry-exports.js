/** Reads the exports of the entry point, such as module.mjs, without running it. */
import { parseSync } from "oxc-parser";

import { readText } from "./project.js";

/** @typedef {Record<string, any>} Expression a node of the syntax tree */

/**
 * @param {string} entry
 * @returns {{ files: Expression | undefined, options: Expression | undefined }} the expressions of those that it has
 */
export function readEntryExports(entry) {
  const { module, program } = parseSync(entry, readText(entry), {
    preserveParens: false,
  });
  const variables = program.body.flatMap(
    (/** @type {any} */ node) => (node.declaration ?? node).declarations ?? [],
  );
  /** @type {(name: string | undefined) => Expression} It is empty for an imported value. */
  const valueOf = (name) =>
    variables.find(({ id }) => id.name === name)?.init ?? {};
  const values = new Map(
    module.staticExports
      .flatMap(({ entries }) => entries)
      .map((each) => [each.exportName.name, valueOf(each.localName.name)]),
  );
  // A project with a copy of the adapter has `run = component(handler, options)`.
  const options =
    values.get("run")?.["arguments"]?.[1] ?? values.get("options");
  return {
    files: values.get("files"),
    options: options?.type === "Identifier" ? valueOf(options.name) : options,
  };
}
