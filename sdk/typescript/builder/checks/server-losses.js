/** Fails the build if the module would lack what the gRPC server gives the function. */
import path from "node:path";

import { lineAt, readCode, readText } from "../project.js";
import { nodesIn, parse, readEntryExports } from "../syntax.js";

/** @import { Node } from "../syntax.js" */
/** @typedef {{ files: string[], code: string }} Server its own files, and the code in them that it uses */
/** @typedef {{ location: string, option: string, literal: string | undefined }} LogFilter */
/**
 * @typedef {object} InferredEntry the function that the CLI found in a project without an entry point
 * @property {string} file
 * @property {string} name
 * @property {boolean} isClass
 * @property {boolean} isDefault
 * @property {boolean} takesArguments
 * @property {string} template the entry point for the user to complete
 */

/** Names of values that do not change a response. */
const DIAGNOSTICS =
  /^(?:log|\w*[lL]ogger|pino|level|logLevel|debug|verbose|tracer|undefined)$/;
const PASSES_LOGGER = /\blogger\b|\bFunctionRunner\(/;
/** A call whose options are written out, so that none comes from another file. */
const PLAIN_PINO_CALL = /\bpino\((?:\)|\{(?![^;]*\.\.\.))/;
/** The project's own imports, and the names of packages and classes that may configure a logger. */
const MAY_TAKE_LOG_OPTIONS = /^[.#~]|^@\/|pino|log|merge|function-sdk/i;
/** Signs that a hook removes or rewrites fields. */
const REMOVES_DATA =
  /redact|mask|scrub|saniti[sz]|censor|hid(?:e|den)|secret|token|passw|credential|\*\*\*|undefined|delete |\.replace|\.map\(|\] = |\.\.\.\w+\s*\}\s*=/i;

/**
 * @param {Server} server
 * @param {string[]} bundled the module's files
 * @param {string} entry
 * @param {InferredEntry} [inferred]
 * @returns {void}
 * @throws {Error} with each loss, and the entry point to complete if it is inferred
 */
export function refuseLosses(server, bundled, entry, inferred) {
  const filters = lostLogFilters(server, bundled, entry);
  const settings = inferred?.isClass ? lostSettings(server, inferred) : [];
  const lines = [
    ...settings.map(
      (location) =>
        `${location}: the gRPC server gives the function settings that the module lacks. Pass constant ones in ${entry}, and read variables inside the function.`,
    ),
    ...filters.map(
      ({ location, option }) =>
        `${location}: the gRPC server's logger has the option "${option}", so the module would log what the server redacts. Pass the same logger in the options of ${entry}, as { logger }.`,
    ),
  ];
  if (lines.length === 0) return;
  if (inferred)
    lines.push(
      `Complete this file, and save it as ${path.resolve(entry)}:\n`,
      entryToComplete(inferred, settings, filters),
    );
  throw new Error(lines.join("\n"));
}

/**
 * @param {InferredEntry} inferred
 * @param {string[]} settings their locations
 * @param {LogFilter[]} filters
 * @returns {string} never with a logger that redacts less than the server's
 */
function entryToComplete({ template }, settings, filters) {
  const lines = [template.trimEnd()];
  if (settings.length > 0)
    lines.push(
      `// Pass what the gRPC server passes in ${settings.join(", ")}.`,
    );
  const [filter, ...others] = filters;
  if (filter === undefined) return lines.join("\n");
  const locations = new Set(filters.map(({ location }) => location));
  return [
    'import { pino } from "pino";',
    ...lines,
    filter.literal && others.length === 0
      ? `export const options = { logger: pino({ ${filter.literal} }) };`
      : `// Copy the logger's options from ${[...locations].join(", ")} into this line, and uncomment it:\n// export const options = { logger: pino({ }) };`,
  ].join("\n");
}

/**
 * Only warns if the function's class has parameters that may need no value, such as a logger.
 *
 * @param {Server} server
 * @param {InferredEntry} inferred
 * @returns {string[]} where the server passes arguments to that class, or sets a field of its instance
 */
function lostSettings(server, inferred) {
  const defaults = parameterDefaults(inferred);
  const calls = [];
  const locations = new Set();
  for (const file of server.files) {
    const code = readText(file);
    const nodes = parse(code, file)
      .program.body.filter((statement) => isUsed(statement, server))
      .flatMap((statement) => nodesIn(statement));
    const names = namesOfClass(nodes, inferred);
    /** @type {(node: Node) => boolean} */
    const creates = (node) =>
      node?.type === "NewExpression" && names.includes(lastName(node.callee));
    const instances = nodes
      .filter(({ init }) => creates(init))
      .map(({ id }) => id.name);
    calls.push(...nodes.filter(creates));
    for (const node of nodes) {
      const isLost = creates(node)
        ? node.arguments.some(
            (/** @type {Node} */ value, /** @type {number} */ index) =>
              !(value.raw && value.raw === defaults[index]) &&
              !isDiagnostic(value),
          )
        : node.type === "AssignmentExpression" &&
          instances.includes(node.left.object?.name ?? "") &&
          !isDiagnostic(node.left);
      if (isLost) locations.add(`${file}:${lineAt(code, node.start)}`);
    }
  }
  const isPlain =
    calls.length > 0 && calls.every((call) => call.arguments.length === 0);
  if (inferred.takesArguments && locations.size === 0 && !isPlain)
    console.warn(
      `warning: the module passes no arguments to new ${inferred.name}(). If it needs them, complete this file, and save it as ${path.resolve("module.mjs")}:\n\n${inferred.template}`,
    );
  return [...locations];
}

/**
 * @param {Node} statement at the top level
 * @param {Server} server
 * @returns {boolean} false for an export that the server's bundle lacks, such as a helper for tests
 */
function isUsed({ declaration }, server) {
  const name = (declaration?.declarations?.[0] ?? declaration)?.id?.name;
  return name === undefined || server.code.includes(name);
}

/**
 * @param {InferredEntry} inferred
 * @returns {(string | undefined)[]} the code of each literal default of its constructor
 */
function parameterDefaults({ file, name }) {
  const { body } = nodesIn(parse(readText(file), file).program).find(
    ({ type, id }) => type === "ClassDeclaration" && id?.name === name,
  ) ?? { body: { body: [] } };
  /** @type {Node[]} */
  const members = body.body;
  /** @type {Node[]} */
  const parameters =
    members.find(({ kind }) => kind === "constructor")?.value.params ?? [];
  return parameters.map((each) => (each.parameter ?? each).right?.raw);
}

/**
 * @param {Node[]} nodes of a file
 * @param {InferredEntry} inferred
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

/**
 * @param {Server} server
 * @param {string[]} bundled
 * @param {string} entry
 * @returns {LogFilter[]}
 */
function lostLogFilters({ files }, bundled, entry) {
  if (hasLoggerOption(entry, bundled)) return [];
  const serverOnly = files.filter((file) => !bundled.includes(file));
  const serverCode = serverOnly.map(readCode).join("\n");
  if (!PASSES_LOGGER.test(serverCode)) return [];
  // The function may import the file that creates the logger, and still use the one that it receives.
  const isSelfContained = PLAIN_PINO_CALL.test(serverCode);
  return (isSelfContained ? serverOnly : files).flatMap((file) => {
    const code = readText(file);
    /** @type {(node: Node) => string} */
    const textOf = ({ start, end }) => code.slice(start, end);
    return possibleLogOptions(parse(code, file))
      .filter((property) => removesData(property, textOf))
      .map((property) => ({
        location: `${file}:${lineAt(code, property.start)}`,
        option: keyOf(property),
        literal: isLiteral(property) ? textOf(property) : undefined,
      }));
  });
}

/**
 * @param {string} entry
 * @param {string[]} bundled
 * @returns {boolean}
 */
function hasLoggerOption(entry, bundled) {
  const { options } = readEntryExports(entry);
  if (options === undefined) return false;
  /** @type {Node[] | undefined} */
  const properties = options.properties;
  if (properties?.every(({ key }) => key))
    return properties.some((each) => keyOf(each) === "logger");
  // The options come from elsewhere in the module's code.
  return [entry, ...bundled].some((file) =>
    nodesIn(parse(readText(file), file).program).some(
      (node) => node.type === "Property" && keyOf(node) === "logger",
    ),
  );
}

/**
 * @param {import("oxc-parser").ParseResult} file
 * @returns {Node[]} the properties of its objects, except those that it passes to a class or an unrelated package
 */
function possibleLogOptions({ module, program }) {
  const unrelated = module.staticImports
    .filter(
      ({ moduleRequest }) => !MAY_TAKE_LOG_OPTIONS.test(moduleRequest.value),
    )
    .flatMap(({ entries }) => entries.map(({ localName }) => localName.value));
  const nodes = nodesIn(program);
  const skipped = nodes
    .filter(({ type, callee }) =>
      type === "NewExpression"
        ? !MAY_TAKE_LOG_OPTIONS.test(lastName(callee))
        : callee && unrelated.includes((callee.object ?? callee).name),
    )
    .flatMap((call) => call.arguments);
  return nodes
    .filter(
      (node) => node.type === "ObjectExpression" && !skipped.includes(node),
    )
    .flatMap(({ properties }) => properties);
}

/**
 * @param {Node} property
 * @param {(node: Node) => string} textOf
 * @returns {boolean} whether it is an option of pino that may remove data from a line
 */
function removesData(property, textOf) {
  const { value } = property;
  /** @type {(hook: Node) => boolean} */
  const onlyAdds = (hook) =>
    hook.params?.[0]?.type === "Identifier" &&
    /\.\.\.\w+\s*[,})]|\.apply\(/.test(textOf(hook)) &&
    !REMOVES_DATA.test(textOf(hook));
  switch (keyOf(property)) {
    case "redact":
      return !/^(?:\[\s*\]|true|false|undefined)$/.test(textOf(value));
    case "serializers":
      return (value.properties ?? [value]).some(
        (/** @type {Node} */ each) =>
          !/\bstdSerializers(?:\.\w+)?$/.test(textOf(each)),
      );
    case "formatters":
      // Only the formatter `log` sees the fields.
      return (value.properties ?? []).some(
        (/** @type {Node} */ each) =>
          keyOf(each) === "log" && !onlyAdds(each.value),
      );
    case "logMethod":
    case "streamWrite":
      return !onlyAdds(value);
    default:
      return false;
  }
}

/**
 * @param {Node} property
 * @returns {boolean} whether another file can have the same code
 */
function isLiteral({ value }) {
  return nodesIn(value).every(({ type }) =>
    /^(?:Literal|Property|(?:Array|Object)Expression)$/.test(type),
  );
}

/**
 * @param {Node} property
 * @returns {string} empty for a spread
 */
function keyOf({ key }) {
  return key?.name ?? key?.value ?? "";
}

/**
 * @param {Node} node
 * @returns {string} `b` for `b` and `a.b`, and otherwise empty
 */
function lastName(node) {
  return (node.property ?? node).name ?? "";
}
