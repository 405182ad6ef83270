/**
 * Finds the paths that the project's code builds from `import.meta` or `__dirname` and literal strings.
 *
 * It reads the bundle, which has no types and no unused code, and in which a constant has one name in all files. A path
 * that it misses is a denial when the function reads it.
 */
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

import { attempt } from "../project.js";
import { childrenOf, parse } from "../syntax.js";
import { isMarker, metaOf } from "./locations.js";

/** @import { Node } from "../syntax.js" */
/**
 * @typedef {object} Reference
 * @property {string} source
 * @property {string} target the absolute path that it names. If that is not all literal, its last folder that is.
 * @property {string} [prefix] the literal start of the rest
 * @property {string} [suffix] its literal end
 */

/** Stands for a part of a string that is not literal. Neither paths nor URLs escape it. */
const UNKNOWN = "wasmfn-unknown";
/** Starts each path that comes from a file's location, so that an absolute literal is never included. */
const ANCHOR = "/wasmfn-anchor";
/** Each conditional in an expression doubles its possible values. */
const MAX_VALUES = 64;
const MAX_PATH_LENGTH = 4096;
/** A file that the function writes, such as a dump of a request, is not its data. */
const WRITES =
  /^(?:(?:write|append)File|createWriteStream|mkdir|rm|rmdir|unlink)(?:Sync)?\d*$/;

/** @type {Map<string, (...args: string[]) => string>} */
const PATH_FUNCTIONS = new Map([
  ["dirname", path.dirname],
  ["fileURLToPath", (url) => fileURLToPath(url)],
  ["join", path.join],
  ["normalize", path.normalize],
  ["pathToFileURL", (file) => pathToFileURL(file).href],
  ["resolve", path.resolve],
  ["URL", (url, base) => new URL(url, base).href],
]);
/** @type {Map<string, (url: string) => string>} */
const URL_PROPERTIES = new Map([
  ["href", (url) => url],
  ["pathname", (url) => fileURLToPath(url)],
]);

/**
 * @param {import("./locations.js").Section[]} sections
 * @returns {Reference[]}
 */
export function findReferences(sections) {
  const programs = sections.map(({ file, code }) => ({
    file,
    program: parse(code).program,
  }));
  const evaluator = new Evaluator();
  const evaluateAll = () =>
    programs.flatMap(({ file, program }) => evaluator.run(file, program));
  // A function can use a constant that is declared after it.
  evaluateAll();
  return evaluateAll();
}

class Evaluator {
  /** @type {Map<string, string[]>[]} The possible values of the variables of each open scope. */
  #scopes = [new Map()];
  /** @type {Map<string, string>} */
  #meta = new Map();
  /** @type {Set<string>} */
  #targets = new Set();

  /**
   * @param {string} source
   * @param {Node} program
   * @returns {Reference[]}
   */
  run(source, program) {
    this.#meta = new Map(Object.entries(metaOf(ANCHOR + path.resolve(source))));
    this.#targets.clear();
    this.#evaluate(program);
    return [...this.#targets].map((file) => toReference(source, file));
  }

  /**
   * @param {Node} node
   * @returns {string[]} its possible values
   */
  #evaluate(node) {
    switch (node.type) {
      case "Literal":
        return [String(node.value)];
      case "TemplateElement":
        return [node.value.cooked ?? UNKNOWN];
      case "Identifier": {
        const values = this.#scopeOf(node.name)?.get(node.name) ?? [];
        return values.length > 0 ? values : [UNKNOWN];
      }
      case "TemplateLiteral":
        return this.#apply(concatenate, templateParts(node));
      case "BinaryExpression":
        if (node.operator !== "+") break;
        return this.#apply(concatenate, [node.left, node.right]);
      case "ConditionalExpression":
        this.#evaluate(node.test);
        return this.#either(node.consequent, node.alternate);
      case "LogicalExpression":
        return this.#either(node.left, node.right);
      case "MemberExpression":
        return this.#member(node);
      case "CallExpression":
      case "NewExpression":
        return this.#call(node);
      case "VariableDeclarator":
        return this.#declare(node);
      case "AssignmentExpression":
        return this.#assign(node);
    }
    return this.#useChildren(node);
  }

  /**
   * Records each path that other code receives. A folder that is only a part of longer paths is never recorded.
   *
   * @param {Node} node
   * @returns {string[]}
   */
  #useChildren(node) {
    const hasScope = node.type.includes("Function");
    if (hasScope) this.#scopes.push(new Map());
    const children = childrenOf(node);
    for (const value of children.flatMap((child) => this.#evaluate(child))) {
      const target = targetOf(value);
      if (target !== undefined) this.#targets.add(target);
    }
    if (hasScope) this.#scopes.pop();
    return [UNKNOWN];
  }

  /**
   * @param {Node} node
   * @returns {string[]}
   */
  #member(node) {
    const { name } = node.property;
    if (isMarker(node.object.name)) return [this.#meta.get(name) ?? UNKNOWN];
    const read = URL_PROPERTIES.get(name);
    return read ? this.#apply(read, [node.object]) : this.#useChildren(node);
  }

  /**
   * @param {Node} node
   * @returns {string[]}
   */
  #call(node) {
    // esbuild writes `join2(…)`, `path_default.join(…)` or `(0, import_path.join)(…)`.
    const callee = node.callee.expressions?.at(-1) ?? node.callee;
    const { name = "" } = callee.property ?? callee;
    if (WRITES.test(name))
      return this.#useChildren({ ...node, arguments: node.arguments.slice(1) });
    const pathFunction = PATH_FUNCTIONS.get(name.replace(/\d+$/, ""));
    if (pathFunction === undefined) return this.#useChildren(node);
    this.#evaluate(callee);
    const values = this.#apply(pathFunction, node.arguments);
    // Arrays have a `join` method too, which takes one argument.
    const isCertain = node.arguments.length > 1 || values.some(targetOf);
    return isCertain ? values : [UNKNOWN];
  }

  /**
   * @param {Node} node
   * @returns {string[]}
   */
  #declare(node) {
    const { id, init } = node;
    const scope = this.#scopes.at(-1);
    if (id.type === "Identifier")
      scope?.set(
        id.name,
        init ? this.#evaluate(init) : (scope.get(id.name) ?? []),
      );
    else if (isMarker(init?.name)) this.#destructureMeta(id);
    else this.#useChildren(node);
    return [];
  }

  /**
   * esbuild turns the constants of a file that loads lazily into assignments.
   *
   * @param {Node} node
   * @returns {string[]}
   */
  #assign(node) {
    if (isMarker(node.right.name)) this.#destructureMeta(node.left);
    const { name } = node.left;
    const scope = this.#scopeOf(name);
    if (scope === undefined || node.operator !== "=")
      return this.#useChildren(node);
    const values = [...(scope.get(name) ?? []), ...this.#evaluate(node.right)];
    scope.set(name, distinct(values));
    return [UNKNOWN];
  }

  /**
   * @param {Node} pattern as in `{ dirname } = import.meta`
   * @returns {void}
   */
  #destructureMeta({ properties = [] }) {
    for (const { key, value } of properties) {
      const scope = this.#scopeOf(value?.name) ?? this.#scopes.at(-1);
      scope?.set(value?.name, [this.#meta.get(key?.name) ?? UNKNOWN]);
    }
  }

  /**
   * @param {Node[]} nodes
   * @returns {string[]}
   */
  #either(...nodes) {
    return distinct(nodes.flatMap((node) => this.#evaluate(node)));
  }

  /**
   * @param {(...args: string[]) => string} operation
   * @param {Node[]} operands
   * @returns {string[]} its result for each combination of their values
   */
  #apply(operation, operands) {
    /** @type {string[][]} */
    let combinations = [[]];
    for (const values of operands.map((operand) => this.#evaluate(operand)))
      combinations = combinations
        .flatMap((args) => values.map((value) => [...args, value]))
        .slice(0, MAX_VALUES);
    const results = combinations
      .map((args) => attempt(() => operation(...args), UNKNOWN))
      .map((result) => (result.length > MAX_PATH_LENGTH ? UNKNOWN : result));
    return distinct(results);
  }

  /**
   * @param {string} name
   * @returns {Map<string, string[]> | undefined}
   */
  #scopeOf(name) {
    return this.#scopes.findLast((scope) => scope.has(name));
  }
}

/**
 * @param {string} value
 * @returns {string | undefined} undefined unless it is a path or a URL that comes from a file's location
 */
function targetOf(value) {
  const file = value.startsWith("file:")
    ? attempt(() => fileURLToPath(value), UNKNOWN)
    : value;
  return file.startsWith(`${ANCHOR}/`) ? file.slice(ANCHOR.length) : undefined;
}

/**
 * @param {string} source
 * @param {string} file may have unknown parts
 * @returns {Reference}
 */
function toReference(source, file) {
  const [start = "", ...rest] = path.resolve(file).split(UNKNOWN);
  const suffix = rest.at(-1);
  if (suffix === undefined) return { source, target: start };
  const nameAt = start.lastIndexOf("/") + 1;
  const target = path.resolve(start.slice(0, nameAt));
  return { source, target, prefix: start.slice(nameAt), suffix };
}

/**
 * @param {Node} literal
 * @returns {Node[]} its strings and expressions, in order
 */
function templateParts({ quasis, expressions }) {
  return quasis.flatMap(
    (/** @type {Node} */ quasi, /** @type {number} */ at) =>
      quasi.tail ? [quasi] : [quasi, expressions[at]],
  );
}

/**
 * @param {string[]} parts
 * @returns {string}
 */
function concatenate(...parts) {
  return parts.join("");
}

/**
 * @param {string[]} values
 * @returns {string[]}
 */
function distinct(values) {
  return [...new Set(values)].slice(0, MAX_VALUES);
}
