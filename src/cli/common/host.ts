import type { createModuleChecker } from "../../engine/index.js";
import type { RuntimeHost } from "../../runtime/create.js";

/** Injectable dependencies of the `module` commands. */
export interface ModuleHost extends RuntimeHost {
  readonly createModuleChecker: typeof createModuleChecker;
}
