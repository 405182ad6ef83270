/** The cache file names on which the loader, the engine and the sweeper must agree. */
import { createHash } from "node:crypto";

import type { Digest, ModuleHandle } from "../common/ports.js";

/** The suffix of incremental compilation caches. */
export const INCREMENTAL_SUFFIX = ".incremental";

export function fileNameOf(digest: Digest): string {
  return digest.replace(":", "-");
}

/** Identifies the modules of one repository, or all local files. It takes the place of a digest. */
export function scopeId({
  repository = "",
}: Pick<ModuleHandle, "repository">): string {
  return createHash("sha256").update(repository).digest("hex");
}
