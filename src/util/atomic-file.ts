/** Atomic writes: content goes to a temporary file in the target's directory, which then gets the final name. */
import { randomBytes } from "node:crypto";
import {
  closeSync,
  constants,
  fsyncSync,
  linkSync,
  lstatSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { link, open, rename, rm } from "node:fs/promises";
import path from "node:path";

import { errnoOf } from "../common/errors.js";
import type { Logger } from "../common/ports.js";

/** The last completed step of a write; tests pause there. */
export type WriteStep = "created" | "written" | "synced" | "renamed";
export type OnStep = (step: WriteStep) => void | Promise<void>;

export interface WriteOptions {
  /** Permissions before the umask; 0600 by default. */
  readonly mode?: number;
  /** Fail with EEXIST instead of replacing an existing file. */
  readonly exclusive?: boolean;
  /**
   * By default the content is flushed before it is published, and the directory afterwards if
   * possible. `strict` fails if the directory cannot be flushed; `none` flushes nothing.
   */
  readonly fsync?: "none" | "strict";
  /** Called just before the file gets its final name. Returning false cancels the write. */
  readonly shouldPublish?: () => Promise<boolean>;
  readonly onStep?: OnStep | undefined;
}

export interface TemporaryFile {
  append(chunk: Uint8Array): Promise<void>;
  /** Sets exact permissions, ignoring the umask. */
  chmod(mode: number): Promise<void>;
  /** Flushes and closes the file. `publish` does this if the caller has not. */
  finish(): Promise<void>;
  /**
   * Gives the file its final path in the same directory. Returns false if `shouldPublish` cancelled
   * the write.
   */
  publish(filePath: string): Promise<boolean>;
  /** Removes the temporary file. Call it whether or not the file was published. Never rejects. */
  discard(): Promise<void>;
}

/** Cache sweepers, including those of other versions, recognise temporary files by this prefix. */
const PREFIX = ".tmp-";
/**
 * The minimum age of an abandoned temporary file. Another process may still be writing to a newer
 * one.
 */
const LEFTOVER_AGE_MS = 3_600_000;
const PRIVATE_MODE = 0o600;
const OPEN_FLAGS =
  constants.O_WRONLY |
  constants.O_CREAT |
  constants.O_EXCL |
  constants.O_NOFOLLOW;

/** Creates an empty temporary file, for content that is streamed. Throws system errors. */
export async function createTemporaryFile(
  directory: string,
  options: WriteOptions = {},
): Promise<TemporaryFile> {
  const { exclusive = false, fsync, mode = PRIVATE_MODE, onStep } = options;
  const temporaryPath = path.join(directory, temporaryName());
  const handle = await open(temporaryPath, OPEN_FLAGS, mode);
  let isFinished = false;
  let isRenamed = false;
  await onStep?.("created");

  async function finish(): Promise<void> {
    if (isFinished) return;
    await onStep?.("written");
    if (fsync !== "none") await handle.sync();
    await handle.close();
    isFinished = true;
    await onStep?.("synced");
  }

  return {
    // Unlike write(), writeFile() writes the whole chunk, from the current position.
    append: (chunk) => handle.writeFile(chunk),
    chmod: (exactMode) => handle.chmod(exactMode),
    finish,
    async publish(filePath) {
      await finish();
      if ((await options.shouldPublish?.()) === false) return false;
      await (exclusive ? link : rename)(temporaryPath, filePath);
      isRenamed = !exclusive;
      await onStep?.("renamed");
      if (fsync === "strict") await syncDirectory(directory);
      else if (fsync !== "none") await syncDirectory(directory).catch(ignore);
      return true;
    },
    async discard() {
      await handle.close().catch(ignore);
      if (!isRenamed) await rm(temporaryPath, { force: true }).catch(ignore);
    },
  };
}

/**
 * Writes a file atomically. Returns false if `shouldPublish` cancelled the write. Throws system
 * errors.
 */
export async function writeFileAtomic(
  filePath: string,
  content: string | Uint8Array,
  options?: WriteOptions,
): Promise<boolean> {
  const file = await createTemporaryFile(path.dirname(filePath), options);
  try {
    await file.append(
      typeof content === "string" ? Buffer.from(content) : content,
    );
    return await file.publish(filePath);
  } finally {
    await file.discard();
  }
}

/**
 * Blocking {@link writeFileAtomic} with mode 0600. It never flushes the directory. With `fsync: "none"`
 * it removes the old file first, because ext4 flushes on a replacing rename, which is ten times slower.
 */
export function writeFileAtomicSync(
  filePath: string,
  content: string | Uint8Array,
  options: { readonly exclusive?: boolean; readonly fsync?: "none" },
): void {
  const temporaryPath = path.join(path.dirname(filePath), temporaryName());
  const file = openSync(temporaryPath, OPEN_FLAGS, PRIVATE_MODE);
  try {
    try {
      writeFileSync(file, content);
      if (options.fsync !== "none") fsyncSync(file);
    } finally {
      closeSync(file);
    }
    if (options.exclusive === true) return linkSync(temporaryPath, filePath);
    if (options.fsync === "none") rmSync(filePath, { force: true });
    renameSync(temporaryPath, filePath);
  } finally {
    rmSync(temporaryPath, { force: true });
  }
}

/** A unique name for a temporary file. */
export function temporaryName(): string {
  return PREFIX + randomBytes(12).toString("hex");
}

export function isTemporary(name: string): boolean {
  return name.startsWith(PREFIX);
}

/** Whether a file is a temporary file that a killed process left behind. */
export function isLeftover(
  name: string,
  mtimeMs: number,
  nowMs: number,
): boolean {
  return isTemporary(name) && nowMs - mtimeMs > LEFTOVER_AGE_MS;
}

/** Removes the temporary files that earlier processes have left. Never throws. */
export function removeLeftovers(
  directory: string,
  nowMs: number,
  logger: Logger,
): void {
  try {
    for (const name of readdirSync(directory).filter(isTemporary)) {
      const filePath = path.join(directory, name);
      const stats = lstatSync(filePath, { throwIfNoEntry: false });
      if (stats === undefined || stats.isDirectory()) continue;
      // `force`, because another process may have removed the file already.
      if (isLeftover(name, stats.mtimeMs, nowMs))
        rmSync(filePath, { force: true });
    }
  } catch (error) {
    logger.debug(
      { directory, reason: errnoOf(error) },
      "cannot remove leftover temporary files",
    );
  }
}

async function syncDirectory(directory: string): Promise<void> {
  const flags = constants.O_RDONLY | constants.O_DIRECTORY;
  const handle = await open(directory, flags);
  await handle.sync().finally(() => handle.close());
}

function ignore(): void {
  // Best effort.
}
