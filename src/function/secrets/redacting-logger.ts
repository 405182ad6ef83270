import type { LogFields, Logger } from "../../common/ports.js";
import { objectFrom } from "../../util/formats/json.js";

/** Every other field is redacted. */
const EXEMPT_FIELDS: ReadonlySet<string> = new Set([
  // The audit log needs these even if all other output is withheld. Only `method` comes from the
  // module, and it is cut to 20 characters.
  "address",
  "addressBy",
  "digest",
  "feature",
  "layer",
  "method",
  "module",
  "outcome",
  "proxy",
  "rules",
  // The engine redacts these, because a secret may span several lines of a stream.
  "guest",
  "kv",
]);

/** Returns a logger that redacts a module's text. A line that is not written costs no search. */
export function redactingLogger(
  logger: Logger,
  redact: (text: string) => string,
): Logger {
  const redactValue = (value: unknown): unknown => {
    if (typeof value === "string") return redact(value);
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) return value.map(redactValue);
    return objectFrom(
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
        EXEMPT_FIELDS.has(name) ? value : redactValue(value),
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
    child(fields) {
      const redacted = () =>
        redactFields(typeof fields === "function" ? fields() : fields);
      return redactingLogger(logger.child(redacted), redact);
    },
  };
}
