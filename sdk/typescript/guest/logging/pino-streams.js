/** pino's destinations and transports. A module prints only what Node.js would print too, and anything else is a denial. */
import { denialError } from "../denials.js";

/** @import { DestinationStream } from "pino" */
/** @typedef {{ target?: string, level?: string, options?: Record<string, any> }} Target */

const PRINTERS = new Map([
  ["1", console.log],
  ["/dev/stdout", console.log],
  ["2", console.error],
  ["/dev/stderr", console.error],
]);
const DENIED_METHODS = ["destroy", "end", "reopen"];
/** With these options, pino-pretty hides fields or lines. */
const PRETTY_FILTERS = [
  "ignore",
  "include",
  "hideObject",
  "minimumLevel",
  "messageFormat",
];
/** Lists of the fields that pino adds, which have none of the function's data. */
const STANDARD_FIELDS = /^(?:\s*(?:pid|hostname|time|level|name)\s*(?:,|$))*$/;

/**
 * @param {any} [target] a path, a file descriptor, or options with one of them
 * @returns {DestinationStream}
 */
export function destination(target) {
  const file =
    (typeof target === "object" ? (target?.fd ?? target?.dest) : target) || 1;
  const print = PRINTERS.get(String(file));
  if (print === undefined)
    throw denialError(
      "files",
      `a module cannot write to pino's destination "${file}": log to stdout`,
    );
  // It has no buffer and never fails or closes, so it has nothing to flush and only one event.
  /** @type {(event: string, listener: () => void) => DestinationStream} */
  const on = (event, listener) => {
    if (event === "ready") queueMicrotask(listener);
    return stream;
  };
  const stream = {
    writable: true,
    write: (/** @type {string} */ line) => print(line.trimEnd()),
    flush: (/** @type {(() => void) | undefined} */ done) => done?.(),
    flushSync: () => undefined,
    on,
    once: on,
    addListener: on,
    off: () => stream,
    removeListener: () => stream,
  };
  for (const name of DENIED_METHODS)
    Reflect.set(stream, name, () => {
      throw denialError(
        "files",
        `a module cannot call "${name}" on pino's destination: remove the call, because nothing is buffered`,
      );
    });
  return stream;
}

/**
 * @param {Function} multistream pino's
 * @returns {Function} one that accepts entries with `process.stdout` or `process.stderr`, which are undefined in a module
 */
export function adaptMultistream(multistream) {
  return (
    /** @type {unknown} */ entries = [],
    /** @type {unknown} */ options = undefined,
  ) => {
    const combined = multistream([entries].flat().map(withStream), options);
    const add = combined.add.bind(combined);
    combined.add = (/** @type {unknown} */ entry) => add(withStream(entry));
    return combined;
  };
}

/**
 * @param {any} entry of a multistream
 * @returns {unknown}
 */
function withStream(entry) {
  // This may be stdout, or an entry that Node.js would skip.
  if (entry === undefined)
    throw denialError(
      "apis",
      `an entry of pino's "multistream" is undefined, as process.stdout is in a module: use pino.destination(1)`,
    );
  const isMissing = "stream" in Object(entry) && !entry.stream && !entry.write;
  return isMissing ? { ...entry, stream: destination() } : entry;
}

/**
 * @param {Target & { targets?: readonly Target[], dedupe?: boolean, levels?: Record<string, number> }} options
 * @param {Function} multistream pino's
 * @param {Record<string, number>} [levels] the custom ones
 * @returns {DestinationStream}
 */
export function transport(options, multistream, levels = options.levels) {
  const { targets = [options], dedupe } = options;
  const streams = targets.map((target) => ({
    level: target.level,
    stream: streamFor(target),
  }));
  // pino ignores the level of a single target.
  if (streams.length === 1 && streams[0]) return streams[0].stream;
  return { ...destination(), ...multistream(streams, { dedupe, levels }) };
}

/**
 * @param {Target} target
 * @returns {DestinationStream} also for pino-pretty, it prints JSON
 */
function streamFor({ target = "pipeline", options = {} }) {
  if (target === "pino-pretty") refuseFilters(options);
  else if (target !== "pino/file")
    throw denialError(
      "threads",
      `a module cannot run pino's transport "${target}": log to stdout`,
    );
  return destination(options["destination"]);
}

/**
 * @param {Record<string, any>} options of pino-pretty
 * @returns {void}
 */
function refuseFilters(options) {
  for (const name of PRETTY_FILTERS) {
    const value = options[name] ?? false;
    if (value === false) continue;
    if (name === "ignore" && STANDARD_FIELDS.test(value)) continue;
    if (name === "messageFormat" && showsMessage(value)) continue;
    throw denialError(
      "threads",
      `a module cannot apply the option "${name}" of the transport pino-pretty: use pino's redact or level`,
    );
  }
}

/**
 * @param {unknown} format pino-pretty's `messageFormat`
 * @returns {boolean} whether it has the message outside of its conditions
 */
function showsMessage(format) {
  return (
    typeof format === "string" &&
    format.replace(/\{if .*?\{end\}/g, "").includes("{msg}")
  );
}
