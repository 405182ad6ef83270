import { createLogOnce } from "../../util/log-once.js";
import type { Say } from "./exit-code.js";

/** Prints each distinct line once. */
export function sayOnce(say: Say): Say {
  const logOnce = createLogOnce();
  return (line) => {
    if (logOnce.shouldLog(line)) say(line);
  };
}
