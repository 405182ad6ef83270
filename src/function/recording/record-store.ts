import { createHash } from "node:crypto";
import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  readdirSync,
  rmSync,
} from "node:fs";
import path from "node:path";

import { makePrivateDirs } from "../../util/private-dirs.js";
import { isLeftover, writeFileAtomicSync } from "../../util/atomic-file.js";

/** The files of recorded requests in a directory that other processes may write to, too. */
export interface RecordStore {
  /**
   * Writes the file of a module and a composite resource, whole or not at all; the oldest ones make room for
   * it. Throws what the operating system says.
   * @param nowMs unix time
   */
  write(module: string, resource: string, content: string, nowMs: number): void;
}

export interface RecordStoreOptions {
  /** Absolute. */
  readonly dir: string;
  /** Files of one module. */
  readonly maxPerModule: number;
  /** What all files may take of the disk. */
  readonly maxBytes: number;
}

const RECORD_NAME = /^[0-9a-f]{16}-[0-9a-f]{32}\.json$/u;
/** How late it is seen what others wrote and removed. */
const LOOK_EVERY_MS = 30_000;
const BLOCK_BYTES = 4_096;

/** A store that has not looked at its directory yet. */
export function createRecordStore(options: RecordStoreOptions): RecordStore {
  const { dir, maxPerModule, maxBytes } = options;
  /** What each takes of the disk, the oldest first. */
  let files = new Map<string, number>();
  let lookedAtMs = -Infinity;

  function look(nowMs: number): void {
    openRecordDir(dir);
    const found = readdirSync(dir).flatMap((name) => {
      const stats = lstatSync(path.join(dir, name), { throwIfNoEntry: false });
      return stats?.isFile() === true ? [{ name, stats }] : [];
    });
    for (const { name, stats } of found)
      if (isLeftover(name, stats.mtimeMs, nowMs)) remove(name);
    files = new Map(
      found
        .filter(({ name }) => RECORD_NAME.test(name))
        .sort((a, b) => a.stats.mtimeMs - b.stats.mtimeMs)
        .map(({ name, stats }) => [name, onDisk(stats.size)]),
    );
    lookedAtMs = nowMs;
  }

  function remove(name: string): void {
    rmSync(path.join(dir, name), { force: true });
    files.delete(name);
  }

  /** Removes files until one more of a module is within the bounds. */
  function makeRoom(module: string, bytes: number): void {
    const isOfModule = (name: string) => name.startsWith(module);
    let ofModule = [...files.keys()].filter(isOfModule).length + 1;
    let allBytes = [...files.values()].reduce((sum, one) => sum + one, bytes);
    for (const [name, size] of files) {
      if (allBytes <= maxBytes && ofModule <= maxPerModule) return;
      if (allBytes <= maxBytes && !isOfModule(name)) continue;
      remove(name);
      allBytes -= size;
      if (isOfModule(name)) ofModule -= 1;
    }
  }

  return {
    write(module, resource, content, nowMs) {
      if (nowMs - lookedAtMs > LOOK_EVERY_MS || !existsSync(dir)) look(nowMs);
      const moduleHash = hashOf(module, 16);
      // Who writes a composite resource chooses its name, and what is in it.
      const name = `${moduleHash}-${hashOf(resource, 32)}.json`;
      const bytes = onDisk(Buffer.byteLength(content));
      files.delete(name);
      makeRoom(moduleHash, bytes);
      try {
        writeFileAtomicSync(path.join(dir, name), content, { fsync: "none" });
      } catch (error) {
        // The directory may be another one when it works again.
        lookedAtMs = -Infinity;
        throw error;
      }
      files.set(name, bytes);
    },
  };
}

/** Makes the directory where it is missing, closed to others. Throws what the operating system says. */
export function openRecordDir(dir: string): void {
  makePrivateDirs(dir);
  accessSync(dir, constants.W_OK | constants.X_OK);
}

function hashOf(text: string, digits: number): string {
  return createHash("sha256").update(text).digest("hex").slice(0, digits);
}

function onDisk(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}
