/**
 * Holds the files of a cache directory while that is not writable, and moves them back afterwards.
 *
 * The fallback is under the system's temporary directory, and its name derives from the cache
 * directory. Processes that share a cache therefore share one fallback and its size limit, and a
 * restarted process takes over the files of a killed one.
 */
import { createHash } from "node:crypto";
import { createReadStream, lstatSync, mkdirSync, mkdtempSync } from "node:fs";
import { lstat, readdir, rm, rmdir, statfs, utimes } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";

import { errnoOf } from "../common/errors.js";
import type { Clock } from "../common/ports.js";
import {
  createTemporaryFile,
  isLeftover,
  isTemporary,
  temporaryName,
} from "./atomic-file.js";

const RETRY_INTERVAL_MS = 60_000;
/** A file outlives its copy to the cache by this time, because a queued compile may have its path. */
const REMOVAL_DELAY_MS = 600_000;
const PRIVATE_MODE = 0o700;
const OTHERS_MODE_BITS = 0o077;

export interface FallbackOptions {
  /** The absolute path of the cache directory. */
  readonly directory: string;
  /** Part of the fallback's name. */
  readonly kind: string;
  /** Only the files of a single digest can exceed it. */
  readonly maxBytes: number;
  /** Whether the fallback has a random name, so that no files of another process are taken over. */
  readonly isExclusive?: boolean;
  /** Called when writes start going to the fallback. */
  readonly onFirstUse: (fallback: string, reason: string) => void;
}

export interface FallbackDirectory {
  /** The cache directory, followed by the fallback if that exists. */
  directories(): readonly string[];
  /** Why new files must currently go to the fallback, or null if they belong in the cache. */
  failure(): string | null;
  /** Records a failed write to the cache directory, which is then avoided for a minute. */
  recordFailure(reason: string): void;
  /** Returns the fallback's path, and creates it if necessary. Throws system errors. */
  open(): string;
  /** A unique path beside the fallback, for a directory that is removed if it is abandoned. */
  scratchPath(): string;
  /** Reports a new file. If it is in the fallback, evicts the oldest of other digests. Never rejects. */
  added(filePath: string): Promise<void>;
  /** Reports a read, so that a file in the fallback is evicted last. Never rejects. */
  used(filePath: string): Promise<void>;
  /** Moves this process's files to the cache if possible, and otherwise removes them. Never rejects. */
  close(): Promise<void>;
}

interface Entry {
  readonly name: string;
  readonly path: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
}

export function createFallbackDirectory(
  { directory, kind, maxBytes, isExclusive, onFirstUse }: FallbackOptions,
  clock: Clock,
): FallbackDirectory {
  const id = createHash("sha256")
    .update(`${process.geteuid?.() ?? ""} ${directory}`)
    .digest("hex");
  const sharedName = `function-wasm-${kind}-${id.slice(0, 16)}`;
  const ownName = isExclusive ? sharedName + temporaryName() : sharedName;
  let privatePath: string | null = null;
  const currentPath = () => privatePath ?? join(tmpdir(), ownName);
  let lastFailure = { reason: "", untilMs: -Infinity };
  let isReported = false;
  let isRestoring = false;
  const ownPaths = new Set<string>();
  const copiedAtMs = new Map<string, number>();
  const timer = setInterval(() => void restoreAll(), RETRY_INTERVAL_MS).unref();

  return {
    directories: () =>
      isPrivate(currentPath()) ? [directory, currentPath()] : [directory],
    failure: () =>
      clock.monotonicMs() < lastFailure.untilMs ? lastFailure.reason : null,
    recordFailure: (reason) => avoidCache(reason, RETRY_INTERVAL_MS),
    open() {
      try {
        mkdirSync(currentPath(), { mode: PRIVATE_MODE });
      } catch (thrown) {
        if (errnoOf(thrown) !== "EEXIST") throw thrown;
      }
      // The name is predictable, so another user may have taken it.
      if (!isPrivate(currentPath()))
        privatePath = mkdtempSync(join(tmpdir(), `${sharedName}-`));
      if (!isReported) onFirstUse(currentPath(), lastFailure.reason);
      isReported = true;
      return currentPath();
    },
    scratchPath: () => join(tmpdir(), sharedName + temporaryName()),
    async added(filePath) {
      if (dirname(filePath) !== currentPath()) return;
      ownPaths.add(filePath);
      copiedAtMs.delete(filePath);
      const files = await oldestFirst();
      let totalBytes = files.reduce((sum, file) => sum + file.sizeBytes, 0);
      for (const { name, path, sizeBytes } of files) {
        if (totalBytes <= maxBytes) break;
        if (digestOf(path) === digestOf(filePath) || isTemporary(name))
          continue;
        await remove(path);
        totalBytes -= sizeBytes;
      }
    },
    async used(filePath) {
      const now = new Date(clock.nowMs());
      if (dirname(filePath) === currentPath())
        await utimes(filePath, now, now).catch(() => undefined);
    },
    async close() {
      clearInterval(timer);
      if (!isPrivate(currentPath())) return;
      for (const file of await oldestFirst())
        if (ownPaths.has(file.path) && !isTemporary(file.name))
          await restore(file);
      for (const path of ownPaths) await remove(path);
      // This fails if another process has files there.
      await rmdir(currentPath()).catch(() => undefined);
    },
  };

  function avoidCache(reason: string, durationMs: number): void {
    lastFailure = { reason, untilMs: clock.monotonicMs() + durationMs };
  }

  async function oldestFirst(): Promise<Entry[]> {
    if (!isPrivate(currentPath())) return [];
    const files = await entriesOf(currentPath());
    return files.sort((a, b) => a.mtimeMs - b.mtimeMs);
  }

  /** Moves files back to the cache, and removes the partial files of killed processes. */
  async function restoreAll(): Promise<void> {
    if (isRestoring) return;
    isRestoring = true;
    const files = await oldestFirst();
    if (files.length === 0) isReported = false;
    const scratch = await entriesOf(tmpdir(), sharedName);
    for (const { name, path, mtimeMs } of [...files, ...scratch])
      if (
        name !== ownName &&
        isLeftover(name.replace(sharedName, ""), mtimeMs, clock.nowMs())
      )
        await remove(path);
    for (const file of files) if (!isTemporary(file.name)) await restore(file);
    isRestoring = false;
  }

  async function restore(file: Entry): Promise<void> {
    const atMs = copiedAtMs.get(file.path);
    if (atMs !== undefined) {
      if (clock.monotonicMs() - atMs >= REMOVAL_DELAY_MS)
        await remove(file.path);
      return;
    }
    const reason = await copyInto(directory, file).catch(errnoOf);
    if (reason === null) copiedAtMs.set(file.path, clock.monotonicMs());
    // ENOENT means that the file was evicted. Other failures apply until after the next attempt.
    else if (reason !== "ENOENT") avoidCache(reason, 2 * RETRY_INTERVAL_MS);
  }

  async function remove(path: string): Promise<void> {
    ownPaths.delete(path);
    copiedAtMs.delete(path);
    await rm(path, { recursive: true, force: true }).catch(() => undefined);
  }
}

/** A file's name is a digest, followed by any suffixes. */
function digestOf(path: string): string | undefined {
  return basename(path).split(".")[0];
}

/**
 * Copies a file atomically, unless the cache has a newer one or the attempt would only fill the
 * volume. Throws system errors.
 */
async function copyInto(
  directory: string,
  { name, path, sizeBytes, mtimeMs }: Entry,
): Promise<"ENOSPC" | null> {
  const target = join(directory, name);
  const shouldPublish = async () => (await writtenAtMs(target)) <= mtimeMs;
  if (!(await shouldPublish())) return null;
  const { bavail, blocks, bsize } = await statfs(directory);
  // Some file systems report no size.
  if (blocks > 0 && bavail * bsize < sizeBytes) return "ENOSPC";
  const copy = await createTemporaryFile(directory, { shouldPublish });
  try {
    for await (const chunk of createReadStream(path))
      await copy.append(chunk as Buffer);
    await copy.publish(target);
    return null;
  } finally {
    await copy.discard();
  }
}

/** Prefers the creation time, because the sweeper sets a cache file's mtime to its last use. */
async function writtenAtMs(path: string): Promise<number> {
  const stats = await lstat(path).catch(() => null);
  return stats?.isFile() ? stats.birthtimeMs || stats.mtimeMs : -Infinity;
}

/** Lists this user's entries whose names start with `prefix`. Never rejects. */
async function entriesOf(directory: string, prefix = ""): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (const name of await readdir(directory).catch(() => [])) {
    if (!name.startsWith(prefix)) continue;
    const path = join(directory, name);
    const stats = await lstat(path).catch(() => null);
    if (stats !== null && stats.uid === process.geteuid?.())
      entries.push({
        name,
        path,
        sizeBytes: stats.size,
        mtimeMs: stats.mtimeMs,
      });
  }
  return entries;
}

function isPrivate(path: string): boolean {
  try {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    return (
      stats?.isDirectory() === true &&
      stats.uid === process.geteuid?.() &&
      (stats.mode & OTHERS_MODE_BITS) === 0
    );
  } catch {
    return false;
  }
}
