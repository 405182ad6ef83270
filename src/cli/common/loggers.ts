import type { Logger } from "../../common/ports.js";
import { silentLogger } from "../../runtime/noop.js";
import type { Say } from "./exit-code.js";

/** A logger that says now and then that a compile goes on, and nothing else. */
export function compileLogger(say: Say): Logger {
  const logger: Logger = {
    ...silentLogger,
    info({ elapsedMs }, message) {
      if (message === "still compiling")
        say(
          `${message}, for ${Math.round(Number(elapsedMs) / 1_000)} s so far`,
        );
    },
    child: () => logger,
  };
  return logger;
}
