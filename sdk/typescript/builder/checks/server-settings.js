/** Finds where the gRPC server changes the function's instance, its class, or a variable that the module has. */
import path from "node:path";

import { lineAt, readText } from "../project.js";
import { keyOf, lastName, nodesIn, parse } from "../syntax.js";

/** @import { Node } from "../syntax.js" */
/** @import { Program } from "./server-losses.js" */
/** @typedef {{ file: string, name: string, isDefault: boolean }} HandlerClass */
/** @typedef {{ file: string, statements: Node[] }} Source a file of the server, and the statements that it uses */
/** @typedef {{ file: string, node: Node }} Change */

/** Names of values that do not change a response. */
const DIAGNOSTICS =
  /^(?:log|\w*[lL]ogger|pino|level|logLevel|debug|verbose|tracer|undefined)$/;
/** Methods that do not prepare the function for a request. */
const NOT_SETUP = /^(?:RunFunction|close|stop|shutdown|dispose|destroy)$/;

/**
 * @param {Program} server
 * @param {Program} module
 * @param {HandlerClass | undefined} handlerClass
 * @param {boolean} redacts whether the server's logger does, which makes it a setting
 * @returns {string[]} the file and line of each change
 */
export function lostSettings(server, module, handlerClass, redacts) {
  const sources = server.files.map((file) => ({
    file,
    statements: statementsOf(file).filter((each) =>
      declares(server, nameOf(each)),
    ),
  }));
  const changes = [
    ...(handlerClass ? classChanges(sources, handlerClass, redacts) : []),
    ...stateChanges(sources, module),
  ];
  const locations = changes.map(
    ({ file, node }) => `${file}:${lineAt(readText(file), node.start)}`,
  );
  return [...new Set(locations)];
}

/**
 * Warns instead if the class has parameters, and the code that creates it is not found.
 *
 * @param {Source[]} sources
 * @param {HandlerClass} handlerClass
 * @param {boolean} redacts
 * @returns {Change[]} constructor arguments, assigned fields, calls of methods that assign one, and subclasses
 */
function classChanges(sources, handlerClass, redacts) {
  /** @type {Node[]} */
  const members =
    statementsOf(handlerClass.file).find(
      ({ id }) => id?.name === handlerClass.name,
    )?.body?.body ?? [];
  /** @type {Node[]} */
  const parameters = (
    members.find(({ kind }) => kind === "constructor")?.value.params ?? []
  ).map((/** @type {Node} */ each) => each.parameter ?? each);
  /** @type {(value: Node, index: number) => boolean} */
  const isSetting = (value, index) => {
    const { type, right, optional } = parameters[index] ?? {};
    if (value.raw && value.raw === right?.raw) return false;
    const isRequired = !optional && /^(?:Identifier|ObjectPattern)$/.test(type);
    return isRequired || redacts || !isDiagnostic(value);
  };
  const setters = members
    .filter((member) => member.value && !NOT_SETUP.test(keyOf(member)))
    .filter(({ value }) =>
      nodesIn(value).some((node) =>
        node.type === "NewExpression"
          ? node.callee.type === "ThisExpression" &&
            node.arguments.some(isSetting)
          : rootOf(changedBy(node))?.type === "ThisExpression",
      ),
    )
    .map(keyOf);

  const changes = [];
  let isCreated = false;
  for (const { file, statements } of sources) {
    const nodes = statements.flatMap((statement) => nodesIn(statement));
    const names = namesOfClass(nodes, handlerClass);
    /** @type {(node: Node) => boolean} */
    const creates = (node) =>
      node?.type === "NewExpression" && names.includes(lastName(node.callee));
    const instances = nodes
      .filter(({ init, right }) => creates(rootOf(init ?? right)))
      .map(({ id, left }) => (id ?? left).name);
    /** @type {(node: Node) => boolean} */
    const isHandler = (node) =>
      creates(node) || [...names, ...instances].includes(node?.name ?? "");
    /** @type {(node: Node) => boolean} */
    const changesHandler = (node) => {
      if (creates(node)) return node.arguments.some(isSetting);
      if (node.superClass) return isHandler(node.superClass);
      if (node.callee?.object && setters.includes(lastName(node.callee)))
        return isHandler(rootOf(node));
      return !creates(node.right) && isHandler(rootOf(changedBy(node)));
    };
    isCreated ||= nodes.some(creates);
    changes.push(
      ...nodes.filter(changesHandler).map((node) => ({ file, node })),
    );
  }
  if (parameters.length > 0 && !isCreated && changes.length === 0)
    console.warn(
      `warning: the module passes no arguments to new ${handlerClass.name}(). If it needs them, pass them in module.mjs; see docs/typescript.md#entry-point`,
    );
  return changes;
}

/**
 * @param {Source[]} sources
 * @param {Program} module
 * @returns {Change[]} writes to the module's top-level variables, in code that only the server has
 */
function stateChanges(sources, module) {
  const variables = module.files
    .flatMap(statementsOf)
    .flatMap(({ declarations }) => declarations ?? [])
    .filter(({ id }) => id.name && declares(module, id.name));
  return sources.flatMap(({ file, statements }) => {
    const isBundled = module.files.includes(file);
    const imports = statements
      .filter(({ source }) => /^[.#~]|^@\//.test(source?.value ?? ""))
      .flatMap(({ specifiers }) => specifiers ?? []);
    /** @type {(name: string) => Node} */
    const variableNamed = (name) => {
      const found = imports.find(({ local }) => local.name === name);
      if (!found && !isBundled) return undefined;
      return variables.find(
        ({ id }) => id.name === (found?.imported?.name ?? name),
      );
    };
    return statements
      .filter((statement) => !isBundled || !declares(module, nameOf(statement)))
      .flatMap((statement) => {
        const nodes = nodesIn(statement);
        const locals = nodes
          .flatMap(({ id, params }) => [id ?? [], params ?? []].flat())
          .flatMap((pattern) => nodesIn(pattern).map(({ name }) => name));
        return nodes.filter((node) => {
          const name = rootOf(changedBy(node))?.name;
          const variable =
            name && !locals.includes(name) && variableNamed(name);
          // A library's object, such as a gauge, may have a method `set` or `add` too.
          const creator = variable?.init?.callee;
          const isOpaque =
            creator && !/^(?:Map|Set)$/.test(creator.name) && isInsertion(node);
          return variable && !isOpaque;
        });
      })
      .map((node) => ({ file, node }));
  });
}

/**
 * @param {Node} node
 * @returns {Node | undefined} the expression that it assigns or adds to, unless that is a logger or a logging level
 */
function changedBy(node) {
  const { type, left, callee } = node;
  let target;
  if (type === "AssignmentExpression") target = left;
  else if (isInsertion(node)) target = callee.object;
  else if (callee?.object?.name === "Object" && lastName(callee) === "assign")
    target = node.arguments[0];
  return target && !isDiagnostic(target) ? target : undefined;
}

/**
 * @param {Node} node
 * @returns {boolean} whether it looks like a call that adds to a collection
 */
function isInsertion({ callee }) {
  return /^(?:push|unshift|set|add)$/.test(callee?.property?.name ?? "");
}

/**
 * @param {Node} node
 * @returns {Node} `a` for `a.b().c`
 */
function rootOf(node) {
  const inner =
    node?.type === "CallExpression"
      ? node.callee.object
      : (node?.object ?? node?.expression);
  return inner?.type ? rootOf(inner) : node;
}

/**
 * @param {string} file
 * @returns {Node[]} its top-level statements, without `export`
 */
function statementsOf(file) {
  return parse(readText(file), file).program.body.map(
    (/** @type {Node} */ statement) => statement.declaration ?? statement,
  );
}

/**
 * @param {Node} statement
 * @returns {string | undefined} the name that it declares
 */
function nameOf(statement) {
  return (statement.declarations?.[0] ?? statement).id?.name;
}

/**
 * @param {Program} program
 * @param {string | undefined} name esbuild may have added a number to it
 * @returns {boolean} false for a declaration that the bundle lacks, such as a helper for tests
 */
function declares({ code }, name) {
  if (name === undefined) return true;
  const escaped = name.replaceAll("$", "\\$");
  return new RegExp(
    `(?:\\b(?:function\\*?|class|var|let|const)|,)\\s+${escaped}\\d*(?![\\w$])`,
  ).test(code);
}

/**
 * @param {Node[]} nodes of a file
 * @param {HandlerClass} handlerClass
 * @returns {(string | undefined)[]} the names that the file may have for the class
 */
function namesOfClass(nodes, { file, name, isDefault }) {
  const stem = path.parse(file).name;
  const aliases = nodes
    .filter(({ type }) => type === "ImportDeclaration")
    .flatMap(({ source, specifiers }) =>
      specifiers.filter((/** @type {Node} */ { imported }) =>
        imported
          ? imported.name === name
          : isDefault && path.parse(source.value).name === stem,
      ),
    );
  return [name, ...aliases.map(({ local }) => local.name)];
}

/**
 * @param {Node} value
 * @returns {boolean} whether it has only loggers and logging levels
 */
function isDiagnostic(value) {
  // Such as `logger as Logger` or `options?.debug`.
  if (/^(?:TS|Chain)/.test(value.type)) return isDiagnostic(value.expression);
  if (value.type === "ObjectExpression")
    return value.properties.every((/** @type {Node} */ property) =>
      DIAGNOSTICS.test(keyOf(property)),
    );
  if (value.type === "CallExpression")
    return isDiagnostic(value.callee.object ?? value.callee);
  return DIAGNOSTICS.test(lastName(value));
}
