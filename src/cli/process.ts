import { unwatchFile, watchFile } from "node:fs";

import { createPolicyEngine } from "../admission/index.js";
import type { ModuleHost } from "./common/host.js";
import { printOnce } from "./common/print-once.js";
import type { ServeHost } from "./serve.js";
import type { Environment } from "../config/config.js";
import { createEgress } from "../egress/index.js";
import {
  createEngine,
  createModuleChecker,
  exitProcess,
  tuneGarbageCollector,
} from "../engine/index.js";
import { createLogger, openLogOutput } from "../function/index.js";
import type { createSighupHandlers } from "./sighup.js";
import type { Clock } from "../common/ports.js";
import { warningText } from "./common/diagnostics.js";

/** The process state that every command receives. */
export interface ProcessContext {
  readonly env: Environment;
  readonly clock: Clock;
  readonly hangUps: ReturnType<typeof createSighupHandlers>;
}

/** Creates the process dependencies of the commands that use the server's runtime. */
export function createHost({
  clock,
  env,
  hangUps,
}: ProcessContext): ServeHost & ModuleHost {
  return {
    env,
    clock,
    createEngine,
    createModuleChecker,
    createEgress,
    createPolicyEngine: () =>
      createPolicyEngine({ monotonicMs: () => clock.monotonicMs() }),
    warn: printOnce((message) => {
      process.stderr.write(`function-wasm: ${warningText(message)}\n`);
    }),
    createLogger(debug) {
      const output = openLogOutput(process.stderr.fd, ({ lines, errno }) => {
        logger.warn({ lines, reason: errno }, "log lines were dropped");
      });
      process.on("exit", () => {
        output.end();
      });
      const logger = createLogger({ debug, destination: output }, clock);
      return logger;
    },
    onTermination(listener) {
      process.on("SIGTERM", listener);
      process.on("SIGINT", listener);
    },
    ...hangUps,
    // Polls the file, so it detects the symlink swap of a Kubernetes volume and works on any file
    // system.
    watchFile(file, listener) {
      watchFile(file, { interval: 1_000, persistent: false }, listener);
      return () => unwatchFile(file, listener);
    },
    tuneGarbageCollector,
    exit: exitProcess,
  };
}
