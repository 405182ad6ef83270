/** Makes `console` print errors with their source lines and causes. */
import { wrap } from "../parity/wrap.js";
import { errorText } from "./error-text.js";

for (const method of ["debug", "dir", "error", "info", "log", "warn"])
  wrap(console, method, (call, args) =>
    call(args.map((arg) => (arg instanceof Error ? describe(arg) : arg))),
  );

// The engine's console calls this method for an error inside another value.
Object.defineProperty(Error.prototype, "toSource", {
  configurable: true,
  writable: true,
  value() {
    return describe(this);
  },
});

console.trace = function trace(...args) {
  const caller = { stack: "" };
  Error.captureStackTrace(caller, trace);
  console.error("Trace:", ...args, `\n${caller.stack.trimEnd()}`);
};

/**
 * @param {Error} error
 * @returns {string} with its primitive properties, such as `code`
 */
function describe(error) {
  const properties = Object.entries(error)
    .filter(([name]) => !["name", "message", "stack"].includes(name))
    .filter(([, value]) => value !== undefined && Object(value) !== value)
    .map(([name, value]) => `${name}: ${String(value)}`);
  return [errorText(error), ...properties].join("\n");
}
