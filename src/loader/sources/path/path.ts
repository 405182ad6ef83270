import { type BigIntStats, lstatSync, realpathSync } from "node:fs";
import path from "node:path";
import { errnoOf, escaped } from "../../../common/errors.js";
import type { Clock, ModuleFile, RequestScope } from "../../../common/ports.js";
import { createDigestCache } from "./digest-cache.js";
import { LoaderError, type LoaderErrorCode } from "../../error.js";
import { formatQuantity } from "../../../util/formats/quantity.js";
import { createPathCache } from "./path-cache.js";
import type { FileDigests } from "../../store/file-digests.js";

export interface PathOptions {
  /** The local base directory. If null, every path is refused. */
  readonly moduleDir: string | null;
  readonly maxBytes: number;
  /** The label that precedes the path in error messages. */
  readonly subject: "module Path" | "module.manifestPath";
  /** Called when a file was hashed, not for cache hits. */
  readonly onHashed?: (seconds: number) => void;
  /** Digests persisted across restarts; none by default. */
  readonly digestStore?: FileDigests;
}

/** Resolves files under --module-dir. */
export interface PathSource {
  /** Synchronous fast path: the cached result of `resolve`, or undefined on a cache miss. */
  getCached(wantedPath: string): ModuleFile | undefined;
  /**
   * Resolves `wantedPath` under --module-dir. A relative path starts there; an absolute path must
   * begin with --module-dir exactly as configured. Symbolic links are allowed, because Kubernetes
   * volumes use them, but must not point outside the directory.
   * @throws LoaderError
   */
  resolve(wantedPath: string, scope: RequestScope): Promise<ModuleFile>;
}

/** Creates a path source that caches resolved paths and digests. */
export function createPathSource(
  options: PathOptions,
  clock: Clock,
): PathSource {
  const digests = createDigestCache(
    clock,
    options.onHashed ?? (() => undefined),
    options.digestStore,
  );
  const pathCache = createPathCache(clock);
  // The file system calls are deliberately synchronous. They hit the kernel's cache in a few µs;
  // Node's thread pool would make them ten times slower on every request.
  return {
    getCached: (wantedPath) => pathCache.get(wantedPath),
    async resolve(wantedPath, scope) {
      const cached = pathCache.get(wantedPath);
      if (cached !== undefined) return cached;
      const refuse: Refuse = (code, reason, cause) =>
        new LoaderError(
          code,
          `cannot resolve module: ${options.subject} ${escaped(wantedPath)}: ${reason}`,
          { cause },
        );
      const wanted = joinUnderModuleDir(wantedPath, options.moduleDir, refuse);
      const filePath = followLinks(wanted, refuse);
      const stats = checkFile(filePath, options, refuse);
      const hashed = await digests.digestOf(filePath, stats, scope);
      if (hashed.kind === "refused")
        throw refuse(hashed.code, hashed.reason, hashed.cause);
      const found: ModuleFile = {
        digest: hashed.digest,
        filePath,
        sizeBytes: Number(stats.size),
        description: `Path ${escaped(wantedPath)}`,
      };
      if (digests.has(stats))
        pathCache.set(wantedPath, wanted.file, stats, found);
      return found;
    },
  };
}

/** Creates a LoaderError for the requested file from an error code and a reason. */
type Refuse = (
  code: LoaderErrorCode,
  reason: string,
  cause?: unknown,
) => LoaderError;

interface RequestedPath {
  readonly moduleDir: string;
  readonly file: string;
}

/** A purely lexical check, so that no path outside --module-dir is ever accessed. */
function joinUnderModuleDir(
  wantedPath: string,
  dir: string | null,
  refuse: Refuse,
): RequestedPath {
  if (dir === null)
    throw refuse("module-dir-unset", "the runtime has no --module-dir");
  if (wantedPath === "") throw refuse("path-invalid", "the path is empty");
  if (wantedPath.includes("\0"))
    throw refuse("path-invalid", "the path holds a NUL character");
  const moduleDir = path.resolve(dir);
  const file = path.resolve(moduleDir, wantedPath);
  if (!isInside(moduleDir, file)) {
    throw refuse(
      "path-outside-module-dir",
      "the path leads out of --module-dir",
    );
  }
  return { moduleDir, file };
}

/**
 * Resolves --module-dir on every call, because it may be a symbolic link that a new release
 * retargets.
 */
function followLinks(wanted: RequestedPath, refuse: Refuse): string {
  const moduleDir = attempt(
    () => realpathSync.native(wanted.moduleDir),
    (errno, cause) =>
      refuse(
        "module-dir-unreadable",
        `--module-dir cannot be read (${errno})`,
        cause,
      ),
  );
  const file = attempt(
    () => realpathSync.native(wanted.file),
    (errno, cause) => fileError(errno, cause, refuse),
  );
  if (isInside(moduleDir, file)) return file;
  throw refuse(
    "path-outside-module-dir",
    "a symbolic link leads out of --module-dir",
  );
}

/** Uses `lstat`, so that a FIFO or device is refused without being opened. */
function checkFile(
  filePath: string,
  { maxBytes, subject }: PathOptions,
  refuse: Refuse,
): BigIntStats {
  const stats = attempt(
    () => lstatSync(filePath, { bigint: true }),
    (errno, cause) => fileError(errno, cause, refuse),
  );
  if (!stats.isFile()) {
    throw refuse(
      "module-not-regular",
      `expected a regular file, got ${kindOf(stats)}`,
    );
  }
  if (stats.size === 0n) throw refuse("module-empty", "the file is empty");
  if (stats.size > maxBytes) {
    throw refuse(
      "module-too-large",
      subject === "module Path"
        ? `the file has ${String(stats.size)} bytes, --max-module-size allows ${formatQuantity(maxBytes)}`
        : `the file has ${String(stats.size)} bytes, a module manifest may have ${String(maxBytes)}`,
    );
  }
  return stats;
}

function attempt<T>(
  call: () => T,
  toError: (errno: string, cause: unknown) => LoaderError,
): T {
  try {
    return call();
  } catch (cause) {
    throw toError(errnoOf(cause), cause);
  }
}

function fileError(errno: string, cause: unknown, refuse: Refuse): LoaderError {
  switch (errno) {
    case "ENOENT":
    case "ENOTDIR":
      return refuse(
        "module-not-found",
        "no such file under --module-dir",
        cause,
      );
    case "ENAMETOOLONG":
      return refuse("path-invalid", "the path is too long", cause);
    default:
      return refuse(
        "module-unreadable",
        `the file cannot be read (${errno})`,
        cause,
      );
  }
}

function isInside(dir: string, file: string): boolean {
  const relative = path.relative(dir, file);
  return relative !== ".." && !relative.startsWith(`..${path.sep}`);
}

function kindOf(stats: BigIntStats): string {
  if (stats.isDirectory()) return "a directory";
  if (stats.isFIFO()) return "a FIFO";
  if (stats.isSocket()) return "a socket";
  if (stats.isSymbolicLink()) return "a symbolic link";
  return "a device";
}
