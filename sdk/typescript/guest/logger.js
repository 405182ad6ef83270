/** The logger that the function receives: pino's logging methods, writing to the runtime's log. */
import { log } from "./host.js";

/** @import { LogLevel } from "./host.js" */
/** @typedef {Record<string, unknown>} Fields */

/** pino's levels, in ascending order. */
const LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"];

export class Logger {
  #bindings;

  /**
   * @param {string} level lines below it are dropped before their fields are serialized
   * @param {Fields} bindings
   */
  constructor(level, bindings = {}) {
    if (!LEVELS.includes(level)) {
      throw new Error(
        `log level: expected one of ${LEVELS.join(", ")}, got "${level}"`,
      );
    }
    this.level = level;
    this.#bindings = bindings;
  }

  trace = this.#method("trace", "debug");
  debug = this.#method("debug", "debug");
  info = this.#method("info", "info");
  warn = this.#method("warn", "warn");
  error = this.#method("error", "error");
  fatal = this.#method("fatal", "error");

  /**
   * @param {Fields} bindings
   * @param {{ level?: string }} options
   * @returns {Logger}
   */
  child(bindings, { level = this.level } = {}) {
    return new Logger(level, { ...this.#bindings, ...bindings });
  }

  /** @returns {Fields} */
  bindings() {
    return { ...this.#bindings };
  }

  /**
   * @param {string} level
   * @returns {boolean}
   */
  isLevelEnabled(level) {
    return LEVELS.indexOf(level) >= LEVELS.indexOf(this.level);
  }

  /** @returns {void} */
  flush() {
    // Nothing is buffered.
  }

  /**
   * @param {string} level
   * @param {LogLevel} hostLevel
   * @returns {(...args: unknown[]) => void}
   */
  #method(level, hostLevel) {
    return (...args) => {
      if (!this.isLevelEnabled(level)) return;
      const first = typeof args[0] === "object" ? args.shift() : undefined;
      const isError = first instanceof Error;
      const own = isError ? { err: first } : /** @type {Fields} */ (first);
      const fields = Object.entries({ ...this.#bindings, ...own })
        .filter(([, value]) => value !== undefined)
        .map(
          ([name, value]) =>
            /** @type {[string, string]} */ ([name, toText(value)]),
        );
      const [message = isError ? first.message : "", ...values] = args;
      log(hostLevel, interpolate(toText(message), values), fields);
    };
  }
}

/**
 * @param {string} message with placeholders such as `%s`
 * @param {unknown[]} values
 * @returns {string}
 */
function interpolate(message, values) {
  if (values.length === 0) return message;
  return message.replace(/%[sdifjoO%]/g, (placeholder) => {
    if (placeholder === "%%") return "%";
    return values.length > 0 ? toText(values.shift()) : placeholder;
  });
}

/**
 * @param {unknown} value
 * @returns {string}
 */
function toText(value) {
  if (typeof value !== "object" || value instanceof Error) return String(value);
  try {
    return JSON.stringify(value);
  } catch (error) {
    return `[not serializable: ${String(error)}]`;
  }
}
