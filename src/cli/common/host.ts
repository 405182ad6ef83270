import type { createModuleChecker } from "../../engine/index.js";
import type { RuntimeHost } from "../../runtime/create.js";

/** What the module commands take from the process. */
export interface ModuleHost extends RuntimeHost {
  readonly createModuleChecker: typeof createModuleChecker;
  readonly stdin?: () => AsyncIterable<Uint8Array>;
}
