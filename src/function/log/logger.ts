import { pino, type DestinationStream } from "pino";

import type { Clock, LogFields, Logger } from "../../common/ports.js";
import { readableEntry, type LogLevel } from "./readable-log.js";

export interface LoggerOptions {
  /** Enables the `debug` level and the human-readable format. */
  readonly debug: boolean;
  readonly destination: DestinationStream;
}

/**
 * Creates a logger that writes JSON lines with `level` (a string), `msg`, `time` (RFC 3339) and
 * `ts` (Unix seconds). With `debug` it uses the format of {@link readableEntry}.
 */
export function createLogger(options: LoggerOptions, clock: Clock): Logger {
  const { debug, destination } = options;
  const sink = debug
    ? readableSink(destination, clock)
    : jsonSink(destination, clock);
  return new BoundLogger(sink, []);
}

interface Sink {
  readonly isDebugEnabled: boolean;
  write(level: LogLevel, fields: LogFields, message: string): void;
}

function jsonSink(destination: DestinationStream, clock: Clock): Sink {
  const logger = pino(
    {
      level: "info",
      base: null,
      timestamp: false,
      // Otherwise pino would take the message from an `err` field.
      errorKey: "",
      formatters: { level: (level) => ({ level }) },
    },
    destination,
  );
  return {
    isDebugEnabled: false,
    write(level, fields, message) {
      const nowMs = clock.nowMs();
      const time = new Date(nowMs).toISOString();
      logger[level]({ msg: message, time, ts: nowMs / 1000, ...fields });
    },
  };
}

function readableSink(destination: DestinationStream, clock: Clock): Sink {
  return {
    isDebugEnabled: true,
    write(level, fields, message) {
      destination.write(readableEntry(clock.nowMs(), level, message, fields));
    },
  };
}

type BoundFields = Parameters<Logger["child"]>[0];

/**
 * Merges a child logger's fields only when a line is written, because every request has a child
 * logger and most log nothing.
 */
class BoundLogger implements Logger {
  readonly #sink: Sink;
  readonly #bound: readonly BoundFields[];

  constructor(sink: Sink, bound: readonly BoundFields[]) {
    this.#sink = sink;
    this.#bound = bound;
  }

  debug(fields: LogFields, message: string): void {
    if (!this.#sink.isDebugEnabled) return;
    this.#write("debug", fields, message);
  }

  info(fields: LogFields, message: string): void {
    this.#write("info", fields, message);
  }

  warn(fields: LogFields, message: string): void {
    this.#write("warn", fields, message);
  }

  error(fields: LogFields, message: string): void {
    this.#write("error", fields, message);
  }

  child(fields: BoundFields): Logger {
    return new BoundLogger(this.#sink, [...this.#bound, fields]);
  }

  #write(level: LogLevel, fields: LogFields, message: string): void {
    const bound = this.#bound.map((inherited) =>
      typeof inherited === "function" ? inherited() : inherited,
    );
    const all = Object.assign({}, ...bound, fields) as LogFields;
    this.#sink.write(level, all, message);
  }
}
