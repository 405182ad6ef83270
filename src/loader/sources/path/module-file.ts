import type { BigIntStats } from "node:fs";
import { lstat, realpath } from "node:fs/promises";
import { errnoOf, escaped } from "../../../common/errors.js";
import type { ModuleFile, RequestScope } from "../../../common/ports.js";
import { LoaderError, type LoaderErrorCode } from "../../error.js";
import { formatQuantity } from "../../../util/formats/quantity.js";
import { hashFile } from "../../store/hash-file.js";

const MAX_SHOWN_CHARS = 1_000;

/**
 * Checks a module file's type and size without reading it.
 * @throws LoaderError module-not-found, module-not-regular, module-empty, module-too-large,
 * module-unreadable
 */
export async function statModuleFile(
  location: string,
  maxModuleBytes: number,
): Promise<{ readonly filePath: string; readonly stats: BigIntStats }> {
  const refuse = refusalOf(location);
  const throwFileError = (cause: unknown): never => {
    const errno = errnoOf(cause);
    throw errno === "ENOENT" || errno === "ENOTDIR"
      ? refuse("module-not-found", "no such file", cause)
      : refuse(
          "module-unreadable",
          `the file cannot be read (${errno})`,
          cause,
        );
  };
  const filePath = await realpath(location).catch(throwFileError);
  const stats = await lstat(filePath, { bigint: true }).catch(throwFileError);
  if (!stats.isFile())
    throw refuse("module-not-regular", "expected a regular file");
  if (stats.size === 0n) throw refuse("module-empty", "the file is empty");
  if (stats.size > maxModuleBytes) {
    throw refuse(
      "module-too-large",
      `the file has ${String(stats.size)} bytes, --max-module-size allows ${formatQuantity(maxModuleBytes)}`,
    );
  }
  return { filePath, stats };
}

/**
 * Hashes a module file named on the command line. Any path is allowed, and symbolic links are
 * followed.
 * @throws LoaderError as {@link statModuleFile}; module-changed, resolve-cancelled
 */
export async function findModuleFile(
  location: string,
  maxModuleBytes: number,
  scope: RequestScope,
): Promise<ModuleFile> {
  const { filePath, stats } = await statModuleFile(location, maxModuleBytes);
  const hashed = await hashFile(filePath, stats, scope.signal);
  if (hashed.kind === "refused")
    throw refusalOf(location)(hashed.code, hashed.reason, hashed.cause);
  const sizeBytes = Number(stats.size);
  const description = describe(location);
  return { digest: hashed.digest, filePath, sizeBytes, description };
}

function refusalOf(location: string) {
  return (code: LoaderErrorCode, reason: string, cause?: unknown) =>
    new LoaderError(code, `module ${describe(location)}: ${reason}`, { cause });
}

function describe(location: string): string {
  return escaped(location, MAX_SHOWN_CHARS);
}
