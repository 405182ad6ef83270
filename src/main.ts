#!/usr/bin/env node
/** Loads the program, and says in one sentence when there are too few file descriptors for its files. */
try {
  await import("./cli/program.js");
} catch (thrown) {
  const { code = "", message } = thrown as NodeJS.ErrnoException;
  if (!["EMFILE", "ENFILE"].includes(code)) throw thrown;
  process.stderr.write(`function-wasm: cannot start the sandbox: ${message}\n`);
  process.exit(1);
}
