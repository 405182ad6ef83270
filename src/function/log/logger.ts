import { pino, type DestinationStream } from "pino";

import type { Clock, LogFields, Logger } from "../../common/ports.js";
import { readableEntry, type LogLevel } from "./readable-log.js";

/** Where the log goes and how much of it. */
export interface LoggerOptions {
  /** Write `debug` lines too, and all of them for people. */
  readonly debug: boolean;
  readonly destination: DestinationStream;
}

/**
 * A log of JSON lines with `level` (text), `msg`, `time` (RFC 3339) and `ts` (Unix seconds); with `debug` of lines as
 * {@link readableEntry} makes them.
 */
export function createLogger(options: LoggerOptions, clock: Clock): Logger {
  const { debug, destination } = options;
  const sink = debug
    ? readableSink(destination, clock)
    : jsonSink(destination, clock);
  return new BoundLogger(sink, []);
}

interface Sink {
  readonly takesDebug: boolean;
  write(level: LogLevel, fields: LogFields, message: string): void;
}

function jsonSink(destination: DestinationStream, clock: Clock): Sink {
  const logger = pino(
    {
      level: "info",
      base: null,
      timestamp: false,
      // Else it would take the message from an error among the fields.
      errorKey: "",
      formatters: { level: (level) => ({ level }) },
    },
    destination,
  );
  return {
    takesDebug: false,
    write(level, fields, message) {
      const nowMs = clock.nowMs();
      const time = new Date(nowMs).toISOString();
      logger[level]({ msg: message, time, ts: nowMs / 1000, ...fields });
    },
  };
}

function readableSink(destination: DestinationStream, clock: Clock): Sink {
  return {
    takesDebug: true,
    write(level, fields, message) {
      destination.write(readableEntry(clock.nowMs(), level, message, fields));
    },
  };
}

type BoundFields = Parameters<Logger["child"]>[0];

/** Every request has a child, and most write nothing: fields meet when there is a line. */
class BoundLogger implements Logger {
  readonly #sink: Sink;
  readonly #bound: readonly BoundFields[];

  constructor(sink: Sink, bound: readonly BoundFields[]) {
    this.#sink = sink;
    this.#bound = bound;
  }

  debug(fields: LogFields, message: string): void {
    if (!this.#sink.takesDebug) return;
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
    const bound = this.#bound.map((above) =>
      typeof above === "function" ? above() : above,
    );
    const all = Object.assign({}, ...bound, fields) as LogFields;
    this.#sink.write(level, all, message);
  }
}
