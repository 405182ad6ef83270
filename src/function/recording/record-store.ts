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

/** Stores recorded requests as files, in a directory that other processes may also write to. */
export interface RecordStore {
  /**
   * Writes a request atomically. It replaces the previous request of the same step, and the
   * requests of the XR's earlier generations. Throws system errors.
   * @param onEvicted called for each request that was deleted to make room, oldest first
   */
  write(
    header: RequestHeader,
    content: string,
    onEvicted: (evicted: RequestHeader) => void,
  ): void;
}

export interface RecordStoreOptions {
  /** An absolute path. */
  readonly dir: string;
  /** Maximum number of XRs to keep per module. */
  readonly maxPerModule: number;
  /** Maximum total disk usage of the files. */
  readonly maxBytes: number;
}

interface StoredFile {
  readonly bytes: number;
  /** The time of the request, which is also the file's modification time. */
  readonly timeMs: number;
}

/**
 * A file name consists of hashes of the module, XR, generation and step. Older servers omit the
 * last two.
 */
const RECORD_NAME =
  /^(?<owner>[0-9a-f]{16}-[0-9a-f]{32})(?:-[0-9a-f]{8}-[0-9a-f]{8})?\.json$/u;
/** How often the directory is rescanned for changes by other processes. */
const RESCAN_INTERVAL_MS = 30_000;
const BLOCK_BYTES = 4_096;

/** Creates a store. The directory is first scanned on the first write. */
export function createRecordStore(options: RecordStoreOptions): RecordStore {
  const { dir, maxPerModule, maxBytes } = options;
  /**
   * Files grouped by owner, which is a (module, XR) pair. The least recently written owner is
   * first.
   */
  const owners = new Map<string, Map<string, StoredFile>>();
  let totalBytes = 0;
  let scannedAtMs = -Infinity;

  function rescan(nowMs: number): void {
    openRecordDir(dir);
    const found = readdirSync(dir).flatMap((name) => {
      const stats = lstatSync(path.join(dir, name), { throwIfNoEntry: false });
      if (stats?.isFile() !== true) return [];
      return [{ name, size: stats.size, timeMs: Math.round(stats.mtimeMs) }];
    });
    owners.clear();
    totalBytes = 0;
    found.sort((a, b) => a.timeMs - b.timeMs);
    for (const { name, size, timeMs } of found) {
      const owner = RECORD_NAME.exec(name)?.groups?.["owner"];
      const isExpired = GAP_FILE.test(name) && nowMs - timeMs > GAP_LIFETIME_MS;
      if (owner !== undefined)
        add(owner, name, { bytes: diskUsage(size), timeMs });
      else if (isExpired || isLeftover(name, timeMs, nowMs))
        rmSync(path.join(dir, name), { force: true });
    }
    scannedAtMs = nowMs;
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
    let moduleOwnerCount = 0;
    for (const owner of owners.keys())
      if (owner.startsWith(module)) moduleOwnerCount += 1;
    for (const [owner, files] of owners) {
      const isOfModule = owner.startsWith(module);
      const isTooLarge = totalBytes > maxBytes;
      if (!isTooLarge && moduleOwnerCount <= maxPerModule) return;
      if (!isTooLarge && !isOfModule) continue;
      for (const name of files.keys()) {
        if (name === keep) continue;
        const header = readHeader(path.join(dir, name));
        remove(owner, name);
        if (header !== null) onEvicted(header);
      }
      if (isOfModule) moduleOwnerCount -= 1;
    }
  }

  return {
    write(header, content, onEvicted) {
      const { generation, module, resource, step = "", time } = header;
      const timeMs = Date.parse(time);
      if (timeMs - scannedAtMs > RESCAN_INTERVAL_MS || !existsSync(dir))
        rescan(timeMs);
      // Hashed, because tenants choose the names.
      const moduleHash = hashOf(`${module.type} ${module.location}`, 16);
      const owner = `${moduleHash}-${hashOf(resource ?? "", 32)}`;
      const prefix = `${owner}-${hashOf(String(generation ?? module.digest), 8)}`;
      const name = `${prefix}-${hashOf(step, 8)}.json`;
      const others = [...(owners.get(owner) ?? [])].filter(
        ([other]) => !other.startsWith(prefix),
      );
      // A later generation was written while this request was queued.
      if (others.some(([, file]) => file.timeMs > timeMs)) return;
      try {
        for (const [other] of others) remove(owner, other);
        add(owner, name, {
          bytes: diskUsage(Buffer.byteLength(content)),
          timeMs,
        });
        evict(moduleHash, name, onEvicted);
        const file = path.join(dir, name);
        writeFileAtomicSync(file, content, { fsync: "none" });
        utimesSync(file, new Date(timeMs), new Date(timeMs));
      } catch (error) {
        // Force a rescan, because the directory may have been replaced by the time writes succeed
        // again.
        scannedAtMs = -Infinity;
        throw error;
      }
    },
  };
}

/**
 * Creates the directory with private permissions if it is missing, and checks that it is writable.
 * Throws system errors.
 */
export function openRecordDir(dir: string): void {
  makePrivateDirs(dir);
  accessSync(dir, constants.W_OK | constants.X_OK);
}

/**
 * Returns null if the file is missing or corrupt. It does not parse the request, which is the last
 * field and could exhaust the memory of every write that evicts it.
 */
function readHeader(file: string): RequestHeader | null {
  try {
    const content = readFileSync(file);
    const head = content.toString("utf8", 0, content.indexOf(',"request":'));
    const value = JSON.parse(`${head},"request":{}}`) as JsonValue;
    const parsed = parseRecordedRequest(value);
    return parsed.kind === "ok" ? headerOf(parsed.value) : null;
  } catch {
    return null;
  }
}

function hashOf(text: string, digits: number): string {
  return createHash("sha256").update(text).digest("hex").slice(0, digits);
}

function diskUsage(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}
