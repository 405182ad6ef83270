import { lstatSync, readdirSync, rmSync } from "node:fs";
import path from "node:path";
import type { Logger } from "../../common/ports.js";
import { errnoOf } from "../../common/errors.js";
import { isLeftover } from "../../util/atomic-file.js";

const MAX_UNUSED_MS = 90 * 86_400_000;

/**
 * Removes leftover temporary files and records unused for 90 days from a store's directory. Files
 * that cannot be removed are kept. Never throws.
 * @param records matches the names of records that expire; null if none do
 */
export function tidyStore(
  directory: string,
  records: RegExp | null,
  nowMs: number,
  logger: Logger,
): void {
  const isExpired = (name: string, mtimeMs: number) =>
    isLeftover(name, mtimeMs, nowMs) ||
    (records?.test(name) === true && nowMs - mtimeMs > MAX_UNUSED_MS);
  try {
    for (const name of readdirSync(directory)) {
      const filePath = path.join(directory, name);
      const stats = lstatSync(filePath, { throwIfNoEntry: false });
      if (stats === undefined || stats.isDirectory()) continue;
      // `force`, because another process may have removed the file already.
      if (isExpired(name, stats.mtimeMs)) rmSync(filePath, { force: true });
    }
  } catch (error) {
    logger.debug(
      { directory, reason: errnoOf(error) },
      "cannot remove expired cache files",
    );
  }
}
