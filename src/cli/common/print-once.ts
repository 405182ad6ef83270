import { createLogOnce } from "../../util/log-once.js";
import type { Say } from "./exit-code.js";

/** Prints each distinct line once. */
export function printOnce(print: Say): Say {
  const logOnce = createLogOnce();
  return (line) => {
    if (logOnce.shouldLog(line)) print(line);
  };
}
