import { escaped } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import { silentLogger } from "../../runtime/noop.js";
import type { Print } from "./exit-code.js";

const MAX_FIELDS_CHARS = 500;

/** Prints only warnings, such as those about the Docker config. */
export function warningLogger(print: Print): Logger {
  const logger: Logger = {
    ...silentLogger,
    child: () => logger,
    warn(fields, message) {
      const text = Object.entries(fields)
        .map(([name, value]) => `${name} ${String(value)}`)
        .join(", ");
      print(`${message} (${escaped(text, MAX_FIELDS_CHARS)})`);
    },
  };
  return logger;
}
