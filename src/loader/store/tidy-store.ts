import { lstatSync, readdirSync, rmSync } from "node:fs";
import path from "node:path";
import type { Logger } from "../../common/ports.js";
import { errnoOf } from "../../common/errors.js";
import { isLeftover } from "../../util/atomic-file.js";

const MAX_UNUSED_MS = 90 * 86_400_000;

/**
 * Removes what a killed process left in a store's directory, and records that nobody used for 90 days; what
 * cannot be removed stays. Never throws.
 * @param records the names of such records; null = none is ever too old
 */
export function tidyStore(
  directory: string,
  records: RegExp | null,
  nowMs: number,
  logger: Logger,
): void {
  const isUseless = (name: string, mtimeMs: number) =>
    isLeftover(name, mtimeMs, nowMs) ||
    (records?.test(name) === true && nowMs - mtimeMs > MAX_UNUSED_MS);
  try {
    for (const name of readdirSync(directory)) {
      const filePath = path.join(directory, name);
      const stats = lstatSync(filePath, { throwIfNoEntry: false });
      if (stats === undefined || stats.isDirectory()) continue;
      // By force: another process may have removed it meanwhile.
      if (isUseless(name, stats.mtimeMs)) rmSync(filePath, { force: true });
    }
  } catch (error) {
    logger.debug(
      { directory, reason: errnoOf(error) },
      "cannot remove what is no longer needed from the cache",
    );
  }
}
