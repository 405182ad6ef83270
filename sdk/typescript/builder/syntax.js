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
 * @param {string} name
 * @returns {Node | undefined} the expression that it exports under that name, which is empty for an imported value
 */
export function readEntryExport(entry, name) {
  const { module, program } = parse(readText(entry), entry);
  const exported = module.staticExports
    .flatMap(({ entries }) => entries)
    .find(({ exportName }) => exportName.name === name);
  if (exported === undefined) return undefined;
  /** @type {Node[]} */
  const variables = program.body.flatMap(
    (/** @type {Node} */ node) => (node.declaration ?? node).declarations ?? [],
  );
  const { localName } = exported;
  return variables.find(({ id }) => id.name === localName.name)?.init ?? {};
}
