import type { LogFields, Logger } from "../../common/ports.js";

/** The fields in which the runtime's own lines quote a module. */
const QUOTING_FIELDS = [
  "detail",
  "host",
  "path",
  "reason",
  "redirectedTo",
  "request",
];

/** Returns a logger that redacts a module's text. A line that is not written costs no search. */
export function redactingLogger(
  logger: Logger,
  redact: (text: string) => string,
): Logger {
  const redactValue = (value: unknown): unknown => {
    if (typeof value === "string") return redact(value);
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) return value.map(redactValue);
    return Object.fromEntries(
      Object.entries(value).map(([name, member]) => [
        name,
        redactValue(member),
      ]),
    );
  };
  const redactFields = (fields: LogFields): LogFields =>
    Object.fromEntries(
      Object.entries(fields).map(([name, value]) => [
        name,
        QUOTING_FIELDS.includes(name) ? redactValue(value) : value,
      ]),
    );
  const at =
    (level: Exclude<keyof Logger, "child">) =>
    (fields: LogFields, message: string): void => {
      logger.child(() => redactFields(fields))[level]({}, message);
    };
  return {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    child: (fields) => redactingLogger(logger.child(fields), redact),
  };
}
