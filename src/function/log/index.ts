/** Logging: JSON lines, or human-readable lines with `--debug`. Writes never block the process. */
export { openLogOutput } from "./log-output.js";
export { createLogger, type LoggerOptions } from "./logger.js";
