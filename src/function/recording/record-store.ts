import { createHash } from "node:crypto";
import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
} from "node:fs";
import path from "node:path";

import type { JsonValue } from "@bufbuild/protobuf";

import { makePrivateDirs } from "../../util/private-dirs.js";
import { isLeftover, writeFileAtomicSync } from "../../util/atomic-file.js";
import {
  GAP_FILE,
  GAP_LIFETIME_MS,
  headerOf,
  parseRecordedRequest,
  type RequestHeader,
} from "./format.js";

/** The files of recorded requests in a directory that other processes may write to, too. */
export interface RecordStore {
  /**
   * Writes a request atomically. It replaces the earlier request of its step, and those of its composite
   * resource's earlier generations. Throws system errors.
   * @param onEvicted is called for each request that was deleted to make room, the oldest first
   */
  write(
    header: RequestHeader,
    content: string,
    onEvicted: (evicted: RequestHeader) => void,
  ): void;
}

export interface RecordStoreOptions {
  /** Absolute. */
  readonly dir: string;
  /** Composite resources of one module. */
  readonly maxPerModule: number;
  /** What all files may take of the disk. */
  readonly maxBytes: number;
}

interface StoredFile {
  readonly bytes: number;
  /** Of the request. It is also the file's modification time. */
  readonly timeMs: number;
}

/** Hashes of the module and the composite resource; then, except from older servers, of the generation and step. */
const RECORD_NAME =
  /^(?<owner>[0-9a-f]{16}-[0-9a-f]{32})(?:-[0-9a-f]{8}-[0-9a-f]{8})?\.json$/u;
/** How late it is seen what others wrote and removed. */
const LOOK_EVERY_MS = 30_000;
const BLOCK_BYTES = 4_096;

/** A store that has not looked at its directory yet. */
export function createRecordStore(options: RecordStoreOptions): RecordStore {
  const { dir, maxPerModule, maxBytes } = options;
  /** The files of each owner, which is a module and a composite resource. The least recently written is first. */
  const owners = new Map<string, Map<string, StoredFile>>();
  let totalBytes = 0;
  let lookedAtMs = -Infinity;

  function look(nowMs: number): void {
    openRecordDir(dir);
    const found = readdirSync(dir).flatMap((name) => {
      const stats = lstatSync(path.join(dir, name), { throwIfNoEntry: false });
      return stats?.isFile() === true ? [{ name, stats }] : [];
    });
    owners.clear();
    totalBytes = 0;
    found.sort((a, b) => a.stats.mtimeMs - b.stats.mtimeMs);
    for (const { name, stats } of found) {
      const timeMs = Math.round(stats.mtimeMs);
      const owner = RECORD_NAME.exec(name)?.groups?.["owner"];
      const isExpired = GAP_FILE.test(name) && nowMs - timeMs > GAP_LIFETIME_MS;
      if (owner !== undefined)
        add(owner, name, { bytes: onDisk(stats.size), timeMs });
      else if (isExpired || isLeftover(name, timeMs, nowMs))
        rmSync(path.join(dir, name), { force: true });
    }
    lookedAtMs = nowMs;
  }

  function add(owner: string, name: string, file: StoredFile): void {
    const files = owners.get(owner) ?? new Map<string, StoredFile>();
    totalBytes += file.bytes - (files.get(name)?.bytes ?? 0);
    owners.delete(owner);
    owners.set(owner, files.set(name, file));
  }

  function remove(owner: string, name: string): void {
    rmSync(path.join(dir, name), { force: true });
    const files = owners.get(owner);
    totalBytes -= files?.get(name)?.bytes ?? 0;
    files?.delete(name);
    if (files?.size === 0) owners.delete(owner);
  }

  /** Evicts the oldest owners until the store is within its limits. */
  function evict(
    module: string,
    keep: string,
    onEvicted: (evicted: RequestHeader) => void,
  ): void {
    let ofModule = 0;
    for (const owner of owners.keys())
      if (owner.startsWith(module)) ofModule += 1;
    for (const [owner, files] of owners) {
      const isOfModule = owner.startsWith(module);
      const isTooLarge = totalBytes > maxBytes;
      if (!isTooLarge && ofModule <= maxPerModule) return;
      if (!isTooLarge && !isOfModule) continue;
      for (const name of files.keys()) {
        if (name === keep) continue;
        const header = readHeader(path.join(dir, name));
        remove(owner, name);
        if (header !== null) onEvicted(header);
      }
      if (isOfModule) ofModule -= 1;
    }
  }

  return {
    write(header, content, onEvicted) {
      const { generation, module, resource, step = "", time } = header;
      const timeMs = Date.parse(time);
      if (timeMs - lookedAtMs > LOOK_EVERY_MS || !existsSync(dir)) look(timeMs);
      // Hashed, because tenants choose the names.
      const moduleHash = hashOf(`${module.type} ${module.location}`, 16);
      const owner = `${moduleHash}-${hashOf(resource ?? "", 32)}`;
      const prefix = `${owner}-${hashOf(String(generation ?? module.digest), 8)}`;
      const name = `${prefix}-${hashOf(step, 8)}.json`;
      const others = [...(owners.get(owner) ?? [])].filter(
        ([other]) => !other.startsWith(prefix),
      );
      // It waited while a later generation was written.
      if (others.some(([, file]) => file.timeMs > timeMs)) return;
      try {
        for (const [other] of others) remove(owner, other);
        add(owner, name, { bytes: onDisk(Buffer.byteLength(content)), timeMs });
        evict(moduleHash, name, onEvicted);
        const file = path.join(dir, name);
        writeFileAtomicSync(file, content, { fsync: "none" });
        utimesSync(file, new Date(timeMs), new Date(timeMs));
      } catch (error) {
        // The directory may be another one when it works again.
        lookedAtMs = -Infinity;
        throw error;
      }
    },
  };
}

/** Makes the directory where it is missing, closed to others. Throws what the operating system says. */
export function openRecordDir(dir: string): void {
  makePrivateDirs(dir);
  accessSync(dir, constants.W_OK | constants.X_OK);
}

/** Null = the file is gone or damaged. */
function readHeader(file: string): RequestHeader | null {
  try {
    const value = JSON.parse(readFileSync(file, "utf8")) as JsonValue;
    const parsed = parseRecordedRequest(value);
    return parsed.kind === "ok" ? headerOf(parsed.value) : null;
  } catch {
    return null;
  }
}

function hashOf(text: string, digits: number): string {
  return createHash("sha256").update(text).digest("hex").slice(0, digits);
}

function onDisk(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}
