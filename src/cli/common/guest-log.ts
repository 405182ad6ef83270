import { printable } from "../../common/errors.js";
import type { LogFields, Logger } from "../../common/ports.js";
import type { Print } from "./exit-code.js";

/** A log line from the module, or from the runtime about the module. */
export interface LoggedLine {
  readonly level: "debug" | "error" | "info" | "warn";
  readonly message: string;
  /** The structured fields that the module logged with the message. */
  readonly fields: LogFields;
}

const MAX_SHOWN_CHARS = 100_000;
/** A line break with any tabs after it, as the sandbox escapes them. */
const ESCAPED_NEWLINES = /(?:\\u\{d\})?\\u\{a\}(?:\\u\{9\}|\t)*/u;

/** Escapes module output for a terminal, so that it cannot move the cursor or hide text. */
export function escapeForTerminal(text: string): string {
  return printable(text, MAX_SHOWN_CHARS);
}

/** Prints log lines as text. Debug lines need `--debug`, because functions log whole requests at that level. */
export function logPrinter(
  print: Print,
  { debug }: { readonly debug: boolean },
): (line: LoggedLine) => void {
  return ({ fields, level, message }) => {
    if (level === "debug" && !debug) return;
    const pairs = Object.entries(fields).map(
      ([key, value]) => ` ${key}=${String(value)}`,
    );
    const text = escapeForTerminal(`${level}: ${message}${pairs.join("")}`);
    // Continuation lines, such as stack frames, are indented so that they cannot spoof the CLI's output.
    const [first = "", ...rest] = text.split(ESCAPED_NEWLINES);
    print(first);
    for (const line of rest) if (line !== "") print(`    ${line}`);
  };
}

const PROGRESS_INTERVAL_S = 5;

/** Prints a progress line every 5 s until `work` settles. */
export async function withProgress<T>(
  print: Print,
  work: Promise<T>,
  describe = () => "a module that is not in the cache is compiled first",
): Promise<T> {
  let seconds = 0;
  const timer = setInterval(() => {
    seconds += PROGRESS_INTERVAL_S;
    print(`running for ${seconds} s: ${describe()}`);
  }, PROGRESS_INTERVAL_S * 1_000);
  return await work.finally(() => {
    clearInterval(timer);
  });
}

/**
 * A logger that forwards the module's log lines, the reason for a module failure, and which
 * credentials were withheld.
 */
export function moduleLogger(
  onLine: (line: LoggedLine) => void,
  lazyFields?: () => LogFields,
): Logger {
  const at = (level: LoggedLine["level"]) => {
    return (given: LogFields, message: string): void => {
      const fields = { ...lazyFields?.(), ...given };
      const { credentials, detail, guest, kv } = fields;
      if (typeof guest === "string") {
        const guestFields = typeof kv === "object" && kv !== null ? kv : {};
        onLine({ level, message: guest, fields: guestFields as LogFields });
        return;
      }
      if (level === "warn" && Array.isArray(credentials)) {
        onLine({ level, message, fields: { credentials } });
        return;
      }
      if (typeof detail === "string" && isAboutCall(fields))
        onLine({ level, message: detail, fields: {} });
    };
  };
  const logger: Logger = {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    // The module's text is in the fields of a function, so that it is redacted only if it is logged.
    child: (fields) =>
      typeof fields === "function"
        ? moduleLogger(onLine, () => ({ ...lazyFields?.(), ...fields() }))
        : logger,
  };
  return logger;
}

/**
 * Whether a log line reports how a call ended. A refusal or failure has an error `code`, and a line
 * about a response names its `module`. Lines about background work, such as a recompile, have
 * neither.
 */
function isAboutCall({ code, module }: LogFields): boolean {
  return code !== undefined || module !== undefined;
}
