/**
 * Notes the project's code that can observe how esbuild rewrites top-level declarations. In a bundle, no local name
 * shadows a top-level one, so this needs no scope analysis.
 */
import { codeOfFiles, isOwnFile, noteAffected, packageOf } from "../project.js";
import { childrenOf, parse } from "../syntax.js";

/** @import { Node } from "../syntax.js" */

const CONVERTED_TO_STRING =
  /(?<![.\w$])[\w$]+(?=\.toString\(\))|(?<=\bString\(|\$\{)[\w$]+(?=[)}])/g;

/**
 * @param {import("../data-files/locations.js").Section[]} sections
 * @returns {void}
 */
export function noteRewrittenDeclarations(sections) {
  const code = codeOfFiles(
    sections,
    (file) => isOwnFile(file) && packageOf(file) === undefined,
  );
  /** @type {Node[]} */
  const statements = parse(code).program.body.flatMap(
    (/** @type {Node} */ node) => node.declarations ?? node,
  );
  const functions = new Map(functionsIn(statements));
  noteAffected(
    "top-level code may read these before their declarations, which gives undefined in a module and a ReferenceError in Node.js",
    earlyReads(statements, functions),
  );
  noteAffected(
    "the source text of these functions is that of the bundle, and differs from tsc's output",
    code.match(CONVERTED_TO_STRING)?.filter((name) => functions.has(name)),
  );
}

/**
 * @param {Node[]} statements
 * @returns {Generator<[string, Node]>} the name and the body of each function and class
 */
function* functionsIn(statements) {
  for (const statement of statements) {
    const { id, init = statement } = statement;
    const value = init?.callee?.name === "__name" ? init.arguments[0] : init;
    if (id && value?.body) yield [id.name, value.body];
  }
}

/**
 * @param {Node[]} statements
 * @param {Map<string, Node>} functions those that the statements call by name are read too
 * @returns {string[]}
 */
function earlyReads(statements, functions) {
  const pending = new Set(statements.map(({ id, init }) => init && id?.name));
  const uncalled = new Map(functions);
  const found = [];
  for (const statement of statements) {
    // An enum's initializer reads the enum.
    pending.delete(statement.id?.name);
    const nodes = [statement];
    for (const node of nodes) {
      const { callee, name, type } = node;
      if (type === "Identifier" && pending.has(name)) found.push(name);
      const called = uncalled.get(callee?.name) ?? callee?.body;
      uncalled.delete(callee?.name);
      if (called) nodes.push(called);
      for (const child of evaluatedChildren(node)) nodes.push(child);
    }
  }
  return found;
}

/**
 * @param {Node} node
 * @returns {Node[]} without code that runs later
 */
function evaluatedChildren(node) {
  const isField = node.type === "PropertyDefinition" && !node.static;
  return isField || node.type.includes("Function") ? [] : childrenOf(node);
}
