/** The logger that the function receives: pino's logging methods, writing to the runtime's log. */
// @ts-expect-error -- the package has no types
import format from "quick-format-unescaped";

import { denialError } from "../denials.js";
import { log } from "../host.js";
import { toText } from "./error-text.js";

/** @import * as pino from "pino" */
/** @import { LogLevel } from "../host.js" */
/** @typedef {Record<string, unknown>} Fields */

/** pino's levels, in ascending order. */
const LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"];

export class Logger {
  /** @type {pino.Logger | undefined} The parent of children with options; see pino-children.js. */
  static pino;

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
   * @param {pino.ChildLoggerOptions} [options]
   * @returns {Logger | pino.Logger}
   */
  child(bindings, options) {
    const { level = this.level, ...others } = options ?? {};
    const [option] = Object.keys(others);
    if (option === undefined)
      return new Logger(level, { ...this.#bindings, ...bindings });
    if (Logger.pino === undefined)
      throw denialError(
        "apis",
        `the logger's option "${option}" needs pino, which the build includes only if the source code has a call such as logger.child(…)`,
      );
    return Logger.pino
      .child(this.#bindings)
      .child(bindings, { ...others, level });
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
      const hasFields = typeof args[0] === "object" || args[0] === undefined;
      const first = hasFields ? args.shift() : undefined;
      const own = first instanceof Error ? { err: first } : Object(first);
      const [message = own.err?.message, ...values] = args;
      const fields = { ...this.#bindings, ...own };
      try {
        writeLine(hostLevel, format(message, values), fields);
      } catch (error) {
        // A native server drops debug lines before it formats them.
        if (hostLevel !== "debug") throw error;
        writeLine(hostLevel, `${toText(message)} [${String(error)}]`, fields);
      }
    };
  }
}

/**
 * @param {LogLevel} level
 * @param {unknown} message
 * @param {Fields} fields
 * @returns {void}
 */
export function writeLine(level, message, fields) {
  /** @type {[string, string][]} */
  const pairs = [];
  for (const [name, value] of Object.entries(fields))
    if (value !== undefined) pairs.push([name, toText(value, name)]);
  log(level, toText(message ?? ""), pairs);
}
