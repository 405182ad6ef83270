import { createLogger } from "../../../src/function/log/logger.js";
import type { LogFields, Logger } from "../../../src/common/ports.js";
import { recordOutput } from "./suite-output.js";

export interface LogLine {
  readonly level: "debug" | "info" | "warn" | "error";
  readonly message: string;
  /** Includes the fields of parent loggers. */
  readonly fields: LogFields;
}

/** Production loggers in both formats, whose output is searched for secrets after the suite. */
const searched = [false, true].map((debug) =>
  createLogger(
    { debug, destination: { write: (line) => recordOutput("log", line) } },
    { nowMs: () => 0, monotonicMs: () => 0 },
  ),
);

/** A logger that records its lines. */
export function recordingLogger(): { logger: Logger; lines: LogLine[] } {
  const lines: LogLine[] = [];
  const loggerWith = (bound: LogFields): Logger => {
    const log =
      (level: LogLine["level"]) => (fields: LogFields, message: string) => {
        const line = { level, message, fields: { ...bound, ...fields } };
        lines.push(line);
        for (const each of searched) each[level](line.fields, message);
      };
    return {
      debug: log("debug"),
      info: log("info"),
      warn: log("warn"),
      error: log("error"),
      child: (fields) =>
        loggerWith({
          ...bound,
          ...(typeof fields === "function" ? fields() : fields),
        }),
    };
  };
  return { logger: loggerWith({}), lines };
}
