/** The file names of incremental compilation caches, which the engine writes and the sweeper evicts. */
import { createHash } from "node:crypto";

import type { ModuleHandle } from "../common/ports.js";

export const INCREMENTAL_SUFFIX = ".incremental";

/** Identifies the modules of one repository, or all local files. It takes the place of a digest. */
export function scopeId({
  repository = "",
}: Pick<ModuleHandle, "repository">): string {
  return createHash("sha256").update(repository).digest("hex");
}
