/** Fails the build if the module would lack what the gRPC server gives the function. */
import { existsSync } from "node:fs";
import path from "node:path";

import { lineAt, readCode, readText } from "../project.js";
import {
  keyOf,
  lastName,
  nodesIn,
  parse,
  readEntryExports,
} from "../syntax.js";
import { lostSettings } from "./server-settings.js";

/** @import { Node } from "../syntax.js" */
/** @typedef {{ files: string[], code: string }} Program the project's files in a bundle, and the code in them that it uses */
/** @typedef {{ location: string, option: string, literal: string | undefined }} LogFilter */
/**
 * @typedef {object} InferredEntry an entry point that the CLI generated
 * @property {string} template the entry point for the user to complete
 * @property {import("./server-settings.js").HandlerClass | undefined} handlerClass
 */

/** The CLI starts each generated entry point with this comment. */
const INFERRED_MARKER = "Inferred by function-wasm";
const PASSES_LOGGER = /\blogger\b|\bFunctionRunner\(/;
/** A call whose options are written out, so that none comes from another file. */
const PLAIN_PINO_CALL = /\bpino\((?:\)|\{(?![^;]*\.\.\.))/;
/** The project's own imports, and the names of packages and classes that may configure a logger. */
const MAY_TAKE_LOG_OPTIONS = /^[.#~]|^@\/|pino|log|merge|function-sdk/i;
/** Signs that a hook removes or rewrites fields. */
const REMOVES_DATA =
  /redact|mask|scrub|saniti[sz]|censor|hid(?:e|den)|secret|token|passw|credential|\*\*\*|undefined|delete |\.replace|\.map\(|\] = |\.\.\.\w+\s*\}\s*=/i;

/**
 * @param {Program} server
 * @param {Program} module
 * @param {string} entry
 * @param {string} source takes the place of a missing `entry`
 * @returns {void}
 * @throws {Error} with each loss, and how to complete the entry point
 */
export function refuseLosses(server, module, entry, source) {
  const isSaved = existsSync(entry);
  const inferred = inferredEntry(isSaved ? readText(entry) : source);
  const filters = lostLogFilters(server, module.files, entry);
  const settings = inferred
    ? lostSettings(server, module, inferred.handlerClass, filters.length > 0)
    : [];
  const loggerOption = readEntryExports(entry).run
    ? "component(fn, { logger })"
    : "export const options = { logger }";
  const lines = [
    ...settings.map(
      (location) =>
        `${location}: the gRPC server gives the function settings that the module lacks. Repeat constant ones in ${entry}, and read variables inside the function.`,
    ),
    ...filters.map(
      ({ location, option }) =>
        `${location}: the gRPC server's logger has the option "${option}", so the module would log what the server redacts. Pass the same logger in ${entry}, with \`${loggerOption}\`.`,
    ),
  ];
  if (lines.length === 0) return;
  if (inferred && !isSaved)
    lines.push(
      `Complete this file, and save it as ${path.resolve(entry)}:\n`,
      entryToComplete(inferred, settings, filters),
    );
  else if (settings.length > 0)
    lines.push(
      `${entry} is checked as an inferred entry point, because it has the line "${INFERRED_MARKER}". Delete that line once the file repeats the server's setup.`,
    );
  throw new Error(lines.join("\n"));
}

/**
 * @param {string} code of an entry point
 * @returns {InferredEntry | undefined} undefined if the user has taken it over
 */
function inferredEntry(code) {
  if (!code.includes(INFERRED_MARKER)) return undefined;
  const nodes = nodesIn(parse(code).program);
  const handler = nodes.find(({ callee }) => callee?.name === "component")
    ?.arguments[0];
  const localName = (handler?.callee ?? handler)?.name;
  const statement = nodes.find(
    ({ type, specifiers }) =>
      type === "ImportDeclaration" &&
      specifiers.length > 0 &&
      specifiers[0].local.name === localName,
  );
  if (!handler || !statement)
    return { template: code, handlerClass: undefined };
  const { imported } = statement.specifiers[0];
  const file = path.normalize(statement.source.value);
  return {
    template: `${code.slice(statement.start, statement.end)}\n\nexport default ${code.slice(handler.start, handler.end)};`,
    handlerClass:
      handler.type === "NewExpression"
        ? { file, name: imported?.name ?? localName, isDefault: !imported }
        : undefined,
  };
}

/**
 * @param {InferredEntry} inferred
 * @param {string[]} settings their locations
 * @param {LogFilter[]} filters
 * @returns {string} never with a logger that redacts less than the server's
 */
function entryToComplete({ template }, settings, filters) {
  const lines = [template];
  if (settings.length > 0)
    lines.push(
      `// Repeat what the gRPC server does in ${settings.join(", ")}.`,
    );
  const [filter, ...others] = filters;
  if (filter === undefined) return lines.join("\n");
  const locations = new Set(filters.map(({ location }) => location));
  return [
    'import { pino } from "pino";',
    ...lines,
    filter.literal && others.length === 0
      ? `export const options = { logger: pino({ ${filter.literal} }) };`
      : `// Copy the logger's options from ${[...locations].join(", ")} into this line, and uncomment it:\n// export const options = { logger: pino({ ... }) };`,
  ].join("\n");
}

/**
 * @param {Program} server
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
        literal: isLiteral(property)
          ? `${keyOf(property)}: ${textOf(property.value)}`
          : undefined,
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
 * @returns {Node[]} the properties that it sets, except in a resource or in the options of a class or an unrelated package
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
  const inResources = nodes
    .filter((node) => node.value && keyOf(node) === "spec")
    .flatMap(({ value }) => nodesIn(value));
  return nodes
    .filter((node) => !skipped.includes(node) && !inResources.includes(node))
    .flatMap(({ type, properties, left, right, start }) => {
      if (type === "AssignmentExpression" && left.object?.name)
        return { key: left.property, value: right, start };
      return type === "ObjectExpression" ? properties : [];
    });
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
    (/\.\.\.\w+\s*[,})]|\.apply\(/.test(textOf(hook)) ||
      returnsParameter(hook)) &&
    !REMOVES_DATA.test(textOf(hook));
  switch (keyOf(property)) {
    case "redact":
      return !/^(?:\[\s*\]|true|false|undefined)$/.test(textOf(value));
    case "serializers":
      return (value.properties ?? [value]).some((/** @type {Node} */ each) =>
        // The module's logger has only the text of an error, without its other fields.
        /^err(?:or)?$/.test(keyOf(each))
          ? REMOVES_DATA.test(textOf(each))
          : !/\bstdSerializers(?:\.\w+)?$/.test(textOf(each)),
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
 * @param {Node} hook
 * @returns {boolean} whether it returns its first parameter, and uses it otherwise only to assign fields
 */
function returnsParameter({ params: [{ name }], body }) {
  const nodes = nodesIn(body);
  const returns = nodes.filter(({ type }) => type === "ReturnStatement");
  const writes = nodes.filter(
    ({ operator, left }) =>
      operator === "=" && left.object?.name === name && !left.computed,
  );
  const uses = nodes.filter((node) => node.name === name);
  return (
    returns.length > 0 &&
    returns.every(({ argument }) => argument?.name === name) &&
    uses.length === returns.length + writes.length
  );
}
