import { unwatchFile, watchFile } from "node:fs";

import { createPolicyEngine } from "../admission/index.js";
import type { ModuleHost } from "./common/host.js";
import type { ServeHost } from "./serve.js";
import type { Environment } from "../config/config.js";
import { createEgress } from "../egress/index.js";
import {
  createEngine,
  createModuleChecker,
  exitProcess,
  returnMemory,
  tuneGarbageCollector,
} from "../engine/index.js";
import { createLogger, openLogOutput } from "../function/index.js";
import type { createHangUps } from "./sighup.js";
import type { Clock } from "../common/ports.js";

/** What every command begins with. */
export interface Start {
  readonly env: Environment;
  readonly clock: Clock;
  readonly hangUps: ReturnType<typeof createHangUps>;
}

/** The outside world, for the commands that serve or judge as the server does. */
export function createHost({
  clock,
  env,
  hangUps,
}: Start): ServeHost & ModuleHost {
  return {
    env,
    clock,
    createEngine,
    createModuleChecker,
    createEgress,
    createPolicyEngine: () =>
      createPolicyEngine({ monotonicMs: () => clock.monotonicMs() }),
    createLogger(debug) {
      const output = openLogOutput(process.stderr.fd, ({ lines, errno }) => {
        logger.warn({ lines, reason: errno }, "lines of the log were lost");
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
    // Looks at the file itself, so it sees the swapped links of a Kubernetes volume, and any file system.
    watchFile(file, listener) {
      watchFile(file, { interval: 1_000, persistent: false }, listener);
      return () => unwatchFile(file, listener);
    },
    returnMemory,
    tuneGarbageCollector,
    exit: exitProcess,
  };
}
