import { createLogOnce } from "../../util/log-once.js";
import type { Print } from "./exit-code.js";

/** Prints each distinct line once. */
export function printOnce(print: Print): Print {
  const logOnce = createLogOnce();
  return (line) => {
    if (logOnce.shouldLog(line)) print(line);
  };
}
