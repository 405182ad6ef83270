/** Parses code for the build, which must not run it. */
import { parseSync } from "oxc-parser";

import { readText } from "./project.js";

/** @typedef {any} Node of an ESTree syntax tree */

/**
 * @param {string} code
 * @param {string} file its extension selects the language
 * @returns {import("oxc-parser").ParseResult}
 */
export function parse(code, file = "bundle.mjs") {
  return parseSync(file, code, { preserveParens: false });
}

/**
 * @param {Node} node
 * @returns {Node[]} without property names
 */
export function childrenOf(node) {
  const name = node.computed ? undefined : (node.key ?? node.property);
  return Object.values(node)
    .flat()
    .filter((child) => child?.type && child !== name);
}

/**
 * @param {Node} node
 * @param {Node[]} found
 * @returns {Node[]} `found`, with the node and its descendants
 */
export function nodesIn(node, found = []) {
  found.push(node);
  for (const child of childrenOf(node)) nodesIn(child, found);
  return found;
}

/**
 * @param {string} entry such as module.mjs
 * @returns {{ files?: Node, options?: Node, run?: Node }} the expressions of those that it exports
 */
export function readEntryExports(entry) {
  const { module, program } = parse(readText(entry), entry);
  const variables = program.body.flatMap(
    (/** @type {Node} */ node) => (node.declaration ?? node).declarations ?? [],
  );
  /** @type {(name: string | undefined) => Node} It is empty for an imported value. */
  const valueOf = (name) =>
    variables.find(({ id }) => id.name === name)?.init ?? {};
  const values = new Map(
    module.staticExports
      .flatMap(({ entries }) => entries)
      .map((each) => [each.exportName.name, valueOf(each.localName.name)]),
  );
  // A project with a copy of the adapter has `run = component(handler, options)`, and nothing reads its `options`.
  const run = values.get("run");
  const options = run?.arguments
    ? run.arguments[1]
    : (run ?? values.get("options"));
  return {
    run,
    files: values.get("files"),
    options: options?.type === "Identifier" ? valueOf(options.name) : options,
  };
}

/**
 * @param {Node} property
 * @returns {string} empty for a spread
 */
export function keyOf({ key }) {
  return key?.name ?? key?.value ?? "";
}

/**
 * @param {Node} node
 * @returns {string} `b` for `b` and `a.b`, and otherwise empty
 */
export function lastName(node) {
  return (node.property ?? node).name ?? "";
}
