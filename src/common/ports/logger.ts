/** Structured logger. Messages are static; variable data goes into `fields`. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
  /**
   * Returns a logger that adds `fields` to every line. A function is called only when a line is
   * logged.
   */
  child(fields: LogFields | (() => LogFields)): Logger;
}

export type LogFields = Readonly<Record<string, unknown>>;
