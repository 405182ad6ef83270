#!/usr/bin/env node
/**
 * Loads the program. Prints a one-line error if the process runs out of file descriptors while
 * loading.
 */
try {
  await import("./cli/program.js");
} catch (thrown) {
  const { code = "", message } = thrown as NodeJS.ErrnoException;
  if (!["EMFILE", "ENFILE"].includes(code)) throw thrown;
  process.stderr.write(`function-wasm: cannot start the sandbox: ${message}\n`);
  process.exit(1);
}
