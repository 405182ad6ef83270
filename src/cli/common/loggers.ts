import { escaped } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import { silentLogger } from "../../runtime/noop.js";
import type { Print } from "./exit-code.js";

const MAX_FIELDS_CHARS = 500;

/** Prints only the progress of a long compile. */
export function compileLogger(print: Print): Logger {
  return loggerWith({
    info({ elapsedMs }, message) {
      if (message === "still compiling")
        print(
          `${message}, for ${Math.round(Number(elapsedMs) / 1_000)} s so far`,
        );
    },
  });
}

/** Prints only warnings, such as those about the Docker config. */
export function warningLogger(print: Print): Logger {
  return loggerWith({
    warn(fields, message) {
      const text = Object.entries(fields)
        .map(([name, value]) => `${name} ${String(value)}`)
        .join(", ");
      print(`${message} (${escaped(text, MAX_FIELDS_CHARS)})`);
    },
  });
}

function loggerWith(methods: Partial<Logger>): Logger {
  const logger: Logger = { ...silentLogger, ...methods, child: () => logger };
  return logger;
}
