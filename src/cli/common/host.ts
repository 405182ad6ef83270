import type { Environment } from "../../config/config.js";
import type { createEngine, createModuleChecker } from "../../engine/index.js";
import type { Clock } from "../../common/ports.js";

/** The outside world, as far as the module commands need it. */
export interface ModuleHost {
  readonly env: Environment;
  readonly clock: Clock;
  readonly createEngine: typeof createEngine;
  readonly createModuleChecker: typeof createModuleChecker;
}
