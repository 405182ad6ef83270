#!/usr/bin/env node

// Without a listener, SIGUSR1 opens Node's debugger, through which any process in the pod can run code.
const nodeFlags = [...process.execArgv, process.env["NODE_OPTIONS"] ?? ""];
if (!nodeFlags.some((flag) => flag.includes("--inspect")))
  process.on("SIGUSR1", () => undefined);

// npm only warns about `engines`, and the libraries would fail with an unrelated error.
if (Number.parseInt(process.versions.node) < 26) {
  process.stderr.write(
    `function-wasm: Node is too old: expected 26 or newer, found ${process.versions.node}\n`,
  );
  process.exit(2);
}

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
