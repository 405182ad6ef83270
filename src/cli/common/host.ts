import type { createModuleChecker } from "../../engine/index.js";
import type { RuntimeHost } from "../../runtime/create.js";

/** Injectable dependencies of the `module` commands, such as stdin. */
export interface ModuleHost extends RuntimeHost {
  readonly createModuleChecker: typeof createModuleChecker;
  readonly stdin?: () => AsyncIterable<Uint8Array>;
}
