/** Gives the function's logger children with pino's options. The build includes this file only if some code calls `child`. */
import { pino } from "pino";

import { Logger, writeLine } from "./logger.js";

/** @type {import("../host.js").LogLevel[]} */
const DESCENDING_LEVELS = ["error", "warn", "info"];

const runtimeLog = {
  // With this, pino sets `lastLevel` before each line.
  [Symbol.for("pino.metadata")]: true,
  lastLevel: 0,
  /** @param {string} line */
  write(line) {
    const { msg, ...fields } = JSON.parse(line);
    if (fields.level === this.lastLevel) delete fields.level;
    const level = DESCENDING_LEVELS.find(
      (name) => this.lastLevel >= Number(pino.levels.values[name]),
    );
    writeLine(level ?? "debug", msg, fields);
  },
};

Logger.pino = pino({ base: null, timestamp: false }, runtimeLog);
